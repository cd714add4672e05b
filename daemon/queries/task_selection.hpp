#pragma once

// The task filters that /v1/tasks and /v1/prometheus share.

#include <functional>
#include <optional>

#include "daemon/http/router.hpp"
#include "daemon/lb/listings.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/scheduler.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {

inline TaskFilter parse_task_filter(const Request& request,
                                    const QueryModule::Dependencies& modules) {
  return {.vip = VipFilter{request.text("vip"), modules.state.task_index()},
          .node = request.text("node"),
          .app = modules.scheduler.parse_app(request.text("app")),
          .id = request.text("id")};
}

/// Returns nothing if the candidates are too many for a lookup, and the request lacks its turn.
inline std::optional<StoredTasks> admitted_candidates(const Request& request,
                                                      const TaskFilter& filter,
                                                      const TaskIndex& index) {
  if (request.has_turn) return filter.candidates(index);
  StoredTasks tasks = filter.candidates(index, kMaxLookupItems);
  if (count_items(tasks) > kMaxLookupItems) return std::nullopt;
  return tasks;
}

/// Calls `visit` with each matching task. `candidates` come from TaskFilter::candidates().
/// `is_wanted` can exclude a task before it is decoded.
void for_each_match(const StoredTasks& candidates, TaskFilter filter, const auto& visit,
                    const std::function<bool(const TaskId&)>& is_wanted = {}) {
  for (const auto& stored : candidates) filter.app.note(stored->id());
  for (const auto& stored : candidates) {
    // Each blocking query rebuilds its list after every change, so skip other tasks cheaply.
    if (!filter.id.empty() && stored->id().str() != filter.id) continue;
    if (is_wanted && !is_wanted(stored->id())) continue;
    if (!filter.app.matches(stored->id(), stored->name(), stored->discovery_name())) continue;
    const Task task = stored->task();
    if (filter.matches(task)) visit(task);
  }
}

}  // namespace muster::daemon
