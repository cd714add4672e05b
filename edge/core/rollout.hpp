#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "base/id.hpp"
#include "edge/core/rules.hpp"

namespace muster::edge {

/// One of the apps that have the same HAPROXY_DEPLOYMENT_GROUP.
struct AppVersion {
  std::string app;  // app ID
  Deployment deployment;
  std::vector<TaskId> tasks;  // running tasks
  std::size_t healthy = 0;    // number of healthy tasks
  bool is_retired = false;    // Marathon has deleted the app, or scaled it to zero
};

struct RolloutPlan {
  std::size_t leader = 0;        // index of the version whose rules apply to all
  std::vector<TaskId> draining;  // drained in favor of newer instances
};

/// Decides how the apps of a deployment group share a backend. The oldest version leads, and its
/// tasks are drained in ID order as newer tasks become healthy. If both versions are permanent, the
/// most recently scaled one is the newer. Apps with the same start time are peers, and drain
/// nothing. A retired version serves only while no other is healthy. `versions` must not be empty.
RolloutPlan plan_rollout(std::span<const AppVersion> versions);

}  // namespace muster::edge
