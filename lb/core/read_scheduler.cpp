#include "lb/core/read_scheduler.hpp"

#include <algorithm>
#include <utility>

#include "base/assert.hpp"

namespace muster::lb {
namespace {

/// This many foreign changes in close succession are repaired immediately, because a firewall that
/// restarts flushes the rules when it stops, and again when it starts.
constexpr int kForeignBurst = 5;
/// The time between the reads for further changes. It doubles up to the maximum for a container.
constexpr Duration kForeignPause{1000};
constexpr Duration kMaxForeignPause{16'000};
/// The interval is at least this multiple of a read's duration. It has a limit because quarantined
/// VIPs are retried only once per interval.
constexpr int kReadPause = 20;
constexpr Duration kMaxReadPause{600'000};
/// A comparison stays overdue during its read, which must not make the caller spin.
constexpr Duration kMinComparisonWait{100};
/// The minimum time for a container's writes between two exclusive reads. Unlike the host, a
/// container does not write immediately after a read, but waits for its turn.
constexpr Duration kWriteWindow{100};

}  // namespace

std::optional<ReadScheduler::Trigger> ReadScheduler::due(TimePoint now) const {
  if (state_ != State::idle) return std::nullopt;
  if (requested_at_ && now >= *requested_at_) return Trigger::request;
  if (now >= next_comparison()) return Trigger::interval;
  return std::nullopt;
}

TimePoint ReadScheduler::next_due(TimePoint now) const {
  const TimePoint comparison = std::max<TimePoint>(next_comparison(), now + kMinComparisonWait);
  if (!requested_at_ || state_ != State::idle) return comparison;
  return std::clamp(*requested_at_, now, comparison);
}

TimePoint ReadScheduler::next_comparison() const {
  const Duration pause = std::min(read_duration_ * kReadPause, kMaxReadPause);
  return interval_start_ + std::max(options_.interval, pause);
}

void ReadScheduler::record_write() {
  MUSTER_ASSERT(!blocks_writes());
  if (state_ == State::shared) state_ = State::shared_stale;
}

void ReadScheduler::request_read(TimePoint now) {
  const bool is_first = backoff_.is_first();
  const Duration delay = backoff_.next();
  requested_at_ = is_first ? now : now + delay;
}

void ReadScheduler::record_foreign_change(bool is_unconfirmed, TimePoint now) {
  foreign_change_ = is_unconfirmed ? ForeignChange::unconfirmed : ForeignChange::confirmed;
  if (state_ == State::shared) state_ = State::shared_stale;
  if (state_ == State::exclusive) state_ = State::exclusive_stale;
  if (!requested_at_) requested_at_ = throttle_.delay(now, options_.is_untrusted);
  throttle_.last_read = *requested_at_;
}

TimePoint ReadScheduler::Throttle::delay(TimePoint now, bool is_untrusted) {
  // The previous read may have started before its time. The pauses must not add up in that case.
  last_read = std::min(last_read, now);
  const bool is_repeated = now < last_read + pause * 2;
  burst = is_repeated ? burst + 1 : 1;
  pause = is_repeated && is_untrusted ? std::min(pause * 2, kMaxForeignPause) : kForeignPause;
  if (!is_untrusted && burst <= kForeignBurst) return now;
  return std::max<TimePoint>(now, last_read + pause);
}

bool ReadScheduler::confirm_foreign_change() {
  if (foreign_change_ != ForeignChange::unconfirmed) return false;
  foreign_change_ = ForeignChange::confirmed;
  return true;
}

void ReadScheduler::start(Trigger trigger, bool knows_kernel,
                          const std::function<bool()>& is_unchanged) {
  MUSTER_ASSERT(state_ == State::idle);
  if (trigger == Trigger::request || (trigger == Trigger::interval && !knows_kernel)) {
    enter_read(State::exclusive);
  } else if (!requested_at_ && knows_kernel && skips_ < options_.max_skips && is_unchanged()) {
    state_ = State::skipping;
    ++skips_;
  } else {
    enter_read(State::shared);
  }
}

void ReadScheduler::continue_first_read(TimePoint now) {
  MUSTER_ASSERT(state_ == State::idle);
  state_ = State::exclusive;
  interval_start_ = now;
}

/// Any read satisfies a pending request, even one that is not due yet.
void ReadScheduler::enter_read(State state) {
  state_ = state;
  requested_at_.reset();
  skips_ = 0;
}

void ReadScheduler::record_adoption(TimePoint now) {
  MUSTER_ASSERT(state_ == State::idle);
  foreign_change_ = ForeignChange::none;
  complete_comparison(now);
}

void ReadScheduler::complete_comparison(TimePoint now) {
  last_comparison_ = now;
  interval_start_ = now;
}

void ReadScheduler::finish_skip(TimePoint now) {
  MUSTER_ASSERT(state_ == State::skipping);
  state_ = State::idle;
  complete_comparison(now);
}

ReadScheduler::Verdict ReadScheduler::finish_read(Duration took, Duration slow_read,
                                                  TimePoint now) {
  MUSTER_ASSERT(is_reading());
  read_duration_ = took;
  const State finished = std::exchange(state_, State::idle);
  if (finished == State::exclusive_stale) {
    // The foreign change has requested the next read. The writes that have waited go first.
    if (options_.is_untrusted && requested_at_) {
      requested_at_ = std::max<TimePoint>(*requested_at_, now + kWriteWindow);
    }
    return Verdict::discard;
  }
  if (finished != State::shared_stale) return Verdict::adopt;
  if (foreign_change_ == ForeignChange::none && took > slow_read) {
    complete_comparison(now);
    return Verdict::keep_record;
  }
  enter_read(State::exclusive);
  return Verdict::read_again;
}

bool ReadScheduler::fail_read(bool knows_kernel, TimePoint now) {
  MUSTER_ASSERT(is_reading());
  state_ = State::idle;
  interval_start_ = now;  // otherwise the comparison would stay due, and bypass the backoff
  // Nothing contradicts the record, so writes continue until the next comparison.
  if (knows_kernel && foreign_change_ == ForeignChange::none) return false;
  request_read(now);
  return true;
}

}  // namespace muster::lb
