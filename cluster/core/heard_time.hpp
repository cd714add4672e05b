#pragma once

#include <algorithm>
#include <optional>

#include "base/time.hpp"

namespace muster::cluster {

/// The time that holds last by. It stands still while no master is heard, for then nobody could say
/// that a thing is back.
class HeardTime {
 public:
  /// More than a stream's heartbeats are apart (15 s).
  static constexpr Duration kSilence{20'000};

  /// A master was heard at `at`, which never goes backwards. Never called: one always is.
  void hear(TimePoint at) {
    if (ends_silence(at)) silent_ += at - (*last_ + kSilence);
    last_ = std::max(at, last_.value_or(at));
  }

  /// Returns true if a master's response at `at` ends an outage.
  bool ends_silence(TimePoint at) const noexcept { return last_ && at > *last_ + kSilence; }

  /// Whether there is a master to hear: hear() has been called.
  bool listens() const noexcept { return last_.has_value(); }

  TimePoint operator()(TimePoint now) const {
    return (last_ ? std::min(now, *last_ + kSilence) : now) - silent_;
  }
  /// The real time at which this one will be `then`, if a master is heard until then.
  TimePoint real(TimePoint then, TimePoint now) const { return now + (then - (*this)(now)); }

 private:
  std::optional<TimePoint> last_;
  TimePoint::duration silent_{0};
};

}  // namespace muster::cluster
