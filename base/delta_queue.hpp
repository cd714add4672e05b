#pragma once

#include <cstddef>
#include <deque>
#include <utility>

#include "base/cluster_delta.hpp"

namespace muster {

inline bool changes_only_tasks(const ClusterDelta& delta) {
  return delta.agents.empty() && delta.frameworks.empty() && delta.masters.empty() &&
         delta.vips.empty() && delta.former_vips.empty();
}

/// Appends `delta` to the queue. If it changes only tasks, they join the last entry, up to a total
/// of `max_tasks`, so that the consumer recomputes each app once per entry. An entry can therefore
/// have several changes of one task, in chronological order.
inline void enqueue_delta(std::deque<ClusterDelta>& queue, ClusterDelta delta,
                          std::size_t max_tasks) {
  if (queue.empty() || !changes_only_tasks(delta) || queue.back().complete != delta.complete ||
      queue.back().tasks.size() + delta.tasks.size() > max_tasks) {
    queue.push_back(std::move(delta));
    return;
  }
  for (Change<Task>& change : delta.tasks) queue.back().tasks.push_back(std::move(change));
}

}  // namespace muster
