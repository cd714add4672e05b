#include "cluster/core/unwanted_tasks.hpp"

#include <algorithm>
#include <map>
#include <string>
#include <string_view>

#include "base/app_name.hpp"

namespace muster::cluster {
namespace {

/// Returns true if at least `instances` tasks of the app with this task_prefix() receive traffic.
bool has_serving_instances(const Table& view, const FrameworkId& framework, std::string_view prefix,
                           std::size_t instances) {
  const std::string first_id = std::string{prefix} + '.';
  std::vector<const StoredTask*> reachable;
  for (auto row = view.rows().lower_bound({framework, TaskId{first_id}});
       row != view.rows().end() && row->first.framework == framework &&
       row->first.task.str().starts_with(first_id);
       ++row) {
    const StoredTask& task = *row->second.value;
    if (row->second.visible && !task.host_down() && task_prefix(row->first.task) == prefix) {
      reachable.push_back(&task);
    }
  }
  if (reachable.size() < instances) return false;  // the usual case needs no decoding
  const auto serving = std::ranges::count_if(reachable, [](const StoredTask* task) {
    return backend_weight(task->task()).value_or(0) > 0;
  });
  return static_cast<std::size_t>(serving) >= instances;
}

}  // namespace

void UnwantedTasks::note(const ClusterDelta& delta) {
  for (const auto& [before, after] : delta.tasks) {
    if (after != nullptr && after->agent_unreachable) {
      if (!is_pod_task(after->id)) unreachable_.insert(key_of(*after));
    } else if (before != nullptr && before->agent_unreachable) {
      unreachable_.erase(key_of(*before));
    }
  }
}

std::vector<TaskKey> UnwantedTasks::find(const Table& view, const Checks& checks) const {
  std::vector<TaskKey> unwanted;
  std::map<const MarathonAppStatus*, bool> is_complete;
  for (const TaskKey& key : unreachable_) {
    const auto found = checks.marathons().find(key.framework);
    if (found == checks.marathons().end() || !found->second.is_connected()) continue;
    const Checks::Marathon& marathon = found->second;
    if (!marathon.has_app_list) continue;
    const std::string_view prefix = task_prefix(key.task);
    const MarathonAppStatus* const app = marathon.find_app_status(prefix);
    if (marathon.deleted_apps.contains(prefix)) {
      unwanted.push_back(key);
    } else if (app != nullptr && app->instances) {
      const auto [entry, is_new] = is_complete.try_emplace(app);
      if (is_new) {
        entry->second = has_serving_instances(view, key.framework, prefix, *app->instances);
      }
      if (entry->second) unwanted.push_back(key);
    }
  }
  return unwanted;
}

}  // namespace muster::cluster
