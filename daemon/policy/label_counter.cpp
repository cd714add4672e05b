#include "daemon/policy/label_counter.hpp"

#include <algorithm>

#include "base/policy_labels.hpp"
#include "base/task_label_networks.hpp"
#include "daemon/policy/task_policy.hpp"

namespace muster::daemon {
namespace {

template <class Key>
void add_to_count(std::map<Key, std::int64_t>& counts, const Key& key, std::int64_t step) {
  if ((counts[key] += step) == 0) counts.erase(key);
}

}  // namespace

void PolicyLabelCounter::apply(const Change<Task>& change) {
  if (change.before) count(*change.before, -1);
  if (change.after) count(*change.after, 1);
}

void PolicyLabelCounter::count(const Task& task, std::int64_t step) {
  if (is_terminal(task.state) || !has_group_label(*task.edge_labels)) return;
  const bool is_suspect = !sole_unknown_label(*task.edge_labels).empty();
  for (const std::string_view name : task_label_networks(task)) {
    add_to_count(tasks_by_network_, std::string{name}, step);
    if (is_suspect) add_to_count(suspects_by_network_, std::string{name}, step);
  }
  if (is_suspect) {
    for (const IpAddress& address : task.addresses)
      add_to_count(suspects_by_address_, address, step);
  } else {
    labeled_tasks_ += step;
  }
}

PolicyLabelUse PolicyLabelCounter::use(const network::NodeFile& node, bool is_complete) const {
  const auto has_suspect = [this](const network::NodeNetwork& network) {
    const auto first = suspects_by_address_.lower_bound(network.cluster.address);
    return suspects_by_network_.contains(network.name) ||
           (first != suspects_by_address_.end() && network.cluster.contains(first->first));
  };
  PolicyLabelUse use{
      .has_labels = labeled_tasks_ > 0 || std::ranges::any_of(node.networks, has_suspect),
      .is_complete = is_complete};
  for (const auto& entry : tasks_by_network_) use.task_label_networks.insert(entry.first);
  return use;
}

}  // namespace muster::daemon
