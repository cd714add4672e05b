// Drives ReadScheduler as lb::Kernel does, with random writes, reads and foreign changes.

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <optional>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "lb/core/read_scheduler.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::lb;
using namespace std::chrono_literals;

namespace {

class ReadSimulation {
 public:
  struct Outcome {
    int stale_adoptions = 0;
    Duration repair_overdue{0};  // the most by which a repair missed its deadline
    Duration write_overdue{0};   // the same for a write
    int repairs = 0;
  };

  explicit ReadSimulation(std::uint64_t seed) : rng_{seed} { scheduler_.record_adoption(now_); }

  Outcome run() {
    for (int phase = 0; phase < 12; ++phase) {
      update_gap_ = pick<Duration>({100ms, 5s, 1h});
      foreign_gap_ = pick<Duration>({100ms, 1500ms, 30s, 1h});
      failure_percent_ = pick<std::uint32_t>({0, 0, 0, 30, 100});
      run_for(pick<Duration>({3s, 20s, 90s}));
    }
    foreign_gap_ = 1000h;
    failure_percent_ = 0;
    run_for(repair_time(longest_interval()) + 1s);
    return outcome_;
  }

 private:
  static constexpr TimePoint kNever = TimePoint::max();
  static constexpr Duration kInterval = 30s;
  static constexpr Duration kMaxBackoff = 10s;
  static constexpr Duration kWriteStep = 3ms;

  /// What a read returns is determined when it starts.
  struct Read {
    Duration took{};
    std::uint64_t version = 0;
    std::uint64_t foreign_changes = 0;
  };

  template <class T>
  T pick(std::initializer_list<T> values) {
    return values.begin()[rng_.below(values.size())];
  }
  Duration up_to(Duration limit) {
    return 1ms + Duration{rng_.below(static_cast<std::uint64_t>(limit.count()))};
  }

  Duration longest_interval() const { return std::max(kInterval, longest_read_ * 20); }
  /// After `wait`, one read may be in progress, one may become stale, and one must succeed.
  Duration repair_time(Duration wait) const { return wait + longest_read_ * 3 + 200ms; }
  /// Nothing can be adopted while changes or failures continue, so each one moves the deadline.
  void allow_for_repair(Duration wait) {
    const Duration limit = repair_time(has_notifications_ ? wait : longest_interval());
    repair_deadline_ = std::max<TimePoint>(repair_deadline_, now_ + limit);
  }

  void run_for(Duration duration) {
    const TimePoint end = now_ + duration;
    TimePoint update_at = now_ + up_to(update_gap_);
    TimePoint foreign_at = now_ + up_to(foreign_gap_);
    while (now_ < end) {
      now_ = std::min({end, update_at, foreign_at, read_ends_at_, write_at_, tick_at_});
      check_deadlines();
      if (now_ == read_ends_at_) finish_read();
      if (now_ == foreign_at) {
        change_kernel();
        foreign_at += up_to(foreign_gap_);
      }
      if (now_ == update_at) {
        pending_writes_ += 1 + rng_.below(3);
        resume_writes();
        update_at += up_to(update_gap_);
      }
      // The control thread runs timers before deferred writes; see post_bulk().
      tick();
      if (now_ == write_at_) {
        write();
        tick();
      }
      if (pending_writes_ == 0 || !knows_kernel_)
        write_waits_since_ = kNever;
      else
        write_waits_since_ = std::min(write_waits_since_, now_);
    }
  }

  void check_deadlines() {
    const auto since = [this](TimePoint time) { return std::chrono::ceil<Duration>(now_ - time); };
    if (repaired_changes_ < foreign_changes_) {
      outcome_.repair_overdue = std::max(outcome_.repair_overdue, since(repair_deadline_));
    }
    // With a valid record, a write waits for at most one read.
    if (write_waits_since_ == kNever) return;
    const TimePoint deadline = write_waits_since_ + longest_read_ + kWriteStep;
    outcome_.write_overdue = std::max(outcome_.write_overdue, since(deadline));
  }

  void change_kernel() {
    allow_for_repair(is_container_ ? 16s : 1s);
    const bool is_unconfirmed = rng_.chance(20);
    const bool is_false_alarm = is_unconfirmed && rng_.chance(50);
    if (!is_false_alarm) ++foreign_changes_;
    if (!has_notifications_) return;
    if (!is_false_alarm) ++version_;
    is_touched_ = true;
    scheduler_.record_foreign_change(is_unconfirmed, now_);
  }

