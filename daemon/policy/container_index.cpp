#include "daemon/policy/container_index.hpp"

#include <algorithm>

#include "base/policy_labels.hpp"
#include "network/core/previous_ranges.hpp"

namespace muster::daemon {

void ContainerIndex::add(const Task& task, const IpAddress& address) {
  const network::NodeNetwork* const network = network::network_of(node_, address);
  if (network == nullptr) return;
  const auto label = task.edge_labels->find(group_key(network::configured_name(network->name)));
  const bool has_label = label != task.edge_labels->end() && network::is_group_name(label->second);
  const std::string group = has_label ? label->second : std::string{};
  if (has_label && group_sizes_.size() >= network::kMaxGroups && !has_group(group)) {
    ignored_.insert(key_of(task));
    return;
  }
  if (has_label) ++group_sizes_[group];
  containers_.emplace(address, Container{task.id.str(), task.name, group, task.host_down});
}

void ContainerIndex::remove(const Task& task, const IpAddress& address) {
  const auto [first, last] = containers_.equal_range(address);
  const auto found = std::find_if(
      first, last, [&task](const auto& entry) { return entry.second.task == task.id.str(); });
  if (found == last) return;
  const std::string& group = found->second.group;
  if (!group.empty() && --group_sizes_[group] == 0) group_sizes_.erase(group);
  containers_.erase(found);
}

void ContainerIndex::apply(const Change<Task>& change, TimePoint now,
                           network::MembershipChanges& changes) {
  const TaskKey key = key_of(change.after ? *change.after : *change.before);
  const bool runs = change.after && !is_terminal(change.after->state);
  ignored_.erase(key);
  std::map<IpAddress, std::optional<std::string>> before;
  const auto group_at = [this](const IpAddress& address) {
    const Container* const container = find(address);
    return container == nullptr ? std::nullopt : std::optional{container->group};
  };
  for (const auto& task : {change.before, change.after}) {
    if (task == nullptr) continue;
    for (const IpAddress& address : task->addresses) before.emplace(address, group_at(address));
  }
  if (change.before) {
    for (const IpAddress& address : change.before->addresses) remove(*change.before, address);
  }
  if (runs) {
    for (const IpAddress& address : change.after->addresses) add(*change.after, address);
  }
  for (const auto& [address, old_group] : before) {
    const auto group = group_at(address);
    if (group != old_group && !network::is_plugin_address(node_, address)) changes[address] = group;
  }
  const auto is_own = [this](const IpAddress& address) { return own_addresses_.contains(address); };
  if (runs && change.after->state == TaskState::running &&
      has_group_label(*change.after->edge_labels) &&
      std::ranges::any_of(change.after->agent_addresses, is_own)) {
    labeled_.try_emplace(key, LabeledTask{nullptr, now}).first->second.task = change.after;
  } else {
    labeled_.erase(key);
  }
}

const ContainerIndex::Container* ContainerIndex::find(const IpAddress& address) const {
  const Container* best = nullptr;
  bool ambiguous = false;
  const auto [first, last] = containers_.equal_range(address);
  for (auto entry = first; entry != last; ++entry) {
    const Container& container = entry->second;
    // After a reboot, the tasks from before it are marked `host_down` until Mesos removes them.
    if (best == nullptr || (best->host_down && !container.host_down)) {
      best = &container;
      ambiguous = false;
    } else if (best->host_down == container.host_down && best->group != container.group) {
      ambiguous = true;
    }
  }
  return ambiguous ? nullptr : best;
}

network::Memberships ContainerIndex::remote_members() const {
  network::Memberships members;
  for (const auto& entry : containers_) {
    if (network::is_plugin_address(node_, entry.first)) continue;
    if (const Container* container = find(entry.first)) members[entry.first] = container->group;
  }
  return members;
}

}  // namespace muster::daemon
