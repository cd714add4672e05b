#pragma once

// Validators for label values. Text is validated here before it reaches HAProxy's
// configuration or maps, which excludes quotes, backslashes, semicolons and line breaks.

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "base/text.hpp"

namespace muster::edge {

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

/// Parses a decimal integer. Like marathon-lb, it accepts a leading plus sign.
template <class Number>
std::optional<Number> parse_label_number(std::string_view text) noexcept {
  if (text.starts_with('+')) text.remove_prefix(1);
  return parse_number<Number>(text);
}

/// Percent-encodes all characters other than letters, digits and "-._~/@".
std::string percent_encode(std::string_view text);
/// Returns nothing if the text contains an invalid escape.
std::optional<std::string> percent_decode(std::string_view text);

}  // namespace muster::edge
