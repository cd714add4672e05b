#pragma once

#include <algorithm>

#include "base/time.hpp"

namespace muster::cluster {

/// Finds the first of the timers that may change the result of an election.
class NextDeadline {
 public:
  explicit NextDeadline(TimePoint last_election) : last_election_{last_election} {}

  /// Ignores a timer that expired before the last election. One that expired at exactly that time
  /// counts, because some rules require a time to be exceeded.
  void add(TimePoint expiry) noexcept {
    if (expiry >= last_election_) time_ = std::min(time_, expiry);
  }
  /// Requests an election at the next opportunity.
  void add_now() noexcept { add(last_election_); }

  TimePoint last_election() const noexcept { return last_election_; }
  /// Returns TimePoint::max() if no timer runs.
  TimePoint time() const noexcept { return time_; }

 private:
  TimePoint last_election_;
  TimePoint time_ = TimePoint::max();
};

}  // namespace muster::cluster
