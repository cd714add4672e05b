#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/task.hpp"
#include "network/io/policy/policy_remote.hpp"

/// Derives network policy from task records.
namespace muster::daemon {

/// Returns the labels of the task itself, or of a label_scope(). Both are empty if it has none.
network::TaskLabels task_labels_of(const Task& task, std::string_view scope = "");

/// Returns the name under which the task has the labels for one of its networks: the network's
/// name, or an empty string for the labels of the task itself.
std::string_view label_scope(const Task& task, const network::NodeNetwork& network);

/// Returns true if the IPv4 address is in Docker's half of any node's subnet.
bool is_docker_address(const network::NodeNetwork& network, const IpAddress& address);
/// Returns true if Docker has attached the task to the network. It never calls muster-cni.
bool is_docker_task(const Task& task, const network::NodeNetwork& network);

/// Returns the networks in which the task has labels that only the daemon applies. If the record
/// does not list them, the result is network::kAnyNetwork, unless the task uses the host's network.
std::vector<std::string_view> task_label_networks(const Task& task);

/// Returns the ID of the task's app for a message. It names an unknown label that counts as the
/// task's only policy label.
std::string describe_labeled_app(const Task& task);

/// Adds the ports and labels of another task at the same address in `network`. Returns false if the
/// labels conflict. Only the tasks of one pod may differ: network labels precede task labels, which
/// precede none, and the MUSTER_ALLOW lists of one group are joined.
bool combine_tasks(Task& task, const Task& other, const network::NodeNetwork& network, bool is_pod);

/// Returns the task's port mappings at its agent's addresses.
std::vector<network::RemoteHostPort> host_ports_of(const Task& task);

/// Returns the policy of the task's container at an address. Returns nothing if the container is
/// unprotected, or a saved record lacks MUSTER_ALLOW.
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