  /// The host's first step runs immediately. A container waits for its turn.
  void resume_writes() {
    if (is_container_)
      write_at_ = std::min(write_at_, now_);
    else
      write();
  }

  void write() {
    write_at_ = kNever;
    if (scheduler_.blocks_writes() || !knows_kernel_) return;
    scheduler_.record_write();
    write_waits_since_ = kNever;
    if (pending_writes_ == 0) return scheduler_.record_settled();
    if (adopted_changes_ < foreign_changes_ && rng_.chance(5)) {  // the kernel refuses the write
      knows_kernel_ = false;
      scheduler_.request_read(now_);
      return allow_for_repair(kMaxBackoff);
    }
    ++version_;
    --pending_writes_;
    if (repaired_changes_ < adopted_changes_) ++outcome_.repairs;
    repaired_changes_ = adopted_changes_;
    write_at_ = now_ + kWriteStep;
  }

  void tick() {
    auto trigger = scheduler_.due(now_);
    if (!trigger && !has_notifications_ && scheduler_.state() == ReadScheduler::State::idle &&
        rng_.chance(1)) {
      trigger = ReadScheduler::Trigger::counters;
    }
    if (trigger) {
      scheduler_.start(*trigger, knows_kernel_,
                       [this] { return has_notifications_ && !is_touched_; });
      start_read();
    }
    tick_at_ = scheduler_.next_due(now_);
  }

  void start_read() {
    const bool is_skipped = scheduler_.state() == ReadScheduler::State::skipping;
    read_ = {is_skipped ? 1ms : up_to(longest_read_), version_, foreign_changes_};
    read_ends_at_ = now_ + read_.took;
  }

  void finish_read() {
    read_ends_at_ = kNever;
    if (scheduler_.state() == ReadScheduler::State::skipping) {
      scheduler_.finish_skip(now_);
    } else if (rng_.chance(failure_percent_)) {
      if (scheduler_.fail_read(knows_kernel_, now_)) knows_kernel_ = false;
      allow_for_repair(kMaxBackoff);
    } else {
      // Without notifications, the limit for slow reads must exceed the duration of any read.
      const Duration slow_read = has_notifications_ ? 1s : longest_read_;
      const auto verdict = scheduler_.finish_read(read_.took, slow_read, now_);
      if (verdict == ReadScheduler::Verdict::read_again) return start_read();
      if (verdict == ReadScheduler::Verdict::adopt) adopt();
    }
    resume_writes();
  }

  void adopt() {
    if (read_.version != version_) ++outcome_.stale_adoptions;
    adopted_changes_ = read_.foreign_changes;
    if (repaired_changes_ < adopted_changes_) ++pending_writes_;
    knows_kernel_ = true;
    is_touched_ = false;
    scheduler_.record_adoption(now_);
  }

  Rng rng_;
  const bool is_container_ = rng_.chance(35);
  const bool has_notifications_ = is_container_ || rng_.chance(75);  // IPVS has none
  const Duration longest_read_ = pick<Duration>({20ms, 500ms, 3s, 10s});
  ReadScheduler scheduler_{{.interval = kInterval, .max_skips = 10, .is_untrusted = is_container_}};

  // The current phase.
  Duration update_gap_{};
  Duration foreign_gap_{};
  std::uint32_t failure_percent_ = 0;

  TimePoint now_{1h};
  TimePoint tick_at_ = now_;
  TimePoint write_at_ = kNever;
  TimePoint read_ends_at_ = kNever;
  Read read_;

  std::uint64_t version_ = 0;  // counts the kernel's changes of which the scheduler is notified
  std::uint64_t foreign_changes_ = 0;
  std::uint64_t adopted_changes_ = 0;
  std::uint64_t repaired_changes_ = 0;
  std::uint64_t pending_writes_ = 0;
  bool knows_kernel_ = true;
  bool is_touched_ = false;

  TimePoint repair_deadline_{};
  TimePoint write_waits_since_ = kNever;
  Outcome outcome_;
};

}  // namespace

TEST_CASE("read scheduler: changes are repaired, stale reads are ignored, and writes proceed") {
  testing::for_each_seed(200, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    const ReadSimulation::Outcome outcome = ReadSimulation{seed}.run();
    CHECK(outcome.repair_overdue.count() == 0);
    CHECK(outcome.stale_adoptions == 0);
    CHECK(outcome.write_overdue.count() == 0);
    CHECK(outcome.repairs > 0);
  });
}
