#include "base/file_text.hpp"

#include <algorithm>

#include "base/utf8.hpp"

namespace muster {

Result<std::string_view, std::string> text_of_file(std::string_view bytes) {
  const std::string_view before_zero = bytes.substr(0, bytes.find('\0'));
  if (before_zero.size() == bytes.size() && is_utf8(bytes)) {
    return {boost::system::in_place_value, without_byte_order_mark(bytes)};
  }
  const std::string repaired = to_utf8(before_zero);
  const auto line = 1 + std::count(bytes.begin(), std::ranges::mismatch(bytes, repaired).in1, '\n');
  return {boost::system::in_place_error,
          "line " + std::to_string(line) +
              " is not UTF-8 text; convert the file with `iconv -f ENCODING -t UTF-8`, where "
              "ENCODING is UTF-16 or LATIN1, for example"};
}

}  // namespace muster
