#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace muster {

/// Repairs a JSON value that simdjson rejects. Invalid UTF-8 becomes U+FFFD. A nested value that is
/// invalid or larger than `max_part` bytes is omitted from an object, or becomes null in an array.
/// Returns nothing if the outermost value is invalid.
std::optional<std::string> rescue_json(std::string_view json, std::size_t max_part);

/// Returns true if the text has an escaped UTF-16 surrogate. simdjson silently produces invalid
/// UTF-8 for an unpaired one.
bool has_surrogate(std::string_view json) noexcept;

}  // namespace muster
