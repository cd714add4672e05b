#include "lb/core/read_scheduler.hpp"

#include <vector>

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::lb;
using namespace std::chrono_literals;

namespace {

using ReadState = ReadScheduler::State;
using ReadTrigger = ReadScheduler::Trigger;
using ReadVerdict = ReadScheduler::Verdict;

/// A scheduler directly after the read at startup.
struct Reads {
  explicit Reads(bool is_untrusted = false)
      : scheduler{{.interval = 30s, .max_skips = 2, .is_untrusted = is_untrusted}} {
    scheduler.record_adoption(now);
  }

  /// Advances to the next read and starts it. Returns the time that has passed.
  Duration start_next() {
    const TimePoint before = now;
    if (!scheduler.due(now)) now = scheduler.next_due(now);
    const auto trigger = scheduler.due(now);
    REQUIRE(trigger);
    scheduler.start(trigger.value_or(ReadTrigger::counters), knows_kernel,
                    [this] { return is_unchanged; });
    return std::chrono::duration_cast<Duration>(now - before);
  }

  ReadVerdict finish(Duration took = 0s) {
    now += took;
    const ReadVerdict verdict = scheduler.finish_read(took, 1s, now);
    if (verdict == ReadVerdict::adopt) scheduler.record_adoption(now);
    return verdict;
  }

  /// Makes foreign changes, each after the previous repair. Returns the wait for each read.
  std::vector<Duration> repair_changes(int count) {
    std::vector<Duration> waits;
    for (int change = 0; change < count; ++change) {
      scheduler.record_foreign_change(false, now);
      waits.push_back(start_next());
      REQUIRE(finish() == ReadVerdict::adopt);
    }
    return waits;
  }

  TimePoint now{1h};
  bool knows_kernel = true;
  bool is_unchanged = false;
  ReadScheduler scheduler;
};

}  // namespace

TEST_CASE_FIXTURE(Reads, "read scheduler: the interval grows with the duration of a read") {
  CHECK(start_next() == 30s);
  CHECK(finish(2s) == ReadVerdict::adopt);
  CHECK(scheduler.last_comparison() == now);
  CHECK(start_next() == 40s);
  finish(60s);
  CHECK(start_next() == 600s);
  CHECK_FALSE(scheduler.due(now));
  CHECK(scheduler.next_due(now) > now);
}

TEST_CASE_FIXTURE(Reads, "read scheduler: a write makes a comparison stale") {
  start_next();
  REQUIRE_FALSE(scheduler.blocks_writes());
  scheduler.record_write();
  SUBCASE("a fast read is repeated while writes wait") {
    CHECK(finish(1s) == ReadVerdict::read_again);
    CHECK(scheduler.blocks_writes());
    CHECK(finish(1s) == ReadVerdict::adopt);
  }
  SUBCASE("a slow read is not repeated") {
    CHECK(finish(1001ms) == ReadVerdict::keep_record);
    CHECK(scheduler.last_comparison() == now);
  }
  SUBCASE("a slow read is repeated after a foreign change") {
    scheduler.record_foreign_change(false, now);
    CHECK(finish(1001ms) == ReadVerdict::read_again);
    CHECK(finish(1s) == ReadVerdict::adopt);
  }
  CHECK(start_next() == 30s);
}

TEST_CASE_FIXTURE(Reads, "read scheduler: only a limited number of comparisons skip the read") {
  is_unchanged = true;
  for (int round = 0; round < 2; ++round) {
    for (int skip = 0; skip < 2; ++skip) {
      CHECK(start_next() == 30s);
      REQUIRE(scheduler.state() == ReadState::skipping);
      scheduler.finish_skip(now);
    }
    start_next();
    REQUIRE(scheduler.state() == ReadState::shared);
    finish();
  }
}

TEST_CASE_FIXTURE(Reads, "read scheduler: a comparison is not skipped while a read is requested") {
  scheduler.request_read(now);
  scheduler.start(ReadTrigger::counters, true, [] { return true; });
  CHECK(scheduler.state() == ReadState::shared);
}

