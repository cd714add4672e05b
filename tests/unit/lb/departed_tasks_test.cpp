// When a node checks the connections to ended tasks, and which of them it may reset.

#include "lb/core/departed_tasks.hpp"

#include <memory>
#include <string>
#include <vector>

#include <doctest/doctest.h>

using namespace muster;
using namespace std::chrono_literals;

namespace {

constexpr TimePoint kStart{1h};

Task serving_task(const std::string& app, unsigned port) {
  const Endpoint endpoint = *Endpoint::parse("10.0.0.2:" + std::to_string(port));
  Task task;
  task.id = TaskId{app + '-' + std::to_string(port)};
  task.discovery_name = app;
  task.state = TaskState::running;
  task.ports = {{.name = {},
                 .protocol = "tcp",
                 .number = endpoint.port,
                 .container_port = {},
                 .endpoints = {endpoint},
                 .vips = {}}};
  return task;
}

ClusterDelta change_of(const Task* before, const Task* after) {
  const auto share = [](const Task* task) {
    return task != nullptr ? std::make_shared<const Task>(*task) : nullptr;
  };
  ClusterDelta delta;
  delta.tasks.push_back({share(before), share(after)});
  return delta;
}

ClusterDelta ended(const Task& task) {
  return change_of(&task, nullptr);
}

ClusterDelta started(const Task& task) {
  return change_of(nullptr, &task);
}

bool may_reset(const Task& departed, const std::vector<Task>& view) {
  const lb::DepartedEndpoint candidate{departed.ports[0].endpoints[0],
                                       std::make_shared<const Task>(departed)};
  lb::Alternatives alternatives{{candidate}, {}};
  for (const Task& task : view) alternatives.add(task);
  return alternatives.allow_reset(candidate);
}

}  // namespace

TEST_CASE(
    "departed tasks: a drain, a failed check and an unreachable host or agent start no round") {
  const Task task = serving_task("db", 1);
  std::vector<Task> changed(4, task);
  changed[0].exclusion = Exclusion::drained;
  changed[1].health = Health::unhealthy;
  changed[2].host_down = true;
  changed[3].agent_unreachable = true;
  lb::DepartedTasks departed;
  for (const Task& after : changed) departed.record(change_of(&task, &after), kStart);
  CHECK(departed.next_round() == TimePoint::max());
}

TEST_CASE("departed tasks: a task is checked if it ends, moves or is replaced, until it returns") {
  const Task task = serving_task("db", 1);
  Task moved = task;
  moved.agent_id = AgentId{"other"};
  Task replaced = task;
  replaced.exclusion = Exclusion::replaced;
  for (const ClusterDelta& delta :
       {ended(task), change_of(&task, &moved), change_of(&task, &replaced)}) {
    lb::DepartedTasks departed;
    departed.record(delta, kStart);
    CHECK(departed.next_round() == kStart + 1s);
    const auto endpoints = departed.begin_round({}, kStart + 1s);
    REQUIRE(endpoints.size() == 1);
    departed.record(started(task), kStart + 2s);
    CHECK_FALSE(departed.contains(endpoints[0]));
    CHECK(departed.next_round() == TimePoint::max());
  }
}

TEST_CASE("departed tasks: under churn, expensive rounds slow down to stay below 2% of a core") {
  lb::DepartedTasks departed;
  departed.record(ended(serving_task("db", 1)), kStart);
  departed.forget(departed.begin_round({}, kStart).at(0));
  departed.record(ended(serving_task("db", 2)), kStart);
  departed.add_cost(50ms);
  CHECK(departed.next_round() == kStart + 10s);
  departed.add_cost(450ms);
  CHECK(departed.next_round() == kStart + 30s);
}

TEST_CASE("departed tasks: the view is searched again only when the app has a new serving task") {
  lb::DepartedTasks departed;
  departed.record(ended(serving_task("db", 1)), kStart);
  const auto searches = [&] {
    return departed.start_waiting(departed.begin_round({}, kStart + 1h).at(0));
  };
  CHECK(searches());
  Task pending = serving_task("db", 2);
  pending.health = Health::pending;
  departed.record(started(pending), kStart + 1h);
  departed.record(started(serving_task("web", 3)), kStart + 1h);
  CHECK_FALSE(searches());
  CHECK(departed.next_round() == kStart + 1h + 60s);
  departed.record(started(serving_task("db", 2)), kStart + 1h);
  CHECK(departed.next_round() == kStart + 1h + 10s);
  CHECK(searches());
}

TEST_CASE("departed tasks: a lasting refusal is new only once, so it causes keepalives only once") {
  lb::DepartedTasks departed;
  departed.record(ended(serving_task("db", 1)), kStart);
  const lb::DepartedEndpoint endpoint = departed.begin_round({}, kStart).at(0);
  for (int reboot = 0; reboot < 2; ++reboot) {
    CHECK_FALSE(departed.record_refusal(endpoint, false));
    CHECK(departed.record_refusal(endpoint, true));
    CHECK_FALSE(departed.record_refusal(endpoint, true));
  }
}

TEST_CASE("departed tasks: their number, their attempts and their lifetime are limited") {
  lb::DepartedTasks departed;
  for (unsigned port = 1; port <= 10'001; ++port)
    departed.record(ended(serving_task("db", port)), kStart);
  const auto endpoints = departed.begin_round({}, kStart);
  REQUIRE(endpoints.size() == 10'000);
  CHECK(departed.retry(endpoints[0]));
  CHECK(departed.retry(endpoints[0]));
  CHECK_FALSE(departed.retry(endpoints[0]));
  CHECK_FALSE(departed.contains(endpoints[0]));
  CHECK(departed.begin_round({}, kStart + 24h).empty());
  CHECK(departed.next_round() == TimePoint::max());
}

TEST_CASE(
    "departed tasks: a reset needs a serving task of the app or VIP, and an unused endpoint") {
  Task task = serving_task("db", 1);
  task.ports[0].vips = {{.host = *IpAddress::parse("11.0.0.1"), .port = *Port::from(80)}};
  Task sibling = serving_task("db", 2);
  Task other = serving_task("other", 3);
  Task held = task;
  held.exclusion = Exclusion::replaced;
  CHECK(may_reset(task, {sibling}));
  CHECK(may_reset(task, {sibling, held}));
  CHECK_FALSE(may_reset(task, {sibling, serving_task("other", 1)}));
  sibling.host_down = true;
  CHECK_FALSE(may_reset(task, {sibling, other}));
  other.ports[0].vips = task.ports[0].vips;
  CHECK(may_reset(task, {other}));
}

TEST_CASE("departed tasks: only those with a dead host or with connections are worth saving") {
  const Task finished = serving_task("db", 1);
  Task lost = serving_task("db", 2);
  lost.host_down = true;
  lb::DepartedTasks departed;
  CHECK_FALSE(departed.record(ended(finished), kStart));
  CHECK(departed.worth_saving().empty());
  departed.mark_connected(departed.begin_round({}, kStart).at(0));
  CHECK(departed.worth_saving().size() == 1);
  CHECK(departed.record(ended(lost), kStart));

  lb::DepartedTasks restarted;
  for (const auto& task : departed.worth_saving()) restarted.restore(task, kStart);
  CHECK(restarted.worth_saving().size() == 2);
  restarted.record_presence(finished, kStart);
  const lb::DepartedEndpoints due = restarted.begin_round({}, kStart);
  REQUIRE(due.size() == 1);
  CHECK(due[0].task->id == lost.id);
}
