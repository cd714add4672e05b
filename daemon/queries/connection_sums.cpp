#include "daemon/queries/connection_sums.hpp"

#include <algorithm>
#include <sstream>

namespace muster::daemon {

/// Its node sees what comes from others, too, and from outside the cluster; where that goes past
/// conntrack, only the others do.
std::size_t ConnectionSums::Sum::all() const {
  return on_its_node + std::max(of_others, come_in);
}

ConnectionSums::ConnectionSums(const Owners& owners) {
  for (const auto& [at, owner] : owners) sums_[at].agent = owner.agent;
}

void ConnectionSums::add(const std::string& address, const std::string& text) {
  const auto is_node = [&address](const IpAddress& one) { return one.to_string() == address; };
  std::istringstream lines{text};
  std::string at;
  std::size_t from_here = 0;
  std::size_t from_elsewhere = 0;
  while (lines >> at >> from_here >> from_elsewhere) {
    const auto endpoint = Endpoint::parse(at);
    const auto found = endpoint ? sums_.find(*endpoint) : sums_.end();
    if (found == sums_.end()) continue;
    Sum& sum = found->second;
    sum.come_in += from_elsewhere;
    const bool at_home = std::ranges::any_of(sum.agent, is_node);
    const bool on_host = std::ranges::find(sum.agent, endpoint->address) != sum.agent.end();
    const bool own = is_node(endpoint->address) || from_elsewhere > 0 || (at_home && on_host);
    if (!own && at_home) {
      // A container with an address of its own: to its node all connections look alike.
      sum.come_in += from_here;
      sum.container_on = address;
      continue;
    }
    (own ? sum.on_its_node : sum.of_others) += from_here;
    from_[address] += from_here;
  }
}

std::size_t ConnectionSums::to(const Endpoint& at) const {
  const auto found = sums_.find(at);
  return found == sums_.end() ? 0 : found->second.all();
}

std::size_t ConnectionSums::from(const std::string& address) const {
  const auto known = from_.find(address);
  std::size_t open = known == from_.end() ? 0 : known->second;
  for (const auto& [at, sum] : sums_) {
    if (sum.container_on == address) open += sum.all() - sum.of_others;
  }
  return open;
}

}  // namespace muster::daemon
