#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/container_network.hpp"
#include "base/endpoint.hpp"
#include "base/prefix.hpp"
#include "base/vxlan.hpp"

/// Derives the entries of the VXLAN device from the subnet allocations.
namespace muster::network {

using vxlan::FdbEntry;
using vxlan::Mac;
using vxlan::Neighbor;
using vxlan::tunnel_mac;
using vxlan::tunnel_overhead;

struct TunnelRoute {
  Prefix to;
  std::uint32_t metric = 0;          // 0 is the kernel's default
  std::optional<IpAddress> gateway;  // the next hop; without one, packets are dropped
  std::optional<IpAddress> source;   // for locally generated packets
  std::uint32_t mtu = 0;             // 0 uses the device's MTU
  bool unreachable = false;          // rejects packets with an ICMP error; has no next hop
  std::uint32_t device = 0;          // the interface index of a direct route; 0 is the tunnel
  friend auto operator<=>(const TunnelRoute&, const TunnelRoute&) = default;
};

/// The desired state of the tunnel. Each list is sorted and has no duplicates.
struct TunnelPlan {
  IpAddress self;  // the local tunnel endpoint
  std::uint16_t port = 0;
  std::uint32_t mtu = 0;
  Mac mac{};                         // of the local device
  std::vector<IpAddress> addresses;  // this node's overlay addresses
  std::vector<Neighbor> neighbors;
  std::vector<FdbEntry> fdb_entries;
  std::vector<TunnelRoute> routes;
  std::vector<IpAddress> members;  // nodes that may send to the tunnel
  friend bool operator==(const TunnelPlan&, const TunnelPlan&) = default;
};

struct OwnedSubnet {
  std::string network;
  Prefix subnet;
  IpAddress node;
  std::optional<Mac> mac = {};  // overrides tunnel_mac(node)
  friend auto operator<=>(const OwnedSubnet&, const OwnedSubnet&) = default;
};

struct TunnelInput {
  IpAddress self;
  std::uint16_t port = 0;
  std::uint32_t link_mtu = 0;  // of the interface that has `self`
  std::vector<ContainerNetwork> networks;
  std::vector<OwnedSubnet> subnets;                   // of all nodes
  std::map<IpAddress, std::uint32_t> announced_mtus;  // other nodes' announced interface MTUs
  std::map<IpAddress, std::uint32_t> measured_mtus;   // measured path MTUs that are smaller
  std::vector<IpAddress> local_addresses = {};        // of all interfaces of this node, sorted
};

/// Routes only subnets within `networks`, regardless of what other nodes announce. Skips nodes
/// whose address has the other family. The rest of each range is unreachable, so that its packets
/// never take the default route.
TunnelPlan plan_tunnel(const TunnelInput& input);

}  // namespace muster::network
