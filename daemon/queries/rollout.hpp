#pragma once

// Whether a deploy has arrived everywhere.
//
// All nodes hold the same records, so what a node serves of an app is told by a hash of the app's
// tasks, and by whether its kernel and DNS have caught up with them. The node that is asked first
// sees whether the deploy is done at all, and then asks the others for theirs.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/task.hpp"
#include "daemon/marathon/restart_times.hpp"

namespace muster::daemon {

using AppTasks = std::vector<std::shared_ptr<const Task>>;

/// When the task was made, in Unix seconds, by the UUID in its id; Marathon's have one. None: it
/// has no time in it.
std::optional<std::int64_t> made_at(const TaskId& id);

/// What is expected of an app's tasks before a deploy counts as done.
struct Expected {
  std::optional<std::size_t> instances = {};  // none: one or more
  std::int64_t since = 0;                     // Unix seconds: none is older
  /// Marathon's number of instances, if it is known. `instances` takes precedence.
  std::optional<std::size_t> marathon_instances = {};
  const RestartTimes* restart_times = nullptr;
};
/// Returns the tasks that count toward a deployment. Tasks on unreachable agents cannot be stopped,
/// so they count only while the app has no other task.
AppTasks counted_tasks(const AppTasks& tasks);
/// Why the deploy is not done yet, in words; empty: it is.
std::string unfinished(const AppTasks& tasks, const std::string& app, const Expected& expected);

/// The same on all nodes that know the same of these tasks, whatever their release: of each its id,
/// state, health, endpoints and VIPs. `tasks` in the order of their keys.
std::string digest_of(const AppTasks& tasks);

}  // namespace muster::daemon
