#pragma once

// HAProxy fills a buffer with a message, except for a reserve (`tune.maxrewrite`). If the headers
// that rules add exceed the reserve, every message that fills the buffer fails with status 500.

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

namespace muster::edge {

/// The buffer space that rules add to one message, in bytes.
struct HeaderSpace {
  std::size_t request = 0;
  std::size_t response = 0;

  HeaderSpace operator+(const HeaderSpace& other) const noexcept {
    return {request + other.request, response + other.response};
  }
  /// Grows to cover `other`, which applies to different messages.
  void cover(const HeaderSpace& other) noexcept;
  friend bool operator==(const HeaderSpace&, const HeaderSpace&) = default;
};

/// Returns the space for the `set-header` and `add-header` rules among these directives.
HeaderSpace header_space_of(std::span<const std::string> directives);
/// The same for the largest section of a configuration. A line without indentation starts a
/// section.
HeaderSpace header_space_of_config(std::string_view text);

/// Returns the global settings that reserve `space` without lowering the limit on a client's
/// headers. Returns nothing if HAProxy's default suffices. Settings in `custom_global` take
/// precedence.
std::string buffer_lines(const HeaderSpace& space, std::string_view custom_global);

}  // namespace muster::edge
