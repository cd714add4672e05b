#pragma once

#include <algorithm>
#include <utility>

#include "base/time.hpp"

namespace muster {

/// A delay that doubles with each use, up to a limit. See Backoff for retries of HTTP sessions.
class ExponentialDelay {
 public:
  constexpr ExponentialDelay(Duration first, Duration max) noexcept
      : first_{first}, max_{max}, current_{first} {}

  Duration next() noexcept { return std::exchange(current_, std::min(current_ * 2, max_)); }
  /// Returns true if next() has not been called since the last reset.
  bool is_first() const noexcept { return current_ == first_; }
  void reset() noexcept { current_ = first_; }

 private:
  Duration first_;
  Duration max_;
  Duration current_;
};

}  // namespace muster
