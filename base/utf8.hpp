#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace muster {

/// Returns valid UTF-8 (RFC 3629), as JSON output requires. Each invalid byte or truncated sequence
/// becomes U+FFFD.
std::string to_utf8(std::string_view text);

bool is_utf8(std::string_view text) noexcept;

/// Truncates UTF-8 text to at most `max` bytes, at a character boundary.
std::string_view cut_text(std::string_view text, std::size_t max) noexcept;
/// Like cut_text(), but omits the middle, because a chain of errors ends with its cause.
std::string elide_middle(std::string_view text, std::size_t max);

}  // namespace muster
