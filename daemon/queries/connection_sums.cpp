#include "daemon/queries/connection_sums.hpp"

#include <algorithm>
#include <sstream>

namespace muster::daemon {

/// The backend's node also sees connections from outside the cluster. If incoming connections
/// bypass its conntrack, only the other nodes see them.
std::size_t ConnectionSums::Sum::total() const {
  return local + std::max(remote, incoming);
}

ConnectionSums::ConnectionSums(const BackendOwners& owners) {
  for (const auto& [destination, owner] : owners)
    sums_[destination].agent_addresses = owner.agent_addresses;
}

void ConnectionSums::add(const std::string& address, const std::string& text) {
  const auto is_node = [&address](const IpAddress& one) { return one.to_string() == address; };
  std::istringstream lines{text};
  std::string destination;
  std::size_t outgoing = 0;
  std::size_t incoming = 0;
  while (lines >> destination >> outgoing >> incoming) {
    const auto endpoint = Endpoint::parse(destination);
    const auto found = endpoint ? sums_.find(*endpoint) : sums_.end();
    if (found == sums_.end()) continue;
    Sum& sum = found->second;
    sum.incoming += incoming;
    const bool runs_task = std::ranges::any_of(sum.agent_addresses, is_node);
    const bool on_host =
        std::ranges::find(sum.agent_addresses, endpoint->address) != sum.agent_addresses.end();
    const bool own = is_node(endpoint->address) || incoming > 0 || (runs_task && on_host);
    if (!own && runs_task) {
      // The node of a container with its own address cannot distinguish local from remote clients.
      sum.incoming += outgoing;
      sum.container_node = address;
      continue;
    }
    (own ? sum.local : sum.remote) += outgoing;
    from_[address] += outgoing;
  }
}

std::size_t ConnectionSums::to(const Endpoint& destination) const {
  const auto found = sums_.find(destination);
  return found == sums_.end() ? 0 : found->second.total();
}

std::size_t ConnectionSums::from(const std::string& address) const {
  const auto known = from_.find(address);
  std::size_t open = known == from_.end() ? 0 : known->second;
  for (const auto& [destination, sum] : sums_) {
    if (sum.container_node == address) open += sum.total() - sum.remote;
  }
  return open;
}

}  // namespace muster::daemon
