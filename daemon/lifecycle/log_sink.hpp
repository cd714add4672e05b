#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <spdlog/sinks/base_sink.h>

#include "base/time.hpp"

namespace muster::daemon {

/// Writes log lines to a descriptor, and drops them while its reader is stalled or gone. The next
/// line that fits reports their number.
///
/// There is no queue, so a line has been written when the call returns, also before an abort.
/// A file on a hung disk still blocks, because poll() always reports a file as writable.
class DroppingSink final : public spdlog::sinks::base_sink<std::mutex> {
 public:
  /// The reader may delay the daemon by kWaitBudget in each kBudgetPeriod.
  static constexpr Duration kWaitBudget{250};
  static constexpr Duration kBudgetPeriod{5'000};
  /// A critical line gives the reason for an abort, so it waits longer for a slow reader.
  static constexpr Duration kCriticalWait{2'000};

  /// Does not own `descriptor`. `dropped_total` counts the dropped lines, and must outlive this.
  DroppingSink(int descriptor, std::atomic<std::uint64_t>& dropped_total)
      : descriptor_{descriptor}, dropped_total_{dropped_total} {}

 private:
  void sink_it_(const spdlog::details::log_msg& message) override;
  void flush_() override {}
  bool write_line(const spdlog::details::log_msg& message);
  bool wait_until_writable();

  int descriptor_;
  std::atomic<std::uint64_t>& dropped_total_;
  std::uint64_t unreported_ = 0;  // dropped lines that the log does not mention yet
  bool is_mid_line_ = false;
  Clock::duration remaining_wait_{};
  TimePoint period_end_{};
};

}  // namespace muster::daemon
