#include "cluster/core/task_gate.hpp"

#include "base/app_name.hpp"

namespace muster::cluster {

Duration TaskGate::timeout_for(const TaskKey& key, const Checks& checks) const {
  const auto found = checks.marathons().find(key.framework);
  if (found == checks.marathons().end()) return {};
  const Checks::Marathon& marathon = found->second;
  if (!marathon.is_connected()) return {};
  if (marathon.tasks.contains(key.task) || marathon.tasks.size() >= Checks::kMaxTasks) return {};
  const std::string_view prefix = task_prefix(key.task);
  if (prefix.empty() || is_pod_task(key.task)) return {};  // Marathon never checks pods itself
  if (const MarathonAppStatus* app = marathon.find_app_status(prefix)) {
    return app->has_checks ? kTimeout : Duration{};
  }
  const bool unreadable = unreadable_apps_.contains({key.framework, std::string{prefix}});
  return unreadable ? Duration{} : kUnknownAppTimeout;
}

Checks::Changes TaskGate::hold(const ClusterDelta& delta, const Checks& checks, TimePoint now) {
  Checks::Changes changes;
  if (!std::exchange(complete_, delta.complete) || checks.marathons().empty()) return changes;
  for (const Change<Task>& change : delta.tasks) {
    if (change.before != nullptr) continue;
    TaskKey key = key_of(*change.after);
    if (timeout_for(key, checks) > Duration{} && held_.emplace(key, now).second) {
      changes.emplace_back(std::move(key), Health::pending);
    }
  }
  return changes;
}

Checks::Changes TaskGate::release(const Checks& checks, TimePoint now) {
  Checks::Changes changes;
  std::erase_if(held_, [&](const auto& entry) {
    const auto& [key, since] = entry;
    const Duration timeout = timeout_for(key, checks);
    if (now - since < timeout) return false;
    if (timeout == kUnknownAppTimeout) {
      if (unreadable_apps_.size() >= Checks::kMaxApps) unreadable_apps_.clear();
      unreadable_apps_.emplace(key.framework, task_prefix(key.task));
    }
    const CheckedTask* const result = checks.find(key);
    changes.emplace_back(key, result == nullptr ? Health::unchecked : result->health);
    return true;
  });
  return changes;
}

}  // namespace muster::cluster
