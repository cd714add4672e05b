#pragma once

#include <string>
#include <vector>

#include "api/cluster.hpp"
#include "api/reports.hpp"

namespace muster::cli {

/// Returns "in" (receives new connections), "ejected" (connections from this node failed),
/// "pending" (the kernel has not been updated yet), "standby" (closer backends are preferred) or
/// "draining".
std::string state_of(const api::Backend& backend);

/// Returns true if the task is drained, replaced or superseded.
bool is_excluded(const api::Task& task);

/// Returns true if the task should receive connections. Mirrors backend_weight() in base/task.hpp.
bool is_eligible(const api::Task& task);

/// Returns a line of explanation if the VIP is only a dry run, or an empty string.
std::string dry_run_notice(const api::Vip& vip);

/// Joins the VIP's backends with the tasks that declare it (`/v1/tasks?vip=`).
std::vector<api::BackendState> backend_states(const api::Vip& vip, const api::Tasks& tasks);

}  // namespace muster::cli
