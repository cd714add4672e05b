#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "base/task.hpp"
#include "network/io/policy/policy_remote.hpp"

/// Derives network policy from task records.
namespace muster::daemon {

/// Returns the labels of the task itself. Both are empty if it has none.
network::TaskLabels task_labels_of(const Task& task);

/// Returns the name under which the task has the labels for one of its networks: the network's
/// name, or an empty string for the labels of the task itself.
std::string_view label_scope(const Task& task, const network::NodeNetwork& network);

/// Returns the policy of the task's container at an address. Returns nothing if the container is
/// unprotected, or an older publisher's record lacks MUSTER_ALLOW.
std::optional<network::Policy> policy_at(const network::NodeFile& node, const Task& task,
                                         const IpAddress& address);

/// Describes the task's container at an overlay address. Returns nothing if it is unprotected,
/// unless egress blocks need its host ports.
std::optional<network::RemoteContainer> remote_container(const network::NodeFile& node,
                                                         const Task& task,
                                                         const IpAddress& address);

/// Returns true if the task's policy denies TCP connections to the port from an edge node with
/// these addresses, which must not be empty.
bool denies_ingress(const network::NodeFile& node, const std::vector<IpAddress>& edge_addresses,
                    const Task& task, const TaskPort& port);

}  // namespace muster::daemon
