#include "daemon/policy/task_policy.hpp"

#include <algorithm>

#include "base/container_network.hpp"
#include "base/policy_labels.hpp"
#include "base/problems.hpp"
#include "base/task_identity.hpp"
#include "base/task_label_networks.hpp"
#include "network/core/addresses.hpp"
#include "network/core/new_containers.hpp"
#include "network/core/previous_ranges.hpp"

namespace muster::daemon {
namespace {

/// Returns the address to which the task's host ports lead, or null.
const IpAddress* first_overlay_address(const network::NodeFile& node, const Task& task,
                                       Family family) {
  const auto found = std::ranges::find_if(task.addresses, [&](const IpAddress& address) {
    return address.family() == family && network::is_overlay_address(node, address);
  });
  return found == task.addresses.end() ? nullptr : &*found;
}

}  // namespace

std::vector<network::RemoteHostPort> host_ports_of(const Task& task) {
  std::vector<network::RemoteHostPort> ports;
  for (const TaskPort& port : task.ports) {
    if (!port.container_port) continue;
    const bool has_udp = port.protocol.contains("udp");
    const bool has_tcp = !has_udp || port.protocol.contains("tcp");
    for (const Endpoint& endpoint : port.endpoints) {
      if (std::ranges::count(task.agent_addresses, endpoint.address) == 0) continue;
      if (has_tcp) ports.push_back({Protocol::tcp, endpoint, *port.container_port});
      if (has_udp) ports.push_back({Protocol::udp, endpoint, *port.container_port});
    }
  }
  return ports;
}

network::TaskLabels task_labels_of(const Task& task, std::string_view scope) {
  const auto allow = task.edge_labels->find(allow_key(scope));
  if (allow == task.edge_labels->end()) return {};
  return {std::string{group_of(task, scope)}, allow->second};
}

std::string_view label_scope(const Task& task, const network::NodeNetwork& network) {
  const std::string_view name = network::configured_name(network.name);
  return task.edge_labels->contains(group_key(name)) ? name : std::string_view{};
}

bool is_docker_address(const network::NodeNetwork& network, const IpAddress& address) {
  constexpr std::uint32_t kUpperHalf = 1U << (31U - kNodeSubnetLength);
  return network.docker && (network::v4_to_number(network::embedded_v4(address)) & kUpperHalf) != 0;
}

bool is_docker_task(const Task& task, const network::NodeNetwork& network) {
  return std::ranges::any_of(task.addresses, [&network](const IpAddress& address) {
    return network.cluster.contains(address) && is_docker_address(network, address);
  });
}

std::vector<std::string_view> task_label_networks(const Task& task) {
  const Labels& labels = *task.edge_labels;
  if (const auto names = labels.find(kTaskLabelNetworksKey); names != labels.end()) {
    return split(names->second, " ");
  }
  if (!labels.contains(group_key(""))) return {};
  const bool is_launching = task.state == TaskState::staging || task.state == TaskState::starting;
  const bool has_own_address = std::ranges::any_of(task.addresses, [&task](const IpAddress& one) {
    return !std::ranges::contains(task.agent_addresses, one);
  });
  if (!is_launching && !has_own_address) return {};
  return {network::kAnyNetwork};
}

std::string describe_labeled_app(const Task& task) {
  const std::string_view label = sole_unknown_label(*task.edge_labels);
  return app_id_of(task) + (label.empty() ? "" : " (unknown label " + in_quotes(label) + ')');
}

bool combine_tasks(Task& task, const Task& other, const network::NodeNetwork& network,
                   bool is_pod) {
  task.ports.insert(task.ports.end(), other.ports.begin(), other.ports.end());
  const std::string_view scope = std::max(label_scope(task, network), label_scope(other, network));
  const network::TaskLabels first = task_labels_of(task, scope);
  const network::TaskLabels second = task_labels_of(other, scope);
  if (first == second) return group_of(task, scope) == group_of(other, scope);
  if (!is_pod) return false;
  if (first == network::TaskLabels{}) task.edge_labels = other.edge_labels;
  if (first == network::TaskLabels{} || second == network::TaskLabels{}) return true;
  const auto joined = network::parse_policy(first.group, first.allow + ' ' + second.allow);
  if (!joined || first.group != second.group) return false;
  task.edge_labels =
      Shared{Labels{{group_key(scope), first.group}, {allow_key(scope), allow_label(*joined)}}};
  return true;
}

std::optional<network::Policy> policy_at(const network::NodeFile& node, const Task& task,
                                         const IpAddress& address) {
  const network::NodeNetwork* const network = network::network_of(node, address);
  if (network == nullptr) return std::nullopt;
  const std::string_view scope = label_scope(task, *network);
  const std::string_view group = group_of(task, scope);
  const auto allow = task.edge_labels->find(allow_key(scope));
  const bool has_allow = allow != task.edge_labels->end();
  if (group.empty() && (!has_allow || allow->second.empty())) {
    return node.policy_default_deny ? std::optional{network::Policy{}} : std::nullopt;
  }
  if (!has_allow) return std::nullopt;
  const bool is_from_plugin = !scope.empty() && !is_docker_task(task, *network);
  // The plugin's label can be longer than the record's copy, whose complete entries still hold.
  std::string_view entries = allow->second;
  if (is_from_plugin && entries.ends_with("…")) {
    entries = entries.substr(0, entries.find_last_of(", \t\r\n") + 1);  // npos + 1 is 0
  }
  if (auto policy = network::parse_policy(group, entries)) return *std::move(policy);
  // Invalid labels close the container, unless the plugin has failed its launch.
  return is_from_plugin ? std::nullopt : std::optional{network::Policy{}};
}

std::optional<network::RemoteContainer> remote_container(const network::NodeFile& node,
                                                         const Task& task,
                                                         const IpAddress& address) {
  const bool has_labels = has_group_label(*task.edge_labels);
  const bool is_protected = has_labels || node.policy_default_deny;
  const bool needs_host_ports = has_labels || !node.policy_egress_deny.empty();
  if (!is_protected && !needs_host_ports) return std::nullopt;
  network::RemoteContainer container{policy_at(node, task, address)};
  if (auto& policy = container.outside_policy) {
    policy->group.clear();
    std::erase_if(policy->allow, [](const network::AllowEntry& entry) { return entry.is_group(); });
  }
  // After a reboot, another task may have the host ports of one that is marked `host_down`.
  const IpAddress* const first = first_overlay_address(node, task, address.family());
  if (needs_host_ports && !task.host_down && first != nullptr && *first == address) {
    container.host_ports = host_ports_of(task);
  }
  if (!is_protected && container.host_ports.empty()) return std::nullopt;
  container.bypasses_host_ports = has_labels;
  return container;
}

bool denies_ingress(const network::NodeFile& node, const std::vector<IpAddress>& edge_addresses,
                    const Task& task, const TaskPort& port) {
  const IpAddress* const address = first_overlay_address(node, task, Family::v4);
  const auto policy = address == nullptr ? std::nullopt : policy_at(node, task, *address);
  if (!policy || policy->audit) return false;
  const network::Caller edge{.address = edge_addresses.front(),
                             .is_node = true,
                             .is_edge = true,
                             .node_addresses = edge_addresses};
  return !allowed_by(*policy, node.policy_always, edge, Protocol::tcp,
                     port.container_port.value_or(port.number));
}

}  // namespace muster::daemon
