#include <algorithm>
#include <string>
#include <thread>
#include <vector>

#include <doctest/doctest.h>

#include "mesos/core/master_state.hpp"
#include "mesos/core/packed_task.hpp"
#include "mesos/core/snapshot.hpp"

using namespace muster;
using namespace muster::mesos;

namespace {

std::string task(int number, const char* agent = "S1", const char* state = "TASK_RUNNING",
                 const char* framework = "F") {
  return R"({"id":"t)" + std::to_string(number) + R"(","name":"t","framework_id":")" + framework +
         R"(","slave_id":")" + agent + R"(","state":")" + state + "\"}";
}

/// Lists all tasks under the first framework, regardless of their framework_id.
std::string state_with(const std::string& tasks) {
  return R"({"pid":"master@10.0.0.1:5050","leader":"master@10.0.0.1:5050",)"
         R"("slaves":[{"id":"S1","hostname":"10.0.0.2","pid":"slave(1)@10.0.0.2:5051"}],)"
         R"("frameworks":[{"id":"F","name":"marathon","tasks":[)" +
         tasks + R"(]},{"id":"A","name":"a"},{"id":"Z","name":"z"},{"id":"E","name":"e"}]})";
}

/// Returns a state with each kind of irregular task in both halves.
std::string large_state() {
  std::string tasks;
  for (int i = 0; i < 12'000; ++i) {
    if (i > 0) tasks += ',';
    if (i % 1'000 == 1) {
      tasks += task(i, "S2");
    } else if (i % 1'000 == 2) {
      tasks += task(i, "S1", "TASK_FINISHED");
    } else if (i % 1'000 == 3) {
      tasks += task(i - 1);  // a running duplicate of the finished task
    } else if (i % 1'000 == 4) {
      tasks += "7";
    } else {
      tasks += task(i);
    }
  }
  return state_with(tasks);
}

void on_threads(const std::function<void()>& one, const std::function<void()>& other) {
  std::thread parallel{other};
  one();
  parallel.join();
}

std::vector<Task> unpack_all(const Observation& observation) {
  std::vector<Task> tasks;
  for (const auto& slice : observation.task_slices) {
    for (Task& one : slice->unpack()) tasks.push_back(std::move(one));
  }
  tasks.insert(tasks.end(), observation.tasks.begin(), observation.tasks.end());
  return tasks;
}

/// Returns a task in which no field from Mesos has its default value.
Task full_task(int number) {
  const IpAddress v4 = *IpAddress::parse("10.0.0.2");
  const IpAddress v6 = *IpAddress::parse("fd00::2");
  const Port port = *Port::from(31'000);
  const VipPolicy policy{VipPolicy::Spread::source_hash, VipPolicy::Locality::zone, 600, false, 30};
  const std::string name = "web" + std::to_string(number);
  Task one;
  one.id = TaskId{name + ".1"};
  one.framework_id = FrameworkId{"F" + std::to_string(number % 2)};
  one.agent_id = AgentId{"S" + std::to_string(number % 3)};
  one.framework_name = "marathon";
  one.name = name;
  one.discovery_name = std::string(200, 'd');
  one.state = TaskState::killing;
  one.health = Health::unhealthy;
  one.agent_addresses = {v4, v6};
  one.agent_zone = "eu/a";
  one.addresses = {v6};
  one.host_ports = {port, *Port::from(1)};
  one.ports = {{"dns",
                "udp",
                port,
                false,
                Port::from(53),
                {{v4, port}, {v6, port}},
                {{v6, port, Protocol::udp, policy}, {VipName{name + ".marathon"}, port}}},
               {"", "", port, true, {}, {}, {{VipName{"all.marathon"}, port}}}};
  one.edge_labels = Shared{Labels{{"HAPROXY_GROUP", name}}};
  one.single = true;
  one.started_ms = 1'700'000'000'000 + number;
  return one;
}

}  // namespace

