#include "marathon/core/refresh_queue.hpp"

#include <string>

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::marathon;

namespace {

TimePoint at(int milliseconds) {
  return TimePoint{} + std::chrono::hours{1} + Duration{milliseconds};
}

/// How often something is asked until `end`, each question taking `takes`, while `events` come.
template <class Events>
int questions(RefreshQueue& queue, int end, int takes, Events events) {
  int asked = 0;
  int busy_until = 0;
  for (int now = 0; now < end; ++now) {
    events(now);
    const auto next = queue.next();
    if (!next || next->due > at(now) || now < busy_until) continue;
    queue.start(next->app, at(now));
    busy_until = now + takes;
    ++asked;
  }
  return asked;
}

}  // namespace

TEST_SUITE_BEGIN("marathon/core/refresh_queue");

TEST_CASE("an app is read at once after an event, and again after one that comes meanwhile") {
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

TEST_CASE("a burst of events costs few questions, and an event now and then is never late") {
  RefreshQueue burst;
  CHECK(questions(burst, 2000, 3, [&](int now) {
          for (int i = 0; i < 50; ++i) burst.add("/a", at(now));
        }) < 12);
  RefreshQueue now_and_then;
  int late = 0;
  CHECK(questions(now_and_then, 5000, 3, [&](int now) {
          if (now % 100 == 0) now_and_then.add("/a", at(now));
          const auto next = now_and_then.next();
          if (next && next->due > at(now) + Duration{50}) ++late;
        }) == 50);
  CHECK(late == 0);
}

TEST_CASE("where many apps are due all are read at once, however many events there are") {
  RefreshQueue queue;
  int made = 0;
  CHECK(questions(queue, 1000, 3, [&](int now) {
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

TEST_CASE("a server that needs long to tell all of it is asked for all less often") {
  RefreshQueue queue;
  queue.add_all(at(0));
  queue.start("", at(0));
  queue.record_list_duration(Duration{500});
  queue.add_all(at(500));
  CHECK(queue.next()->due == at(5000));
  queue.add("/a", at(600));  // one app is not held up by that
  CHECK(queue.next()->app == "/a");
}

TEST_SUITE_END();
