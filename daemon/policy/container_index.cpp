#include "daemon/policy/container_index.hpp"

#include <algorithm>
#include <span>
#include <utility>

#include "base/app_name.hpp"
#include "base/marathon_id.hpp"
#include "base/policy_labels.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "daemon/policy/task_policy.hpp"

namespace muster::daemon {
namespace {

bool may_yield_address(const Task& task) {
  return task.state == TaskState::killing && !is_pod_task(task.id);
}

/// Removes the tasks that are being killed and whose address Docker has given to a later task.
/// Their containers have exited. If the latest task is being killed too, all tasks stay, because
/// their order is unknown after a restart.
void drop_exited_docker_tasks(std::vector<const Task*>& tasks) {
  const Task* latest = nullptr;
  for (const Task* task : tasks) {
    if (!task->host_down) latest = task;
  }
  if (latest == nullptr || latest->state == TaskState::killing) return;
  std::erase_if(tasks, [](const Task* task) { return may_yield_address(*task); });
}

/// Forgets the exited predecessors of a task whose kill begins, so that it keeps its own labels
/// while it stops.
void forget_predecessors(std::multimap<IpAddress, std::shared_ptr<const Task>>& tasks,
                         const IpAddress& address, const TaskKey& key) {
  auto [entry, last] = tasks.equal_range(address);
  const auto own =
      std::find_if(entry, last, [&key](const auto& one) { return key_of(*one.second) == key; });
  if (own == last || own->second->state == TaskState::killing || own->second->host_down) return;
  while (entry != own) {
    entry = may_yield_address(*entry->second) ? tasks.erase(entry) : std::next(entry);
  }
}

}  // namespace

bool ContainerIndex::is_local(const Task& task) const {
  return std::ranges::any_of(task.agent_addresses, [this](const IpAddress& address) {
    return own_addresses_.contains(address);
  });
}

/// Docker runs one task in a container. Only Marathon's task IDs show which tasks form a pod, so
/// the tasks of any other framework at one address count as a pod.
std::string ContainerIndex::owner_of(const Task& task, const IpAddress& address) const {
  if (is_local(task) && !network::is_plugin_address(node_, address)) return task.id.str();
  const auto id = parse_marathon_id(task.id);
  return id && id->has_marker ? std::string{id->instance} : task.framework_id.str();
}

void ContainerIndex::add(const IpAddress& address, const network::NodeNetwork& network) {
  std::vector<const Task*> tasks;
  const auto [first, last] = tasks_.equal_range(address);
  for (auto entry = first; entry != last; ++entry) tasks.push_back(entry->second.get());
  if (tasks.empty()) return;
  if (is_docker_address(network, address)) drop_exited_docker_tasks(tasks);
  // After a reboot, the tasks from before it are marked `host_down` until Mesos removes them.
  std::ranges::sort(tasks, {}, [](const Task* one) { return std::tie(one->host_down, one->id); });
  Task task = *tasks.front();
  // The containers of different pods often have the same name.
  Container container{is_pod_task(task.id) ? app_id_of(task) : app_name_of(task), app_id_of(task),
                      "", task.host_down};
  std::set<std::string> owners{owner_of(task, address)};
  for (const Task* other : std::span{tasks}.subspan(1)) {
    if (other->host_down != task.host_down) break;
    owners.insert(owner_of(*other, address));
    if (!combine_tasks(task, *other, network, owners.size() == 1)) container.has_conflict = true;
  }
  if (container.has_conflict) {  // invalid labels close a container
    task.edge_labels = Shared{Labels{{group_key(""), network::kClosedGroup}, {allow_key(""), ""}}};
  }
  const std::string_view scope = label_scope(task, network);
  if (const std::string group{group_of(task, scope)}; network::is_group_name(group)) {
    if (group_sizes_.size() < network::kMaxGroups || has_group(group)) {
      container.group = group;
      ++group_sizes_[group];
    } else {
      ignored_.insert(address);
    }
  }
  if (is_local(task) || network::is_plugin_address(node_, address)) {
    if (scope.empty() || is_docker_task(task, network)) {
      container.task_labels = task_labels_of(task, scope);
    }
    // Such a task without labels is either the rest of a pod or the next owner of the address. It
    // is closed if it keeps the previous labels without default deny, and loses them with it.
    const bool drops_labels = node_.policy_default_deny && !has_group_label(*task.edge_labels) &&
                              owners.contains(task.framework_id.str());
    container.task_labels.owner = drops_labels ? task.id.str() : join(owners);
    add_local(task, address, container);
  } else if (auto remote = remote_container(node_, task, address)) {
    container.remote = std::make_shared<const network::RemoteContainer>(*std::move(remote));
  }
  containers_.emplace(address, std::move(container));
}

void ContainerIndex::add_local(const Task& task, const IpAddress& address, Container& container) {
  for (const IpAddress& other : task.addresses) {
    if (other.is_v6() && network::network_of(node_, other) == network::network_of(node_, address))
      container.task_labels.address6 = other;
  }
  for (const TaskPort& port : task.ports) {
    container.declared_ports.push_back(port.container_port.value_or(port.number));
  }
  for (const auto& [protocol, host, container_port] : host_ports_of(task)) {
    if (container.task_labels.ports.size() == network::kMaxPorts) break;
    container.task_labels.ports.push_back({protocol, {}, host.port, container_port});
  }
  local_addresses_.insert(address);
  has_local_changes_ = true;
}

void ContainerIndex::remove(const IpAddress& address) {
  const auto entry = containers_.extract(address);
  if (!entry) return;
  const std::string& group = entry.mapped().group;
  if (!group.empty() && --group_sizes_[group] == 0) group_sizes_.erase(group);
  if (local_addresses_.erase(address) > 0) has_local_changes_ = true;
  ignored_.erase(address);
}

/// Removes the task if it is null.
void ContainerIndex::store(const IpAddress& address, const TaskKey& key,
                           std::shared_ptr<const Task> task) {
  const auto [first, last] = tasks_.equal_range(address);
  auto position =
      std::find_if(first, last, [&key](const auto& one) { return key_of(*one.second) == key; });
  if (position != last) {
    position = tasks_.erase(position);
  } else if (task != nullptr && task->state == TaskState::killing) {
    position = first;  // a snapshot has no order, and such a task is most likely the older one
  }
  if (task != nullptr) tasks_.emplace_hint(position, address, std::move(task));
}

void ContainerIndex::apply(const Change<Task>& change, TimePoint now,
                           network::MembershipChanges& changes) {
  const TaskKey key = key_of(change.after ? *change.after : *change.before);
  const bool runs = change.after && !is_terminal(change.after->state);
  std::set<IpAddress> addresses;
  for (const auto& task : {change.before, change.after}) {
    if (task != nullptr) addresses.insert(task->addresses.begin(), task->addresses.end());
  }
  for (const IpAddress& address : addresses) {
    const network::NodeNetwork* const network = network::network_of(node_, address);
    if (network == nullptr) continue;
    const auto old_group = membership_at(address);
    const auto old_remote = remote_at(address);
    const bool has_address = runs && std::ranges::count(change.after->addresses, address) > 0;
    if (has_address && may_yield_address(*change.after) && is_docker_address(*network, address))
      forget_predecessors(tasks_, address, key);
    store(address, key, has_address ? change.after : nullptr);
    remove(address);
    add(address, *network);
    const auto group = membership_at(address);
    if (group != old_group && !network::is_plugin_address(node_, address)) changes[address] = group;
    auto remote = remote_at(address);
    if (remote != old_remote) remote_changes_[address] = std::move(remote);
  }
  if (runs && change.after->state == TaskState::running && !change.after->host_down &&
      has_group_label(*change.after->edge_labels) && is_local(*change.after)) {
    labeled_.try_emplace(key, LabeledTask{nullptr, now}).first->second.task = change.after;
  } else {
    labeled_.erase(key);
  }
  track_waiting(key, runs ? change.after : nullptr);
}

void ContainerIndex::track_waiting(const TaskKey& key, const std::shared_ptr<const Task>& task) {
  if (task != nullptr && (task->addresses.empty() || task->host_down) &&
      has_group_label(*task->edge_labels) && is_local(*task) &&
      !task_label_networks(*task).empty()) {
    waiting_.insert_or_assign(key, task);
    has_local_changes_ = true;
  } else if (waiting_.erase(key) > 0) {
    has_local_changes_ = true;
  }
}

network::WaitingTasks ContainerIndex::waiting_tasks() const {
  network::WaitingTasks waiting;
  for (const auto& [key, task] : waiting_) {
    waiting.addresses.insert(task->addresses.begin(), task->addresses.end());
    if (!task->addresses.empty()) continue;
    for (const std::string_view name : task_label_networks(*task)) waiting.networks.emplace(name);
  }
  return waiting;
}

std::set<std::string> ContainerIndex::waiting_apps() const {
  std::set<std::string> apps;
  for (const auto& entry : waiting_) apps.insert(app_id_of(*entry.second));
  return apps;
}

const ContainerIndex::Container* ContainerIndex::find(const IpAddress& address) const {
  const auto found = containers_.find(address);
  return found == containers_.end() ? nullptr : &found->second;
}

std::vector<const Task*> ContainerIndex::running_tasks(const IpAddress& address) const {
  std::vector<const Task*> tasks;
  const auto [first, last] = tasks_.equal_range(address);
  for (auto entry = first; entry != last; ++entry) {
    const Task& task = *entry->second;
    if (task.state == TaskState::running && !task.host_down) tasks.push_back(&task);
  }
  return tasks;
}

/// Returns nothing if the group is in doubt. Other nodes then drop the container's packets instead
/// of refusing them, so its connections succeed if the doubt ends soon.
std::optional<std::string> ContainerIndex::membership_at(const IpAddress& address) const {
  const Container* const container = find(address);
  if (container == nullptr || container->has_conflict || ignored_.contains(address)) return {};
  return container->group;
}

std::optional<network::TaskLabelsByAddress> ContainerIndex::consume_task_labels() {
  if (!std::exchange(has_local_changes_, false)) return std::nullopt;
  network::TaskLabelsByAddress labels;
  for (const IpAddress& address : local_addresses_) {
    const Container& container = containers_.at(address);
    // After a reboot, another container may have the address of such a task. If only the Mesos
    // agent is unreachable, the task's container keeps the labels that it has.
    if (!container.host_down) labels[address] = container.task_labels;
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
    if (const auto group = membership_at(entry.first)) members[entry.first] = *group;
  }
  return members;
}

}  // namespace muster::daemon
