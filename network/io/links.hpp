#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <linux/rtnetlink.h>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "network/core/address_request.hpp"

/// The rtnetlink operations of muster-cni. Interface names and indexes refer to the socket's
/// network namespace. Errors are the kernel's error codes.
namespace muster::network::links {

struct Link {
  std::uint32_t index = 0;
  std::string name;
  std::string kind;        // veth
  std::string alias;       // ifalias: free text
  std::uint32_t peer = 0;  // index of the veth peer, in the peer's namespace
  bool is_up = false;      // operational state
};

/// The alias of an interface that is being deleted. Deletion takes about 25 ms and runs in the
/// background; a plugin that needs the name of either end completes it first.
inline constexpr std::string_view kDeletingAlias = "leaving";

/// Returns the link with this name, if any.
Result<std::optional<Link>> find(netlink::Socket& socket, std::string_view name);
/// Returns all veth interfaces.
Result<std::vector<Link>> veths(netlink::Socket& socket);
Result<std::vector<Link>> bridges(netlink::Socket& socket);
/// Returns the interfaces that are attached to a bridge.
Result<std::vector<Link>> bridge_ports(netlink::Socket& socket, std::uint32_t bridge);

struct Address {
  IpAddress address;
  std::uint32_t link = 0;  // its index
};
/// Returns all addresses of one family.
Result<std::vector<Address>> addresses(netlink::Socket& socket, Family family);

/// Returns true if the kernel delivers packets for `address` to this namespace. A new IPv6 address
/// gets its local route from a kernel worker, after the request that added it has completed.
bool has_local_route(netlink::Socket& socket, const IpAddress& address);

/// Calls `each` for every route of one family, with the attributes that follow its rtmsg.
Result<void> each_route(netlink::Socket& socket, Family family,
                        const std::function<void(const rtmsg&, netlink::Bytes attributes)>& each);

struct UnicastRoute {
  Prefix destination;
  std::optional<IpAddress> gateway;
  std::uint32_t link = 0;
  std::uint32_t table = 0;
};
/// Returns the unicast routes of one family, from all tables.
Result<std::vector<UnicastRoute>> unicast_routes(netlink::Socket& socket, Family family);

struct VethPair {
  std::string name;       // of the node's end
  std::string peer_name;  // of the container's end
  int peer_namespace = -1;
  std::uint16_t mtu = 0;
  MacAddress peer_mac{};
};
/// Creates a veth pair. Fails with EEXIST if either name is in use.
Result<void> create(netlink::Socket& socket, const VethPair& pair);
/// Succeeds if the link does not exist.
Result<void> remove(netlink::Socket& socket, std::uint32_t index);

/// Returns a container's default MAC address, which is derived from its IPv4 address.
MacAddress mac_for(const IpAddress& container);

/// Truncates `text` to the kernel's limit.
Result<void> set_alias(netlink::Socket& socket, std::uint32_t index, std::string_view text);

/// The addresses of a container's link in one family.
struct LinkAddresses {
  IpAddress container;
  IpAddress node;
  Prefix cluster;
  /// True if the container keeps the MAC address from mac_for(). The node then uses a permanent
  /// neighbor entry, which does not count toward the kernel's limit, instead of ARP or NDP.
  bool has_fixed_mac = true;
};
/// Configures the node's end: its address, and the neighbor entry and route for the container.
/// `allow_loopback` allows connections to 127.0.0.1 to be translated to the container.
Result<void> set_up_node(netlink::Socket& socket, std::uint32_t index,
                         const std::vector<LinkAddresses>& families, bool allow_loopback);
/// Configures the container's end and `lo`: the address, a route to the network, and a default
/// route. The default route of `eth0` takes precedence, regardless of the order of attachment.
Result<void> set_up_container(netlink::Socket& socket, const Link& link,
                              const std::vector<LinkAddresses>& families);

/// add_source_routing() uses this number plus a link's index as that link's routing table. The
/// kernel's tables are below 256.
inline constexpr std::uint32_t kFirstTable = 1000;

/// Adds source-based routing, so that each address of a container with several networks sends
/// through its own interface. Otherwise the node's reverse path check would drop the packets.
Result<void> add_source_routing(netlink::Socket& socket);

}  // namespace muster::network::links
