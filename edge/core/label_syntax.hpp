#pragma once

// Tokenizers and validators for label values. Text is validated here before it reaches HAProxy's
// configuration or maps, which excludes quotes, backslashes, semicolons and line breaks.

#include <algorithm>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace muster::edge {

inline constexpr std::string_view kBlank = " \t\r\n";

/// Splits the text at any of `separators`, and omits empty parts.
std::vector<std::string_view> split(std::string_view text, std::string_view separators = kBlank);
/// Removes leading and trailing whitespace.
std::string_view trim(std::string_view text) noexcept;
std::string lower(std::string_view text);

/// Returns true if the text is non-empty and has only ASCII letters, digits and `others`.
bool consists_of(std::string_view text, std::string_view others) noexcept;

/// Returns true for a lower-case host name with an optional `*.` prefix.
bool is_host(std::string_view text) noexcept;
/// Returns true for an absolute URL path (RFC 3986 §3.3) without quotes or semicolons.
bool is_path(std::string_view text) noexcept;
/// Returns true for a path or an HTTP URL, with an optional query and fragment.
bool is_redirect_target(std::string_view text) noexcept;

template <class Words>
bool is_one_of(const Words& words, std::string_view word) {
  return std::ranges::find(words, word) != words.end();
}

/// Parses a decimal integer with an optional sign.
template <class Number>
std::optional<Number> parse_number(std::string_view text) noexcept {
  if (text.starts_with('+')) text.remove_prefix(1);
  Number number{};
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, number);
  if (error != std::errc{} || stop != end) return std::nullopt;
  return number;
}

}  // namespace muster::edge
