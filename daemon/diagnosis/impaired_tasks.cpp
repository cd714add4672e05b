#include "daemon/diagnosis/impaired_tasks.hpp"

#include "base/task_identity.hpp"

namespace muster::daemon {

void ImpairedTasks::apply(const ClusterDelta& delta, const LabelCheck& check_labels) {
  for (const Change<Task>& change : delta.tasks) {
    if (change.before != nullptr && !tasks_.empty()) {
      const auto known = tasks_.extract(key_of(*change.before));
      if (known && --known.mapped()->second == 0) counts_.erase(known.mapped());
    }
    if (change.after == nullptr || is_replaced(*change.after)) continue;
    Reason reason = task_reason(*change.after);
    if (reason == Reason::ok) reason = check_labels(*change.after);
    if (reason == Reason::ok) continue;
    const auto count = counts_.try_emplace({reason, app_id_of(*change.after)}).first;
    if (tasks_.emplace(key_of(*change.after), count).second) {
      ++count->second;
    } else if (count->second == 0) {
      counts_.erase(count);
    }
  }
}

std::vector<api::Impairment> ImpairedTasks::list(std::size_t limit) const {
  std::vector<api::Impairment> entries;
  for (auto entry = counts_.begin(); entry != counts_.end() && entries.size() < limit; ++entry) {
    const auto& [reason, app] = entry->first;
    entries.push_back({app, "", std::string{to_string(reason)}, entry->second});
  }
  return entries;
}

}  // namespace muster::daemon
