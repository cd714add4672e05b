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

/// The tasks stand in the first framework, whichever theirs is.
std::string state_with(const std::string& tasks) {
  return R"({"pid":"master@10.0.0.1:5050","leader":"master@10.0.0.1:5050",)"
         R"("slaves":[{"id":"S1","hostname":"10.0.0.2","pid":"slave(1)@10.0.0.2:5051"}],)"
         R"("frameworks":[{"id":"F","name":"marathon","tasks":[)" +
         tasks + R"(]},{"id":"A","name":"a"},{"id":"Z","name":"z"},{"id":"E","name":"e"}]})";
}

/// With some of all that can be wrong with a task, in both halves.
std::string large_state() {
  std::string tasks;
  for (int i = 0; i < 12'000; ++i) {
    if (i > 0) tasks += ',';
    if (i % 1'000 == 1) {
      tasks += task(i, "S2");
    } else if (i % 1'000 == 2) {
      tasks += task(i, "S1", "TASK_FINISHED");
    } else if (i % 1'000 == 3) {
      tasks += task(i - 1);  // once more, and it runs
    } else if (i % 1'000 == 4) {
      tasks += "7";
    } else {
      tasks += task(i);
    }
  }
  return state_with(tasks);
}

void on_threads(const std::function<void()>& one, const std::function<void()>& other) {
  std::thread beside{other};
  one();
  beside.join();
}

}  // namespace

TEST_CASE("mesos/core: many tasks are read on two threads as on one") {
  const std::string json = large_state();
  const auto alone = consume_state(json);
  const auto beside = consume_state(json, {}, on_threads);
  REQUIRE(alone.has_value());
  REQUIRE(beside.has_value());
  CHECK(alone->observation.tasks.size() == 12'000 - 3 * 12);
  CHECK(beside->observation.tasks == alone->observation.tasks);
  CHECK(beside->observation.tasks_gone.size() == alone->observation.tasks_gone.size());
  CHECK(beside->tables.waiting.size() == 12);
  CHECK(alone->tables.waiting == beside->tables.waiting);
  CHECK(beside->problems.kept().size() == alone->problems.kept().size());
  CHECK(beside->problems.repeated() == alone->problems.repeated());
}

TEST_CASE("mesos/core: the two halves of many tasks may have different frameworks") {
  std::string tasks = task(1, "S1", "TASK_FINISHED", "E");
  for (int i = 6'000; i > 0; --i) {
    tasks += ',' + task(i, "S1", "TASK_RUNNING", i % 2 == 0 ? "F" : i > 4'000 ? "Z" : "A");
  }
  tasks += ',' + task(6'000, "S1", "TASK_KILLING");  // the first half has it, too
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
