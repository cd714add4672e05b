// The start times of tasks, with wrong clocks, trimmed statuses and reused task IDs.

#include "cluster/core/start_times.hpp"

#include <memory>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "samples.hpp"

using namespace muster;
using namespace muster::testing;
using cluster::StartTimes;

namespace {

constexpr std::int64_t kNow = 1'700'000'000;
constexpr std::int64_t kHour = 3600;
const std::string kInstance = "web.instance-01cffedd-61b2-11e6-9ba0-70b3d5800001._app.";
constexpr std::int64_t kInstanceTime = 1'471'132'784;

Task started_at(const std::string& id, std::int64_t seconds) {
  Task task = make_task(id);
  task.started_ms = seconds * 1000;
  return task;
}

void report_snapshot(StartTimes& times, const std::vector<Task>& tasks, std::int64_t now) {
  Observation snapshot;
  snapshot.snapshot = true;
  snapshot.agents = {make_agent("a1")};
  snapshot.frameworks = {make_framework("f1")};
  times.begin(snapshot, now);
  for (const Task& task : tasks) times.report(task);
}

ClusterDelta presence_delta(const Task& task, bool present) {
  const auto shared = std::make_shared<const Task>(task);
  ClusterDelta delta;
  delta.complete = true;
  delta.tasks.push_back({present ? nullptr : shared, present ? shared : nullptr});
  return delta;
}

}  // namespace

TEST_SUITE_BEGIN("cluster/core/start_times");

TEST_CASE("a start time does not move when Mesos drops a task's older statuses") {
  StartTimes times;
  report_snapshot(times, {started_at("t", kNow - kHour)}, kNow);
  report_snapshot(times, {started_at("t", kNow + 50)}, kNow + 60);
  CHECK(times.find(make_task("t")) == kNow - kHour);
}

TEST_CASE("a start time is between the last snapshot without the task and its appearance") {
  for (const std::int64_t clock_error : {-kHour, kHour}) {
    CAPTURE(clock_error);
    StartTimes times;
    report_snapshot(times, {}, kNow);
    report_snapshot(times,
                    {started_at("wrong", kNow + 5 + clock_error), started_at("right", kNow + 5)},
                    kNow + 10);
    CHECK(times.find(make_task("wrong")) == kNow + 10);
    CHECK(times.find(make_task("right")) == kNow + 5);
  }
}

TEST_CASE("a task on a returning agent keeps the time that Mesos reports") {
  StartTimes times;
  report_snapshot(times, {}, kNow);
  Task task = started_at("t", kNow - kHour);
  task.agent_id = AgentId{"a2"};
  report_snapshot(times, {task}, kNow + 10);
  CHECK(times.find(task) == kNow - kHour);
}

TEST_CASE("a reused task ID gets a new start time") {
  StartTimes times;
  report_snapshot(times, {started_at("t", kNow - kHour)}, kNow);
  Task next = started_at("t", kNow + 10);
  SUBCASE("launch") {
    next.state = TaskState::staging;
  }
  SUBCASE("other ports") {
    next.host_ports = {port(31001)};
  }
  SUBCASE("termination") {
    times.begin(gone("t", GoneReason::terminal), kNow + 5);
  }
  report_snapshot(times, {next}, kNow + 10);
  CHECK(times.find(next) == kNow + 10);
}

TEST_CASE("a follower knows Marathon's creation times, and when other tasks appeared") {
  StartTimes times;
  const Task initial = make_task("initial");
  const Task first = make_task(kInstance + "1");
  const Task restarted = make_task(kInstance + "2");
  for (const Task& task : {initial, first, restarted}) times.note(presence_delta(task, true), kNow);
  CHECK_FALSE(times.find(initial).has_value());
  CHECK(times.find(first) == kInstanceTime);
  CHECK(times.find(restarted) == kNow);
  // Its agent becomes unreachable and returns.
  times.note(presence_delta(restarted, false), kNow + 50);
  times.note(presence_delta(restarted, true), kNow + 100);
  CHECK(times.find(restarted) == kNow);
}

TEST_SUITE_END();
