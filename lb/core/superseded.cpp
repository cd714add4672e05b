#include "lb/core/superseded.hpp"

#include <algorithm>
#include <iterator>

#include "base/policy_labels.hpp"

namespace muster::lb {

void SupersededEndpoints::add(const Task& task) {
  const auto is_own = [this](const IpAddress& address) {
    return std::ranges::find(node_, address) != node_.end();
  };
  const bool local = std::ranges::any_of(task.agent_addresses, is_own);
  std::set<Endpoint>& endpoints = task.exclusion == Exclusion::superseded ? superseded_ : in_use_;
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
}

std::set<Endpoint> SupersededEndpoints::endpoints() const {
  std::set<Endpoint> unshared;
  std::ranges::set_difference(superseded_, in_use_, std::inserter(unshared, unshared.end()));
  return unshared;
}

}  // namespace muster::lb
