#include <algorithm>
#include <string>
#include <thread>
#include <vector>

#include <doctest/doctest.h>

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

}  // namespace

TEST_CASE("mesos/core: parsing many tasks gives the same result on two threads as on one") {
  const std::string json = large_state();
  const auto sequential = consume_state(json);
  const auto parallel = consume_state(json, {}, on_threads);
  REQUIRE(sequential.has_value());
  REQUIRE(parallel.has_value());
  CHECK(sequential->observation.tasks.size() == 12'000 - 3 * 12);
  CHECK(parallel->observation.tasks == sequential->observation.tasks);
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
  const std::vector<Task>& read = state->observation.tasks;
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
