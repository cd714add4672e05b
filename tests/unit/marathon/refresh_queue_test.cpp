#include "marathon/core/refresh_queue.hpp"

#include <string>

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::marathon;

namespace {

TimePoint at(int milliseconds) {
  return TimePoint{} + std::chrono::hours{1} + Duration{milliseconds};
}

/// Counts the requests until `end` while `events` arrive. Each request lasts for `takes`.
template <class Events>
int count_requests(RefreshQueue& queue, int end, int takes, Events events) {
  int requests = 0;
  int busy_until = 0;
  for (int now = 0; now < end; ++now) {
    events(now);
    const auto next = queue.next();
    if (!next || next->due > at(now) || now < busy_until) continue;
    queue.start(next->app, at(now));
    busy_until = now + takes;
    ++requests;
  }
  return requests;
}

}  // namespace

TEST_SUITE_BEGIN("marathon/core/refresh_queue");

TEST_CASE(
    "an app is refreshed immediately after an event, and again if another arrives meanwhile") {
  RefreshQueue queue;
  CHECK_FALSE(queue.next().has_value());
  queue.add("/a", at(0));
  queue.add("/a", at(1));
  REQUIRE(queue.next().has_value());
  CHECK(queue.next()->app == "/a");
  CHECK(queue.next()->due == at(0));
  queue.start("/a", at(2));
  CHECK_FALSE(queue.next().has_value());
  queue.add("/a", at(3));
  CHECK(queue.next()->due == at(2) + RefreshQueue::kMinInterval);
  queue.add("/b", at(4));
  CHECK(queue.next()->app == "/b");
}

TEST_CASE("a burst of events causes few requests, and occasional events are not delayed") {
  RefreshQueue burst;
  CHECK(count_requests(burst, 2000, 3, [&](int now) {
          for (int i = 0; i < 50; ++i) burst.add("/a", at(now));
        }) < 12);
  RefreshQueue now_and_then;
  int late = 0;
  CHECK(count_requests(now_and_then, 5000, 3, [&](int now) {
          if (now % 100 == 0) now_and_then.add("/a", at(now));
          const auto next = now_and_then.next();
          if (next && next->due > at(now) + Duration{50}) ++late;
        }) == 50);
  CHECK(late == 0);
}

TEST_CASE("one full refresh replaces the requests for many due apps") {
  RefreshQueue queue;
  int made = 0;
  CHECK(count_requests(queue, 1000, 3, [&](int now) {
          for (int i = 0; i < 100; ++i) queue.add("/" + std::to_string(made++), at(now));
        }) < 200);
  RefreshQueue second;
  for (int i = 0; i < 1000; ++i) second.add("/" + std::to_string(i), at(0));
  second.add_all(at(0));
  for (std::size_t i = 0; i < RefreshQueue::kMaxApps; ++i) {
    if (second.next()->app.empty()) break;
    second.start(second.next()->app, at(1));
  }
  CHECK(second.next()->app.empty());
  second.start("", at(1));
  CHECK_FALSE(second.next().has_value());
}

TEST_CASE("a small share of a large Marathon's apps is refreshed without the list") {
  RefreshQueue queue;
  queue.set_app_count(1000);
  for (int i = 0; i < 100; ++i) queue.add("/" + std::to_string(i), at(1));
  for (int i = 0; i < 100; ++i) {
    REQUIRE_FALSE(queue.next()->app.empty());
    queue.start(queue.next()->app, at(1));
  }
  CHECK_FALSE(queue.next().has_value());
}

TEST_CASE("a slow server receives fewer full refreshes") {
  RefreshQueue queue;
  queue.add_all(at(0));
  queue.start("", at(0));
  queue.record_list_duration(Duration{500});
  queue.add_all(at(500));
  CHECK(queue.next()->due == at(5000));
  queue.add("/a", at(600));  // a single app is not delayed
  CHECK(queue.next()->app == "/a");
}

TEST_SUITE_END();
