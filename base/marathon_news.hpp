#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/app.hpp"
#include "base/task.hpp"

namespace muster {

/// The result of Marathon's own checks of a task. Marathon does not report it to Mesos.
struct CheckedTask {
  TaskKey key;
  Health health = Health::pending;  // pending: no result yet; unchecked: it needs none
  std::int64_t since_seconds = 0;   // Unix time of the last change of `health`
  std::string cause;                // Marathon's reason for the failure; may be empty
  friend auto operator<=>(const CheckedTask&, const CheckedTask&) = default;
};

/// The parts of a Marathon app that determine when its tasks are ready.
struct MarathonAppStatus {
  std::string id;                               // "/shop/web"
  std::optional<std::uint32_t> instances = {};  // the number that Marathon is asked to run
  bool has_checks = false;                      // Marathon runs health or readiness checks for it
  friend bool operator==(const MarathonAppStatus&, const MarathonAppStatus&) = default;
};

/// The state of the watcher's connection to one Marathon.
struct MarathonConnection {
  bool connected = false;
  std::string polling_reason = {};  // why the event stream is unusable; empty if it works
  friend bool operator==(const MarathonConnection&, const MarathonConnection&) = default;
};

// These three texts are part of the protocol. They are replicated and saved, and other releases
// restore a task's state from them. Rewording one breaks mixed clusters.

/// CheckedTask::cause of a pending task that waits for its readiness check.
inline constexpr const char* kReadinessCause = "readiness check";
/// The cause if its deployment was canceled first, so that Marathon will not repeat the check.
inline constexpr const char* kCanceledCause = "readiness check of a canceled deployment";
/// CheckedTask::cause of an unhealthy task whose failures Marathon still tolerates.
inline constexpr const char* kGracePeriodCause = "no success yet in the grace period";

/// A snapshot of one Marathon's state, or the changes since the previous update.
struct MarathonUpdate {
  FrameworkId framework;
  /// If true, tasks and apps that the update does not list no longer exist.
  bool snapshot = false;
  std::vector<CheckedTask> tasks;
  std::vector<TaskKey> tasks_gone;  // their results are to be deleted
  std::vector<MarathonApp> apps;
  std::vector<std::string> apps_gone;
  std::vector<MarathonAppStatus> app_statuses;
  std::optional<MarathonConnection> connection;  // set if it changed
  friend bool operator==(const MarathonUpdate&, const MarathonUpdate&) = default;
};

}  // namespace muster
