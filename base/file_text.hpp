#pragma once

#include <string>
#include <string_view>

#include "base/result.hpp"

namespace muster {

constexpr std::string_view without_byte_order_mark(std::string_view text) noexcept {
  constexpr std::string_view kMark = "\xEF\xBB\xBF";
  return text.starts_with(kMark) ? text.substr(kMark.size()) : text;
}

/// Returns a view of a UTF-8 file's content without its byte order mark. For any other content,
/// the error message gives the line and the fix.
Result<std::string_view, std::string> text_of_file(std::string_view bytes);

}  // namespace muster
