#include "daemon/marathon/restart_times.hpp"

#include <utility>

#include "base/app_name.hpp"

namespace muster::daemon {

void RestartTimes::note(const ClusterDelta& delta, std::int64_t now) {
  const bool was_complete = std::exchange(complete_, delta.complete);
  for (const auto& [before, after] : delta.tasks) {
    if (before != nullptr && after != nullptr) continue;
    const Task& task = after != nullptr ? *after : *before;
    if (!is_restarted_task(task.id)) continue;
    const auto [entry, is_new] = tasks_.try_emplace(key_of(task));
    if (is_new && was_complete && after != nullptr) entry->second.time = now;
    entry->second.present = after != nullptr;
    if (after == nullptr) removed_.push_back(entry->first);
  }
  for (; removed_.size() > kMaxRemoved; removed_.pop_front()) {
    const auto oldest = tasks_.find(removed_.front());
    if (oldest != tasks_.end() && !oldest->second.present) tasks_.erase(oldest);
  }
}

std::optional<std::int64_t> RestartTimes::find(const TaskKey& key) const {
  const auto found = tasks_.find(key);
  return found == tasks_.end() ? std::nullopt : found->second.time;
}

}  // namespace muster::daemon