TEST_CASE_FIXTURE(Reads, "read scheduler: requests back off until the kernel has every change") {
  for (const Duration wait : {0ms, 200ms, 400ms, 800ms, 1600ms, 3200ms, 6400ms, 10'000ms}) {
    scheduler.request_read(now);
    CHECK(start_next() == wait);
    CHECK(scheduler.blocks_writes());
    finish();
  }
  scheduler.record_settled();
  scheduler.request_read(now);
  CHECK(start_next() == 0s);
}

TEST_CASE_FIXTURE(Reads, "read scheduler: a failed read is retried only if the record is suspect") {
  start_next();
  SUBCASE("a valid record") {
    CHECK_FALSE(scheduler.fail_read(true, now));
    CHECK(start_next() == 30s);
    return;
  }
  SUBCASE("after a foreign change") {
    scheduler.record_foreign_change(true, now);
  }
  SUBCASE("after a refused write") {
    knows_kernel = false;
  }
  CHECK(scheduler.fail_read(knows_kernel, now));
  CHECK(start_next() == 0s);
  CHECK(scheduler.fail_read(false, now));
  CHECK(start_next() == 200ms);
}

TEST_CASE("read scheduler: reads for repeated foreign changes are throttled") {
  Reads host;
  CHECK(host.repair_changes(7) == std::vector<Duration>{0s, 0s, 0s, 0s, 0s, 1s, 1s});
  host.now += 2s;
  CHECK(host.repair_changes(2) == std::vector<Duration>{0s, 0s});

  Reads container{true};
  CHECK(container.repair_changes(6) == std::vector<Duration>{0s, 2s, 4s, 8s, 16s, 16s});
  container.now += 32s;
  CHECK(container.repair_changes(2) == std::vector<Duration>{0s, 2s});
}

TEST_CASE_FIXTURE(Reads, "read scheduler: an unconfirmed change is confirmed at most once") {
  scheduler.record_foreign_change(false, now);
  CHECK_FALSE(scheduler.confirm_foreign_change());
  scheduler.record_foreign_change(true, now);
  SUBCASE("by a difference") {
    CHECK(scheduler.confirm_foreign_change());
  }
  SUBCASE("and not after a read without a difference") {
    start_next();
    finish();
  }
  CHECK_FALSE(scheduler.confirm_foreign_change());
}

TEST_CASE("read scheduler: writes wait for a late first read") {
  ReadScheduler scheduler{{.interval = 30s}};
  const TimePoint now{1h};
  scheduler.continue_first_read(now);
  CHECK(scheduler.blocks_writes());
  CHECK(scheduler.finish_read(60s, 1s, now + 60s) == ReadVerdict::adopt);
  CHECK(scheduler.last_comparison() == TimePoint{});
}

TEST_CASE_FIXTURE(Reads, "read scheduler: a past stream of changes does not delay later repairs") {
  now += 30s;  // the comparison is overdue, so reads start before their requests are due
  for (int read = 0; read < 200; ++read) {
    if (scheduler.state() == ReadState::idle) start_next();
    scheduler.record_foreign_change(false, now);
    REQUIRE(finish(50ms) != ReadVerdict::adopt);
  }
  if (scheduler.state() == ReadState::idle) start_next();
  REQUIRE(finish(50ms) == ReadVerdict::adopt);
  now += 5s;
  CHECK(repair_changes(1).front().count() == 0);
}

TEST_CASE("read scheduler: a container's deferred writes get a turn between two exclusive reads") {
  const auto wait_after_stale_read = [](Reads reads) {
    reads.scheduler.record_foreign_change(false, reads.now);
    reads.start_next();
    reads.scheduler.record_foreign_change(false, reads.now);
    REQUIRE(reads.finish(5s) == ReadVerdict::discard);
    return reads.start_next().count();
  };
  CHECK(wait_after_stale_read(Reads{true}) == 100);
  CHECK(wait_after_stale_read(Reads{false}) == 0);
}