TEST_CASE("mesos/core: a slice unpacks to the tasks that were packed") {
  for (const int count : {0, 1, 500}) {  // the last slice exceeds the packer's stack buffer
    std::vector<Task> tasks(1);
    for (int i = 0; i < count; ++i) tasks.push_back(full_task(i));
    const auto slice = pack_slice(tasks);
    CHECK(slice->unpack() == tasks);
    CHECK(std::ranges::equal(slice->keys(), tasks, {}, {}, key_of));
  }
}

TEST_CASE("mesos/core: many tasks are handed over packed, and still counted") {
  MasterState state;
  Problems problems;
  const auto observation = state.apply_snapshot(large_state(), {}, problems);
  REQUIRE(observation.has_value());
  CHECK(observation->tasks.empty());
  CHECK(observation->task_count() == 12'000 - 3 * 12);
  CHECK(state.tasks() == observation->task_count() + state.waiting());
}

TEST_CASE("mesos/core: a polled master's tasks are released unless an agent has no address") {
  MasterState state;
  Problems problems;
  std::string json = state_with(task(1));
  REQUIRE(state.apply_snapshot(json, {}, problems).has_value());
  CHECK(state.release_tasks().tasks.size() == 1);
  CHECK(state.tasks() == 1);

  const std::string located = R"("hostname":"10.0.0.2","pid":"slave(1)@10.0.0.2:5051")";
  json.replace(json.find(located), located.size(), R"("hostname":"agent.example")");
  REQUIRE(state.apply_snapshot(json, {}, problems).has_value());
  CHECK(state.release_tasks().tasks.empty());
  const std::vector addresses{*IpAddress::parse("10.0.0.9")};
  const Observation resolved = state.resolved("agent.example", addresses);
  REQUIRE(resolved.tasks.size() == 1);
  CHECK(resolved.tasks[0].agent_addresses == addresses);
}

TEST_CASE("mesos/core: parsing many tasks gives the same result on two threads as on one") {
  const std::string json = large_state();
  const auto sequential = consume_state(json);
  const auto parallel = consume_state(json, {}, on_threads);
  REQUIRE(sequential.has_value());
  REQUIRE(parallel.has_value());
  CHECK(unpack_all(sequential->observation).size() == 12'000 - 3 * 12);
  CHECK(unpack_all(parallel->observation) == unpack_all(sequential->observation));
  CHECK(parallel->observation.tasks_gone.size() == sequential->observation.tasks_gone.size());
  CHECK(parallel->tables.waiting.size() == 12);
  CHECK(sequential->tables.waiting == parallel->tables.waiting);
  CHECK(parallel->problems.kept().size() == sequential->problems.kept().size());
  CHECK(parallel->problems.repeated() == sequential->problems.repeated());
}

TEST_CASE("mesos/core: the two halves of many tasks may have different frameworks") {
  std::string tasks = task(1, "S1", "TASK_FINISHED", "E");
  for (int i = 6'000; i > 0; --i) {
    tasks += ',' + task(i, "S1", "TASK_RUNNING", i % 2 == 0 ? "F" : i > 4'000 ? "Z" : "A");
  }
  tasks += ',' + task(6'000, "S1", "TASK_KILLING");  // also in the first half
  const auto state = consume_state(state_with(tasks), {}, on_threads);
  REQUIRE(state.has_value());
  const std::vector<Task> read = unpack_all(state->observation);
  CHECK(read.size() == 6'000);
  CHECK(std::ranges::is_sorted(read, {}, [](const Task& one) { return key_of(one); }));
  CHECK(std::ranges::count(read, FrameworkId{"Z"}, &Task::framework_id) == 1'000);
  CHECK(std::ranges::count(read, FrameworkId{"A"}, &Task::framework_id) == 2'000);
  const auto twice = std::ranges::find(read, TaskId{"t6000"}, &Task::id);
  REQUIRE(twice != read.end());
  CHECK(twice->state == TaskState::killing);
  CHECK(state->observation.tasks_gone.size() == 1);
  CHECK_FALSE(state->tables.tasks.contains(FrameworkId{"E"}));
}
