#include "daemon/policy/container_index.hpp"

#include <algorithm>
#include <utility>

#include "base/policy_labels.hpp"
#include "base/task_identity.hpp"
#include "daemon/policy/task_policy.hpp"

namespace muster::daemon {

bool ContainerIndex::is_local(const Task& task) const {
  return std::ranges::any_of(task.agent_addresses, [this](const IpAddress& address) {
    return own_addresses_.contains(address);
  });
}

void ContainerIndex::add(const Task& task, const IpAddress& address) {
  const network::NodeNetwork* const network = network::network_of(node_, address);
  if (network == nullptr) return;
  const std::string_view scope = label_scope(task, *network);
  const std::string_view label = group_of(task, scope);
  const bool has_label = network::is_group_name(label);
  const std::string group{has_label ? label : std::string_view{}};
  if (has_label && group_sizes_.size() >= network::kMaxGroups && !has_group(group)) {
    ignored_.insert(key_of(task));
    return;
  }
  if (has_label) ++group_sizes_[group];
  Container container{task.id.str(), app_name_of(task), app_id_of(task), group, task.host_down};
  container.is_local = is_local(task) || network::is_plugin_address(node_, address);
  if (container.is_local) {
    if (scope.empty()) container.task_labels = task_labels_of(task);
    for (const IpAddress& other : task.addresses) {
      if (other.is_v6() && network::network_of(node_, other) == network)
        container.task_labels.address6 = other;
    }
    for (const TaskPort& port : task.ports) {
      container.declared_ports.push_back(port.container_port.value_or(port.number));
      if (!port.container_port) continue;
      for (const Endpoint& endpoint : port.endpoints) {
        if (std::ranges::count(task.agent_addresses, endpoint.address) == 0) continue;
        container.published_ports.emplace(endpoint.port, *port.container_port);
      }
    }
    local_addresses_.insert(address);
    has_local_changes_ = true;
  } else if (auto remote = remote_container(node_, task, address)) {
    container.remote = std::make_shared<const network::RemoteContainer>(*std::move(remote));
  }
  containers_.emplace(address, std::move(container));
}

void ContainerIndex::remove(const Task& task, const IpAddress& address) {
  const auto [first, last] = containers_.equal_range(address);
  const auto found = std::find_if(
      first, last, [&task](const auto& entry) { return entry.second.task == task.id.str(); });
  if (found == last) return;
  const std::string& group = found->second.group;
  if (!group.empty() && --group_sizes_[group] == 0) group_sizes_.erase(group);
  if (found->second.is_local) {
    local_addresses_.erase(local_addresses_.find(address));
    has_local_changes_ = true;
  }
  containers_.erase(found);
}

void ContainerIndex::apply(const Change<Task>& change, TimePoint now,
                           network::MembershipChanges& changes) {
  const TaskKey key = key_of(change.after ? *change.after : *change.before);
  const bool runs = change.after && !is_terminal(change.after->state);
  ignored_.erase(key);
  std::map<IpAddress, std::optional<std::string>> before;
  network::RemoteChanges remote_before;
  const auto group_at = [this](const IpAddress& address) {
    const Container* const container = find(address);
    return container == nullptr ? std::nullopt : std::optional{container->group};
  };
  for (const auto& task : {change.before, change.after}) {
    if (task == nullptr) continue;
    for (const IpAddress& address : task->addresses) {
      before.emplace(address, group_at(address));
      remote_before.emplace(address, remote_at(address));
    }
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
    auto remote = remote_at(address);
    if (remote != remote_before[address]) remote_changes_[address] = std::move(remote);
  }
  if (runs && change.after->state == TaskState::running &&
      has_group_label(*change.after->edge_labels) && is_local(*change.after)) {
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

std::optional<network::TaskLabelsByAddress> ContainerIndex::consume_task_labels() {
  if (!std::exchange(has_local_changes_, false)) return std::nullopt;
  network::TaskLabelsByAddress labels;
  for (const IpAddress& address : local_addresses_) {
    const Container* const container = find(address);
    // After a reboot, another container may have the address of such a task.
    if (container != nullptr && !container->host_down) labels[address] = container->task_labels;
  }
  return labels;
}

std::optional<network::RemoteContainer> ContainerIndex::remote_at(const IpAddress& address) const {
  const Container* const container = find(address);
  if (container == nullptr || container->remote == nullptr) return std::nullopt;
  return *container->remote;
}

network::RemoteContainers ContainerIndex::protected_remote_containers() const {
  network::RemoteContainers all;
  for (const auto& entry : containers_) {
    if (auto remote = remote_at(entry.first)) all.emplace(entry.first, *std::move(remote));
  }
  return all;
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
