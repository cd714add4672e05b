#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/cluster_delta.hpp"
#include "tests/unit/edge/samples.hpp"

namespace muster::edge::testing {

inline Endpoint at(unsigned host, std::uint16_t number) {
  return {IpAddress{IpAddress::V4{10, 0, static_cast<std::uint8_t>(host >> 8),
                                  static_cast<std::uint8_t>(host & 0xFF)}},
          port(number)};
}

/// Returns a Marathon task with one port and a unique address.
inline Task task_of(const std::string& app, unsigned number, Labels labels) {
  Task task;
  std::string prefix = app.substr(1);
  for (char& c : prefix) c = c == '/' ? '_' : c;
  const std::string digits = std::to_string(1'000'000'000'000ULL + number);
  task.id = TaskId{prefix + ".instance-00000000-0000-0000-0000-" + digits.substr(1) + "._app.1"};
  task.framework_id = FrameworkId{"marathon-1"};
  task.framework_name = "marathon";
  task.name = prefix;
  task.state = TaskState::running;
  TaskPort one = task_port(31000);
  one.endpoints = {at(number, 31000)};
  task.ports = {std::move(one)};
  task.edge_labels = Shared<Labels>{std::move(labels)};
  return task;
}

/// A fake cluster view that records its changes.
class Cluster {
 public:
  void put(Task task) {
    auto& known = tasks_[key_of(task)];
    auto now = std::make_shared<const Task>(std::move(task));
    delta_.tasks.push_back({known, now});
    known = std::move(now);
  }
  void erase(const Task& task) {
    const auto known = tasks_.find(key_of(task));
    delta_.tasks.push_back({known->second, nullptr});
    tasks_.erase(known);
  }
  ClusterDelta take() {
    delta_.complete = true;
    return std::exchange(delta_, {});
  }
  /// Returns the full state, as a newly started node receives it.
  ClusterDelta all() const {
    ClusterDelta delta;
    delta.complete = true;
    for (const auto& [key, task] : tasks_) delta.tasks.push_back({nullptr, task});
    return delta;
  }
  const std::map<TaskKey, std::shared_ptr<const Task>>& tasks() const { return tasks_; }

 private:
  std::map<TaskKey, std::shared_ptr<const Task>> tasks_;
  ClusterDelta delta_;
};

}  // namespace muster::edge::testing
