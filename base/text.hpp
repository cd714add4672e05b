#pragma once

#include <charconv>
#include <concepts>
#include <cstddef>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace muster {

inline constexpr std::string_view kWhitespace = " \t\r\n";

/// Concatenates `to_text(item)` for all items, with `separator` between them.
template <class Range, class ToText = std::identity>
std::string join(const Range& items, std::string_view separator = ", ", ToText to_text = {}) {
  std::string out;
  bool first = true;
  for (const auto& item : items) {
    if (!first) out += separator;
    first = false;
    out += std::invoke(to_text, item);
  }
  return out;
}

/// Lists at most `limit` names and counts the rest: "a, b and 3 more". If `names` is only a sample,
/// `total` is the size of the full list.
std::string some_of(std::span<const std::string> names, std::size_t limit, std::size_t total = 0);

/// Returns "1 task" or "2 tasks". `many` is the plural form, if that is not `one` plus "s".
std::string plural(std::size_t count, std::string_view one, std::string_view many = {});

/// Converts A to Z to lowercase, regardless of the locale.
constexpr char ascii_lower(char c) noexcept {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}
std::string ascii_lower(std::string_view text);

/// Ignores the case of ASCII letters only.
bool equals_ignoring_case(std::string_view a, std::string_view b) noexcept;

/// Removes leading and trailing `characters`.
std::string_view trim(std::string_view text, std::string_view characters = kWhitespace) noexcept;

/// Splits the text at any of `separators`, and omits empty parts.
std::vector<std::string_view> split(std::string_view text,
                                    std::string_view separators = kWhitespace);

/// Parses the whole text as an integer. Rejects whitespace, "+", "0x" and values out of range.
template <std::integral Number>
std::optional<Number> parse_number(std::string_view text, int base = 10) noexcept {
  Number number{};
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, number, base);
  if (error != std::errc{} || stop != end) return std::nullopt;
  return number;
}

}  // namespace muster
