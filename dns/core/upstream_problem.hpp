#pragma once

#include <array>
#include <cstdint>
#include <string>

namespace muster::dns {

/// The reason why an upstream is unusable.
struct UpstreamProblem {
  /// From the least to the most specific.
  enum class Cause : std::uint8_t { unreachable, refused, errors, loop };
  /// The metric label of each Cause.
  static constexpr std::array kCauseNames{"unreachable", "refused", "errors", "loop"};

  Cause cause = Cause::unreachable;
  std::string text = {};  // empty if the upstream has no problem

  friend bool operator==(const UpstreamProblem&, const UpstreamProblem&) = default;
};

}  // namespace muster::dns
