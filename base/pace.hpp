#pragma once

#include <algorithm>
#include <cstddef>

#include "base/time.hpp"

namespace muster {

/// Enforces a minimum transfer rate. A server that trickles bytes never triggers an idle timeout,
/// and would otherwise prevent failover to the next server.
class Pace {
 public:
  static constexpr Duration kMax{10 * 60'000};                           // per response or record
  static constexpr std::size_t kBytesPerSecond = std::size_t{64} << 10;  // the minimum rate

  /// `grace` is the time allowed regardless of the rate.
  explicit Pace(Duration grace, TimePoint now) noexcept : grace_{grace}, started_{now} {}

  /// Starts measuring a new response or record.
  void begin(TimePoint now) noexcept {
    started_ = now;
    bytes_ = 0;
  }

  /// Counts `bytes` more received bytes. Returns false if the transfer is too slow.
  bool allows(std::size_t bytes, TimePoint now) noexcept {
    bytes_ += bytes;
    const Duration earned{static_cast<Duration::rep>(bytes_ * 1000 / kBytesPerSecond)};
    return now - started_ <= std::min(kMax, grace_ + earned);
  }

 private:
  Duration grace_;
  TimePoint started_;
  std::size_t bytes_ = 0;
};

}  // namespace muster
