#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "base/rng.hpp"
#include "base/time.hpp"

namespace muster {

/// The outcome of an attempt to follow a server, or of a round in which every server failed.
enum class Attempt : std::uint8_t {
  stable,       // the server sent its state, and the session lasted
  short_lived,  // the server sent its state, but the session ended soon
  denied,       // the server rejected the credentials
  unavailable,  // the server is down, starting or not the leader
};

/// Exponential backoff with jitter in the upper half of the delay. Short sessions and rejected
/// credentials back off to `max`, because a full state is expensive for the server and failed
/// logins may be counted. An unavailable server is retried at least every 3 s, because that is
/// cheap and changes are missed until it responds.
class Backoff {
 public:
  static constexpr Duration kMaxUnavailableDelay{3'000};

  Backoff(Duration min, Duration max) noexcept : min_{min}, max_{max} {}

  Duration after(Attempt attempt, Rng& rng) noexcept {
    const bool got_state = attempt == Attempt::stable || attempt == Attempt::short_lived;
    if (got_state) failures_ = 0;
    if (attempt == Attempt::stable) short_sessions_ = 0;
    std::size_t& failures = got_state ? short_sessions_ : failures_;
    const Duration limit =
        attempt == Attempt::unavailable ? std::min(kMaxUnavailableDelay, max_) : max_;
    const auto doublings = std::min<std::size_t>(failures, kMaxDoublings);
    const auto full = std::min(limit.count(), min_.count() * (std::int64_t{1} << doublings));
    const auto half = static_cast<std::uint64_t>(std::max<std::int64_t>(full / 2, 0));
    if (attempt != Attempt::stable) ++failures;
    return Duration{static_cast<std::int64_t>(half + rng.below(half + 1))};
  }

  /// Clears the failure counts, for example after a leader change.
  void reset() noexcept { short_sessions_ = failures_ = 0; }

 private:
  static constexpr std::size_t kMaxDoublings = 16;

  Duration min_;
  Duration max_;
  std::size_t short_sessions_ = 0;  // consecutive short sessions
  std::size_t failures_ = 0;        // consecutive failed attempts
};

}  // namespace muster
