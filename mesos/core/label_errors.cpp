#include "mesos/core/label_errors.hpp"

namespace muster::mesos {

void LabelErrors::add(const Problems& problems) {
  for (const Problem& problem : problems.kept()) {
    if (problem.kind != "vip_label") continue;
    const std::size_t closing_quote = problem.where.find('"', problem.where.find('"') + 1);
    std::string task = problem.where.substr(0, closing_quote + 1);
    if (!errors_.try_emplace(task, problem.what).second) continue;
    order_.push_back(std::move(task));
    if (order_.size() > kMaxTasks) {
      errors_.erase(order_.front());
      order_.pop_front();
    }
  }
}

std::string LabelErrors::find(const TaskId& task) const {
  if (errors_.empty()) return {};
  // A truncated ID is followed by an ellipsis, so it cannot match another task's entry.
  const auto found = errors_.find("task " + in_quotes(task.str()));
  return found == errors_.end() ? std::string{} : found->second;
}

}  // namespace muster::mesos
