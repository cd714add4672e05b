#include "network/core/tunnel_plan.hpp"

#include <algorithm>

#include "network/core/addresses.hpp"

namespace muster::network {
namespace {

const ContainerNetwork* find_network(const TunnelInput& input, const OwnedSubnet& owned) {
  const auto found = std::ranges::find(input.networks, owned.network, &ContainerNetwork::name);
  const bool in_range = found != input.networks.end() &&
                        owned.subnet.length > found->subnet.length &&
                        found->subnet.contains(owned.subnet.address);
  return in_range ? &*found : nullptr;
}

/// Maps each IPv6 subnet to the first subnet that it derives from. A previous range can share its
/// network's `subnet6`, and then 9.0.1.0/24 and 10.0.1.0/24 have the same IPv6 subnet.
using Ipv6Owners = std::map<Prefix, const OwnedSubnet*>;
Ipv6Owners find_ipv6_owners(const TunnelInput& input) {
  Ipv6Owners owners;
  for (const OwnedSubnet& owned : input.subnets) {
    const ContainerNetwork* const network = find_network(input, owned);
    if (network == nullptr || !network->subnet6) continue;
    owners.try_emplace(subnet6_of(*network->subnet6, owned.subnet), &owned);
  }
  return owners;
}

/// Returns the subnet, and its IPv6 counterpart if it has one.
std::vector<Prefix> both_families(const ContainerNetwork& network, const OwnedSubnet& owned,
                                  const Ipv6Owners& owners) {
  std::vector<Prefix> out{owned.subnet};
  if (!network.subnet6) return out;
  const Prefix subnet6 = subnet6_of(*network.subnet6, owned.subnet);
  if (owners.at(subnet6) == &owned) out.push_back(subnet6);
  return out;
}

template <class T>
void sort_entries(std::vector<T>& list) {
  std::ranges::sort(list);
  list.erase(std::unique(list.begin(), list.end()), list.end());
}

std::uint32_t path_mtu(const TunnelInput& input, const IpAddress& node, std::uint32_t own) {
  std::uint32_t mtu = own;
  if (const auto announced = input.announced_mtus.find(node);
      announced != input.announced_mtus.end() && announced->second > 0) {
    const std::uint32_t overhead = tunnel_overhead(node.family());
    mtu = std::min(mtu, std::max(announced->second, overhead) - overhead);
  }
  const auto found = input.measured_mtus.find(node);
  return found == input.measured_mtus.end() ? mtu : std::min(mtu, found->second);
}

/// Returns the imported MAC addresses. Each applies to all subnets of its node.
std::map<IpAddress, Mac> imported_macs(const TunnelInput& input) {
  std::map<IpAddress, Mac> macs;
  for (const OwnedSubnet& owned : input.subnets) {
    if (owned.mac) macs.try_emplace(owned.node, *owned.mac);
  }
  return macs;
}

/// The next hop only selects the neighbor entry with the node's MAC address.
///
/// For IPv4, any address of the subnet works, except a local one. The subnet's gateway stays local
/// while containers run from a time when this node owned the subnet.
///
/// For IPv6, the address must be link-local. Linux 6.12 and earlier reject any other next hop that
/// has a route through another interface, such as a direct route.
IpAddress next_hop_for(const TunnelInput& input, const Prefix& subnet, const Mac& mac) {
  if (subnet.address.is_v6()) {
    IpAddress::V6 link_local{0xFE, 0x80};
    std::copy_backward(mac.begin(), mac.end(), link_local.end());
    return IpAddress{link_local};
  }
  const IpAddress gateway = node_address(subnet);
  return std::ranges::binary_search(input.local_addresses, gateway) ? subnet.address : gateway;
}

void add_unreachable_routes(const TunnelInput& input, TunnelPlan& plan) {
  for (const ContainerNetwork& network : input.networks) {
    for (const auto& range : {std::optional{network.subnet}, network.subnet6}) {
      if (range)
        plan.routes.push_back({.to = *range, .gateway = {}, .source = {}, .unreachable = true});
    }
  }
}

void sort_plan(TunnelPlan& plan) {
  sort_entries(plan.addresses);
  sort_entries(plan.neighbors);
  sort_entries(plan.fdb_entries);
  sort_entries(plan.routes);
  sort_entries(plan.members);
}

}  // namespace

TunnelPlan plan_tunnel(const TunnelInput& input) {
  const std::uint32_t overhead = tunnel_overhead(input.self.family());
  const std::map<IpAddress, Mac> imported = imported_macs(input);
  const auto mac_of = [&imported](const IpAddress& node) {
    const auto mac = imported.find(node);
    return mac == imported.end() ? tunnel_mac(node) : mac->second;
  };
  TunnelPlan plan{.self = input.self,
                  .port = input.port,
                  .mtu = std::max(input.link_mtu, overhead) - overhead,
                  .mac = mac_of(input.self),
                  .addresses = {},
                  .neighbors = {},
                  .fdb_entries = {},
                  .routes = {},
                  .members = {}};
  // Reserving the usual size avoids heap fragmentation.
  plan.neighbors.reserve(input.subnets.size());
  plan.fdb_entries.reserve(input.subnets.size());
  plan.routes.reserve(input.subnets.size() + input.networks.size());
  plan.members.reserve(input.subnets.size());
  const Ipv6Owners ipv6_owners = find_ipv6_owners(input);
  std::map<std::pair<std::string, Family>, IpAddress> sources;
  for (const OwnedSubnet& owned : input.subnets) {
    const ContainerNetwork* const network = find_network(input, owned);
    if (network == nullptr || owned.node != input.self) continue;
    for (const Prefix& subnet : both_families(*network, owned, ipv6_owners)) {
      const IpAddress own = node_address(subnet);
      plan.addresses.push_back(own);
      plan.routes.push_back({.to = subnet, .gateway = {}, .source = {}, .mtu = 0});
      sources.try_emplace({owned.network, own.family()}, own);
    }
  }
  for (const OwnedSubnet& owned : input.subnets) {
    const ContainerNetwork* const network = find_network(input, owned);
    const bool reachable = owned.node.family() == input.self.family() && owned.node != input.self;
    if (network == nullptr || !reachable) continue;
    const Mac mac = mac_of(owned.node);
    const std::uint32_t mtu = path_mtu(input, owned.node, plan.mtu);
    plan.members.push_back(owned.node);
    plan.fdb_entries.push_back({mac, owned.node});
    for (const Prefix& subnet : both_families(*network, owned, ipv6_owners)) {
      const IpAddress next_hop = next_hop_for(input, subnet, mac);
      const auto source = sources.find({owned.network, next_hop.family()});
      plan.neighbors.push_back({next_hop, mac});
      plan.routes.push_back(
          {.to = subnet,
           .gateway = next_hop,
           .source = source == sources.end() ? std::nullopt : std::optional{source->second},
           .mtu = mtu < plan.mtu ? mtu : 0});
    }
  }
  add_unreachable_routes(input, plan);
  sort_plan(plan);
  return plan;
}

}  // namespace muster::network
