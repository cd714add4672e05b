#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace muster::ascii {

constexpr char to_lower(char c) noexcept {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}

inline bool equals_ignoring_case(std::string_view a, std::string_view b) noexcept {
  return std::ranges::equal(a, b, {}, to_lower, to_lower);
}

/// Returns the text in lowercase, without surrounding whitespace.
inline std::string normalize(std::string_view text) {
  constexpr std::string_view kWhitespace = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kWhitespace), text.size()));
  std::string out{text.substr(0, text.find_last_not_of(kWhitespace) + 1)};
  std::ranges::transform(out, out.begin(), to_lower);
  return out;
}

}  // namespace muster::ascii
