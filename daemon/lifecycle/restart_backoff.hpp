#pragma once

#include <algorithm>

#include "base/time.hpp"

namespace muster::daemon {

/// Limits the rate of the daemon's restarts for one cause, so that a lasting fault cannot cause a
/// restart loop. It must outlive these restarts.
class RestartBackoff {
 public:
  /// The minimum time between two restarts doubles from the first value up to the second.
  static constexpr Duration kMinDelay{1'000};
  static constexpr Duration kMaxDelay{300'000};

  bool may_restart(TimePoint now) const { return now >= last_restart_ + delay_; }

  void record_restart(TimePoint now) {
    const bool was_stable = now - last_restart_ > 2 * kMaxDelay;
    delay_ = was_stable ? kMinDelay : std::clamp(2 * delay_, kMinDelay, kMaxDelay);
    last_restart_ = now;
  }

 private:
  TimePoint last_restart_{};
  Duration delay_{0};
};

}  // namespace muster::daemon
