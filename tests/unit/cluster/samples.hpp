#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/observation.hpp"
#include "base/task.hpp"
#include "tests/support/addresses.hpp"

namespace muster::testing {

inline std::uint32_t hash_of(const std::string& id) {
  std::uint32_t hash = 0;
  for (const char c : id) hash = hash * 31 + static_cast<std::uint8_t>(c);
  return hash;
}

/// Each agent has its own port, because an agent that takes a missing agent's endpoint ends it.
inline Agent make_agent(const std::string& id) {
  const Port own = port(id == "a1" ? 5051 : 6000 + hash_of(id) % 50'000);
  return {AgentId{id}, id + ".test", {ip("10.0.0.1")}, own};
}

inline Framework make_framework(const std::string& id) {
  return {FrameworkId{id}, "marathon", "", {}};
}

/// Each task has its own endpoint, because a task that takes a held task's endpoint ends it.
inline Endpoint endpoint_of(const std::string& task) {
  const std::uint32_t hash = hash_of(task);
  const auto byte = [hash](unsigned shift) { return static_cast<std::uint8_t>(hash >> shift); };
  return {IpAddress{IpAddress::V4{9, byte(16), byte(8), byte(0)}}, port(31000)};
}

/// A running task with one named VIP, as an observer reports it: complete with what it takes
/// from make_agent() and make_framework().
inline Task make_task(const std::string& id, const std::string& agent = "a1",
                      const std::string& framework = "f1") {
  Task task;
  task.id = TaskId{id};
  task.framework_id = FrameworkId{framework};
  task.agent_id = AgentId{agent};
  task.framework_name = "marathon";
  task.name = "web";
  task.state = TaskState::running;
  task.agent_addresses = {ip("10.0.0.1")};
  task.addresses = {ip("10.0.0.1")};
  task.host_ports = {port(31000)};
  TaskPort declared{.name = "http",
                    .protocol = "tcp",
                    .number = port(80),
                    .container_port = {},
                    .endpoints = {endpoint_of(id)},
                    .vips = {{VipName{"web.marathon"}, port(80), Protocol::tcp}}};
  task.ports = {declared};
  return task;
}

/// A snapshot of `tasks` tasks t0, t1, ... on agent a1 of framework f1.
inline Observation make_snapshot(int tasks) {
  Observation observation;
  observation.snapshot = true;
  observation.agents = {make_agent("a1")};
  observation.frameworks = {make_framework("f1")};
  for (int i = 0; i < tasks; ++i) observation.tasks.push_back(make_task("t" + std::to_string(i)));
  return observation;
}

/// A TaskSlice that stores its tasks unpacked.
class PlainSlice final : public TaskSlice {
 public:
  PlainSlice(std::vector<TaskKey> task_keys, std::vector<Task> tasks)
      : TaskSlice{std::move(task_keys)}, tasks_{std::move(tasks)} {}
  std::vector<Task> unpack() const override { return tasks_; }

 private:
  std::vector<Task> tasks_;
};

/// Moves the tasks into slices of `size`. The remainder stays in Observation::tasks.
inline Observation in_slices(Observation snapshot, std::ptrdiff_t size) {
  while (std::ssize(snapshot.tasks) >= size) {
    const std::vector<Task> tasks{snapshot.tasks.begin(), snapshot.tasks.begin() + size};
    snapshot.tasks.erase(snapshot.tasks.begin(), snapshot.tasks.begin() + size);
    std::vector<TaskKey> keys;
    keys.reserve(tasks.size());
    for (const Task& task : tasks) keys.push_back(key_of(task));
    snapshot.task_slices.push_back(std::make_shared<const PlainSlice>(keys, tasks));
  }
  return snapshot;
}

inline TaskKey key(const std::string& task, const std::string& framework = "f1") {
  return {FrameworkId{framework}, TaskId{task}};
}

inline Observation gone(const std::string& task, GoneReason reason) {
  Observation observation;
  observation.tasks_gone = {{key(task), reason}};
  return observation;
}

}  // namespace muster::testing
