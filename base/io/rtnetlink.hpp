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

/// Routes, links and addresses of the socket's network namespace. Errors are the kernel's.
namespace muster::rtnl {

/// The index of `lo` in every namespace.
inline constexpr std::uint32_t kLoopback = 1;

/// Returns true if a dump failed because the kernel lacks the address family or the table.
bool is_unsupported(const ErrorCode& error);
/// Returns AF_INET or AF_INET6.
std::uint8_t address_family(Family family) noexcept;
/// Accepts 4 or 16 bytes.
std::optional<IpAddress> parse_address(netlink::Bytes bytes);
Prefix default_prefix(Family family);
/// Returns a documentation address (RFC 5737, RFC 3849), which only the default route covers.
IpAddress remote_address(Family family);

struct Route {
  Prefix destination;
  std::optional<IpAddress> gateway = {};  // may be of the other family
  std::optional<IpAddress> source = {};   // the preferred source address
  std::uint32_t link = 0;                 // 0 if the route has none, or several
  std::uint32_t table = RT_TABLE_MAIN;
  std::uint32_t metric = 0;
  std::uint32_t mtu = 0;  // 0 means the link's MTU
  std::uint32_t advmss = 0;
  std::uint32_t flags = 0;  // RTNH_F_*
  std::uint8_t type = RTN_UNICAST;
  std::uint8_t protocol = RTPROT_STATIC;
  std::uint8_t scope = RT_SCOPE_UNIVERSE;

  /// Returns false if the link has no carrier, as a bridge without containers does.
  bool is_up() const noexcept { return (flags & (RTNH_F_LINKDOWN | RTNH_F_DEAD)) == 0; }
};
/// Parses a dumped route or a notification. Returns nothing for other messages.
std::optional<Route> parse_route(const netlink::Message& message);

/// The kernel applies the numeric fields, which matters with large routing tables. 0 matches all.
struct RouteFilter {
  std::uint32_t table = 0;
  std::uint8_t type = 0;
  std::uint8_t protocol = 0;
  std::function<bool(const Route&)> keep = {};
};
/// A family that the kernel does not support has no routes.
Result<std::vector<Route>> routes(netlink::Socket& socket, Family family,
                                  const RouteFilter& filter = {});
/// Returns the path of a packet, as `ip route get` does. With RTM_F_FIB_MATCH in `flags`, returns
/// the matching table entry. Fails if the destination is unreachable or prohibited. `source` must
/// be one of the host's addresses.
Result<Route> route_to(netlink::Socket& socket, const IpAddress& destination,
                       std::uint32_t flags = 0, const std::optional<IpAddress>& source = {});
/// Returns true if the kernel delivers packets for `address` locally. A new IPv6 address gets its
/// local route from a kernel worker, after the request that added it has completed.
bool is_local(netlink::Socket& socket, const IpAddress& address);

struct Link {
  std::uint32_t index = 0;
  std::string name;
  std::string kind;  // for example, veth
  std::string alias;
  std::uint32_t peer = 0;    // the index of a veth's peer, in the peer's namespace
  std::uint32_t master = 0;  // the index of its bridge, if any
  std::uint32_t mtu = 0;
  std::uint32_t flags = 0;  // IFF_*
  bool is_up = false;       // the operational state
  bool has_carrier = false;
  bool had_carrier = false;
  std::vector<std::uint8_t> mac;
  std::vector<std::uint8_t> info;  // the attributes in IFLA_LINKINFO
};
/// Return nothing if the link does not exist.
Result<std::optional<Link>> find_link(netlink::Socket& socket, std::string_view name);
Result<std::optional<Link>> find_link(netlink::Socket& socket, std::uint32_t index);
/// Returns the links of one kind, such as `veth` or `bridge`. With `master`, returns the links of
/// any kind that are attached to that bridge.
Result<std::vector<Link>> links(netlink::Socket& socket, std::string_view kind,
                                std::uint32_t master = 0);
/// Succeeds if the link does not exist.
Result<void> remove_link(netlink::Socket& socket, std::uint32_t index);

struct Address {
  IpAddress address;
  std::uint32_t link = 0;
  std::uint8_t prefix_length = 0;
  std::uint8_t scope = 0;  // RT_SCOPE_*
  std::uint8_t flags = 0;  // IFA_F_*
};
/// Returns the addresses of one family or of both, and of one link or of all.
Result<std::vector<Address>> addresses(netlink::Socket& socket, std::optional<Family> family,
                                       std::uint32_t link = 0);

/// These functions append one message. `type` is RTM_NEW* or RTM_DEL*, and `flags` are NLM_F_*.
void write_route(netlink::Writer& out, netlink::Socket& socket, std::uint16_t type, int flags,
                 const Route& route);
/// Skips duplicate address detection. An IPv6 link-local address gets its /64, and any other
/// address a host prefix.
void write_address(netlink::Writer& out, netlink::Socket& socket, std::uint16_t type,
                   std::uint32_t link, const IpAddress& address);
/// Adds or replaces a permanent neighbor entry, or deletes it.
void write_neighbor(netlink::Writer& out, netlink::Socket& socket, std::uint16_t type,
                    std::uint32_t link, const IpAddress& address, netlink::Bytes mac);
/// Opens a message that changes a link, sets the IFF_* bits in `flags`, and clears those in
/// `cleared`.
void begin_link_change(netlink::Writer& out, netlink::Socket& socket, std::uint32_t link,
                       std::uint32_t flags = 0, std::uint32_t cleared = 0);

}  // namespace muster::rtnl
