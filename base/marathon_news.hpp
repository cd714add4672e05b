#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "base/app.hpp"
#include "base/task.hpp"

namespace muster {

/// The result of Marathon's own checks of a task. Marathon does not report it to Mesos.
struct CheckedTask {
  TaskKey key;
  Health health = Health::pending;  // pending: no result yet
  std::int64_t since_seconds = 0;   // Unix time of the last change of `health`
  std::string cause;                // Marathon's reason for the failure; may be empty
  friend auto operator<=>(const CheckedTask&, const CheckedTask&) = default;
};

/// A snapshot of one Marathon's state, or the changes since the previous update.
struct MarathonUpdate {
  FrameworkId framework;
  /// If true, tasks and apps that the update does not list no longer exist.
  bool snapshot = false;
  std::vector<CheckedTask> tasks;
  std::vector<TaskKey> tasks_gone;  // tasks that no longer have a result
  std::vector<MarathonApp> apps;
  std::vector<std::string> apps_gone;
  friend bool operator==(const MarathonUpdate&, const MarathonUpdate&) = default;
};

}  // namespace muster
