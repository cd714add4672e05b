#pragma once

#include <string>
#include <string_view>

namespace muster {

/// Converts the content of a text file to UTF-8. Removes a byte-order mark, converts UTF-16 (with
/// or without a mark), and replaces invalid bytes with U+FFFD.
std::string text_of_file(std::string_view bytes);

}  // namespace muster
