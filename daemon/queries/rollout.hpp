#pragma once

// Decides whether a deployment is complete.
//
// All nodes have the same records, so a node serves a deployment if it has the same hash of the
// app's tasks, and its kernel and DNS have caught up. The queried node first checks the tasks
// themselves, and then asks the other nodes for their hashes.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/task.hpp"
#include "cluster/core/start_times.hpp"

namespace muster::daemon {

using AppTasks = std::vector<std::shared_ptr<const Task>>;

struct RolloutGoal {
  std::optional<std::size_t> instances = {};  // if empty, any number above zero
  std::int64_t since = 0;                     // no task may be older; in Unix seconds
  /// The scheduler's number of instances, if it is known. `instances` takes precedence.
  std::optional<std::size_t> configured_instances = {};
  /// Required for `since`.
  const cluster::StartTimes* start_times = nullptr;
};

/// Returns the tasks that count toward a deployment. Tasks on unreachable agents cannot be stopped,
/// so they count only while the app has no other task. If the goal is to have no
/// `instances`, replaced tasks never count.
AppTasks counted_tasks(const AppTasks& tasks, std::optional<std::size_t> instances = {});
/// Returns why the deployment is incomplete, or an empty string.
std::string unfinished_reason(const AppTasks& tasks, const std::string& app,
                              const RolloutGoal& goal);

/// Hashes each task's ID, state, health, endpoints and VIPs. Nodes of all releases compare the
/// result, so the format must not change. `tasks` must be sorted by key.
std::string digest_of(const AppTasks& tasks);

}  // namespace muster::daemon
