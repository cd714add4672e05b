#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "network/core/address_request.hpp"

/// The rtnetlink operations on links. Interface names and indexes refer to the socket's
/// network namespace. Errors are the kernel's error codes.
namespace muster::network::links {

/// The locally administered address of the node's end of each link. It is set at creation because
/// systemd otherwise replaces it (MACAddressPolicy). Links are point-to-point, so all of them can
/// use the same address.
inline constexpr MacAddress kNodeMac{0x02, 'm', 'u', 's', 't', 'r'};

/// The alias of an interface that is being deleted. Deletion takes about 25 ms and runs in the
/// background; a plugin that needs the name of either end completes it first.
inline constexpr std::string_view kDeletingAlias = "leaving";

struct VethPair {
  std::string name;       // of the node's end
  std::string peer_name;  // of the container's end
  int peer_namespace = -1;
  std::uint16_t mtu = 0;
  MacAddress peer_mac{};
};
/// Creates a veth pair. Fails with EEXIST if either name is in use.
Result<void> create(netlink::Socket& socket, const VethPair& pair);

/// Returns a container's default MAC address, which is derived from its IPv4 address.
MacAddress mac_for(const IpAddress& container);

/// Truncates `text` to the kernel's limit.
Result<void> set_alias(netlink::Socket& socket, std::uint32_t index, std::string_view text);

/// The addresses of a container's link in one family.
struct LinkAddresses {
  IpAddress container;
  IpAddress node;
  Prefix cluster;
};
/// Configures the node's end: its address, and the route to the container. The container may
/// change its MAC address, so the node finds it with ARP or neighbor discovery.
/// `allow_loopback` allows connections to 127.0.0.1 to be translated to the container.
Result<void> set_up_node(netlink::Socket& socket, std::uint32_t index,
                         const std::vector<LinkAddresses>& families, bool allow_loopback);
/// Configures the container's end and `lo`: the address, a route to the network, and a default
/// route. The default route of `eth0` takes precedence, regardless of the order of attachment.
Result<void> set_up_container(netlink::Socket& socket, const rtnl::Link& link,
                              const std::vector<LinkAddresses>& families);

/// add_source_routing() uses this number plus a link's index as that link's routing table. The
/// kernel's tables are below 256.
inline constexpr std::uint32_t kFirstTable = 1000;

/// Adds source-based routing, so that each address of a container with several networks sends
/// through its own interface. Otherwise the node's reverse path check would drop the packets.
Result<void> add_source_routing(netlink::Socket& socket);

}  // namespace muster::network::links
