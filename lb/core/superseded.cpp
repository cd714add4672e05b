#include "lb/core/superseded.hpp"

#include <algorithm>

#include "base/policy_labels.hpp"

namespace muster::lb {

std::set<Endpoint> tcp_endpoints(const Task& task, std::span<const IpAddress> node) {
  const auto is_own = [node](const IpAddress& address) {
    return std::ranges::find(node, address) != node.end();
  };
  const bool local = std::ranges::any_of(task.agent_addresses, is_own);
  std::set<Endpoint> endpoints;
  for (const TaskPort& port : task.ports) {
    if (port.protocol == "udp") continue;
    // On any other node, a loopback or bridge address belongs to an unrelated process.
    for (const Endpoint& endpoint : port.endpoints) {
      if (local || !endpoint.address.is_loopback()) endpoints.insert(endpoint);
    }
    // Network policy makes all nodes use the address of a container that has a group.
    if (!port.container_port || !(local || has_group_label(*task.edge_labels))) continue;
    for (const IpAddress& address : task.addresses) {
      if (!is_own(address)) endpoints.insert({address, *port.container_port});
    }
  }
  return endpoints;
}

void SupersededEndpoints::add(const Task& task) {
  std::set<Endpoint> endpoints = tcp_endpoints(task, node_);
  if (task.exclusion != Exclusion::superseded) return in_use_.merge(endpoints);
  for (const Endpoint& endpoint : endpoints) superseded_.emplace(endpoint, task.id);
}

std::set<Endpoint> SupersededEndpoints::endpoints() const {
  std::set<Endpoint> unshared;
  for (const auto& [endpoint, task] : superseded_) {
    if (!in_use_.contains(endpoint)) unshared.insert(endpoint);
  }
  return unshared;
}

}  // namespace muster::lb
