#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/time.hpp"
#include "network/core/new_containers.hpp"
#include "network/io/policy/policy_table.hpp"

namespace muster::daemon {

/// The app and the group of every overlay address in the cluster, according to the task records.
class ContainerIndex {
 public:
  /// Combines all tasks at an address.
  struct Container {
    std::string app;
    std::string app_id;
    std::string group;  // empty if it has none
    bool host_down = false;
    bool has_conflict = false;              // its tasks' labels conflict, so it is closed
    network::TaskLabels task_labels = {};   // only on this node
    std::vector<Port> declared_ports = {};  // only on this node
    std::shared_ptr<const network::RemoteContainer> remote = {};  // see remote_container()
  };
  /// A running task of this node that has a policy label.
  struct LabeledTask {
    std::shared_ptr<const Task> task;
    TimePoint since;
  };

  ContainerIndex(network::NodeFile node, std::set<IpAddress> own_addresses)
      : node_{std::move(node)}, own_addresses_{std::move(own_addresses)} {}

  /// Adds the resulting changes of other nodes' addresses to `changes`.
  void apply(const Change<Task>& change, TimePoint now, network::MembershipChanges& changes);

  /// Returns null if no task has the address.
  const Container* find(const IpAddress& address) const;
  /// Returns the running tasks at the address whose hosts are up. apply() invalidates them.
  std::vector<const Task*> running_tasks(const IpAddress& address) const;
  network::Memberships remote_members() const;
  network::RemoteContainers protected_remote_containers() const;
  /// Returns the changes of protected_remote_containers() since the last call.
  network::RemoteChanges consume_remote_changes() { return std::exchange(remote_changes_, {}); }
  /// Returns the labels of this node's tasks if they may have changed since the last call.
  std::optional<network::TaskLabelsByAddress> consume_task_labels();
  /// Changes only when consume_task_labels() has a result.
  network::WaitingTasks waiting_tasks() const;
  /// Returns the IDs of the apps of waiting_tasks().
  std::set<std::string> waiting_apps() const;
  bool has_group(const std::string& group) const { return group_sizes_.contains(group); }
  /// Returns true if some containers are ignored because there are too many groups.
  bool exceeds_group_limit() const noexcept { return !ignored_.empty(); }
  const std::map<TaskKey, LabeledTask>& labeled_local_tasks() const noexcept { return labeled_; }

 private:
  bool is_local(const Task& task) const;
  std::optional<network::RemoteContainer> remote_at(const IpAddress& address) const;
  std::optional<std::string> membership_at(const IpAddress& address) const;
  std::string owner_of(const Task& task, const IpAddress& address) const;
  void store(const IpAddress& address, const TaskKey& key, std::shared_ptr<const Task> task);
  void add(const IpAddress& address, const network::NodeNetwork& network);
  void add_local(const Task& task, const IpAddress& address, Container& container);
  void remove(const IpAddress& address);
  void track_waiting(const TaskKey& key, const std::shared_ptr<const Task>& task);

  network::NodeFile node_;
  std::set<IpAddress> own_addresses_;
  /// An address has several tasks in a pod, and while the record of its previous task is held.
  /// They are in the order of their launches, as far as this node has seen it.
  std::multimap<IpAddress, std::shared_ptr<const Task>> tasks_;
  std::map<IpAddress, Container> containers_;
  std::map<std::string, std::size_t> group_sizes_;
  std::set<IpAddress> ignored_;  // their groups exceed the limit
  std::set<IpAddress> local_addresses_;
  network::RemoteChanges remote_changes_;
  bool has_local_changes_ = true;
  std::map<TaskKey, LabeledTask> labeled_;
  std::map<TaskKey, std::shared_ptr<const Task>> waiting_;
};

}  // namespace muster::daemon
