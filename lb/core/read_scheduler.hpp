#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>

#include "base/exponential_delay.hpp"
#include "base/time.hpp"

namespace muster::lb {

/// Decides when the state of one kernel is read, whether writes must wait for that read, and
/// whether its result may replace the record, which is the caller's copy of that state. The caller
/// executes the reads and reports their results. Deterministic; times are passed in.
///
///     idle ── start() ─┬─▶ skipping
///                      ├─▶ shared ───── write, foreign change ─▶ shared_stale
///                      └─▶ exclusive ── foreign change ────────▶ exclusive_stale
///
/// Each of these states ends in `idle`, except that `shared_stale` can continue in `exclusive`.
class ReadScheduler {
 public:
  struct Options {
    Duration interval{};  // between comparisons, unless reads are slow
    /// The number of consecutive comparisons that may omit the read.
    std::size_t max_skips = 0;
    /// A container controls this kernel state, so repeated foreign changes wait ever longer.
    bool is_untrusted = false;
  };

  enum class State : std::uint8_t {
    idle,
    skipping,         // a comparison that omits the read, because nothing foreign has changed
    shared,           // a read during which writes continue
    shared_stale,     // the kernel has changed since that read began
    exclusive,        // a read for which writes wait
    exclusive_stale,  // another process has changed the kernel since that read began
  };
  enum class Trigger : std::uint8_t {
    request,   // request_read() or a foreign change
    interval,  // the periodic comparison
    counters,  // the caller needs counters that only a read provides; due() never returns this
  };
  /// The caller's next action after a successful read.
  enum class Verdict : std::uint8_t {
    adopt,        // replace the record with the result, and call record_adoption()
    keep_record,  // ignore the result; the comparison is complete
    read_again,   // ignore the result, and execute the exclusive read that has now started
    discard,      // ignore the result, and resume writing; another read is scheduled
  };

  explicit ReadScheduler(Options options) : options_{options} {}

  State state() const noexcept { return state_; }
  bool blocks_writes() const noexcept {
    return state_ == State::exclusive || state_ == State::exclusive_stale;
  }
  /// Returns the end of the last complete comparison, or TimePoint{} before the first adoption.
  TimePoint last_comparison() const noexcept { return last_comparison_; }
  /// Returns the reason for starting a read now, if there is one.
  std::optional<Trigger> due(TimePoint now) const;
  /// Returns when to call due() again, unless one of the following functions is called first.
  TimePoint next_due(TimePoint now) const;

  // Events, which may occur in any state.
  /// Call this before each step that may write. Writes must not be blocked.
  void record_write();
  /// Reports that the kernel has every change, which resets the backoff of request_read().
  void record_settled() noexcept { backoff_.reset(); }
  /// Requests an exclusive read: immediately the first time, and then with exponential backoff.
  void request_read(TimePoint now);
  /// Requests a rate-limited exclusive read. A change is unconfirmed if notifications were lost.
  void record_foreign_change(bool is_unconfirmed, TimePoint now);
  /// Returns true, once, if the latest foreign change was unconfirmed. Call it when a read has
  /// found a difference.
  bool confirm_foreign_change();

  // Transitions from `idle`.
  /// Starts a read. `knows_kernel` is false while the record is invalid. `is_unchanged` is called
  /// only if the read could be skipped, and returns true if a read would find nothing new.
  void start(Trigger trigger, bool knows_kernel, const std::function<bool()>& is_unchanged);
  /// Takes over the read at startup as an exclusive one, after the caller has stopped waiting.
  void continue_first_read(TimePoint now);
  /// Reports that the record now equals the result of a read.
  void record_adoption(TimePoint now);

  // Transitions that end a read.
  void finish_skip(TimePoint now);
  /// A stale shared read that took longer than `slow_read` is not worth blocking writes to repeat.
  Verdict finish_read(Duration took, Duration slow_read, TimePoint now);
  /// Returns true if the record is invalid until a read succeeds; a retry is then scheduled.
  bool fail_read(bool knows_kernel, TimePoint now);

 private:
  /// The latest foreign change since the last adoption.
  enum class ForeignChange : std::uint8_t { none, unconfirmed, confirmed };

  /// Limits the rate of the reads that foreign changes request.
  struct Throttle {
    /// Returns the time of the read for a change at `now`.
    TimePoint delay(TimePoint now, bool is_untrusted);

    int burst = 0;  // the number of changes in close succession
    Duration pause{0};
    TimePoint last_read{};  // for the latest change; in the future while that read is pending
  };

  bool is_reading() const noexcept { return state_ != State::idle && state_ != State::skipping; }
  void enter_read(State state);
  void complete_comparison(TimePoint now);
  TimePoint next_comparison() const;

  Options options_;
  State state_ = State::idle;
  ForeignChange foreign_change_ = ForeignChange::none;
  std::optional<TimePoint> requested_at_;  // when the requested read may start
  /// A refused write usually succeeds after the first read. A lasting failure must not spin.
  ExponentialDelay backoff_{Duration{100}, Duration{10'000}};
  Throttle throttle_;
  std::size_t skips_ = 0;     // since the last read
  Duration read_duration_{};  // of the last successful read
  TimePoint last_comparison_{};
  TimePoint interval_start_{};  // the last comparison, or a later attempt that failed
};

}  // namespace muster::lb
