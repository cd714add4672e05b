#include "daemon/policy/label_counter.hpp"

#include "base/policy_labels.hpp"
#include "daemon/policy/task_policy.hpp"

namespace muster::daemon {

void PolicyLabelCounter::apply(const Change<Task>& change) {
  if (change.before) count(*change.before, -1);
  if (change.after) count(*change.after, 1);
}

void PolicyLabelCounter::count(const Task& task, std::int64_t step) {
  if (is_terminal(task.state) || !has_group_label(*task.edge_labels)) return;
  labeled_tasks_ += step;
  for (const std::string_view name : task_label_networks(task)) {
    const auto entry = tasks_by_network_.try_emplace(std::string{name}).first;
    entry->second += step;
    if (entry->second == 0) tasks_by_network_.erase(entry);
  }
}

PolicyLabelUse PolicyLabelCounter::use(bool is_complete) const {
  PolicyLabelUse use{.has_labels = labeled_tasks_ > 0, .is_complete = is_complete};
  for (const auto& entry : tasks_by_network_) use.task_label_networks.insert(entry.first);
  return use;
}

}  // namespace muster::daemon
