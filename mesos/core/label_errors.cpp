#include "mesos/core/label_errors.hpp"

#include <algorithm>
#include <array>

namespace muster::mesos {

void LabelErrors::add(const Problems& problems) {
  constexpr std::array<std::string_view, 7> kLabelKinds{
      "vip_label", "vip_policy", "vip_name", "vip_limit", "label_name", "port", kTraefikLabelKind};
  for (const Problem& problem : problems.kept()) {
    if (std::ranges::count(kLabelKinds, problem.kind) == 0) continue;
    const std::size_t closing_quote = problem.where.find('"', problem.where.find('"') + 1);
    const auto [entry, is_new] = errors_.try_emplace(problem.where.substr(0, closing_quote + 1));
    Error error{problem.kind, problem.what};
    if (entry->second.size() < kMaxPerTask && std::ranges::count(entry->second, error) == 0) {
      entry->second.push_back(std::move(error));
    }
    if (!is_new) continue;
    order_.push_back(entry->first);
    if (order_.size() > kMaxTasks) {
      errors_.erase(order_.front());
      order_.pop_front();
    }
  }
}

std::vector<LabelErrors::Error> LabelErrors::find(const TaskId& task) const {
  if (errors_.empty()) return {};
  // A truncated ID is followed by an ellipsis, so it cannot match another task's entry.
  const auto found = errors_.find("task " + in_quotes(task.str()));
  return found == errors_.end() ? std::vector<Error>{} : found->second;
}

}  // namespace muster::mesos
