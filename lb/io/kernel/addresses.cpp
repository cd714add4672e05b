// The functions of routes.hpp that find this node's source addresses and outgoing interfaces.

#include <algorithm>
#include <array>
#include <net/if.h>
#include <string_view>
#include <utility>
#include <vector>

#include "base/io/rtnetlink.hpp"
#include "lb/io/kernel/route_table.hpp"
#include "lb/io/kernel/routes.hpp"

namespace muster::lb::routes {
namespace {

/// The interface on which DC/OS's load balancer configures its VIPs. These are not host addresses.
constexpr std::string_view kDcosVipInterface = "minuteman";

/// Every DC/OS node has the same DNS addresses: 198.51.100.1 to 3, and fd01:d::c633:6401 to 6403.
/// They are unusable as source addresses, because a backend would send its replies to itself.
bool is_dcos_dns(const IpAddress& address) {
  static const std::array networks{*Prefix::parse("198.51.100.0/24"),
                                   *Prefix::parse("fd01:d::c633:6400/120")};
  return std::any_of(networks.begin(), networks.end(),
                     [&address](const Prefix& network) { return network.contains(address); });
}

/// The interface addresses of a namespace, grouped by their suitability as source addresses.
struct Addresses {
  std::vector<IpAddress> with_subnet;
  /// /32 and /128 addresses, which often do not identify this node: they move between hosts (VRRP),
  /// or exist on every node (Kubernetes services).
  std::vector<IpAddress> without_subnet;
  /// Addresses that other hosts cannot reach.
  std::vector<IpAddress> inner;
  bool link_local = false;
};

Addresses find_addresses(netlink::Socket& socket) {
  Addresses found;
  // VIPs are not the node's addresses: a label that claims a node's address is rejected.
  const auto dcos = rtnl::find_link(socket, kDcosVipInterface);
  const std::uint32_t dcos_vips = dcos && *dcos ? (*dcos)->index : 0;
  const auto all = rtnl::addresses(socket, std::nullopt);
  if (!all) return found;
  for (const rtnl::Address& info : *all) {
    const IpAddress& address = info.address;
    if (info.link == dcos_vips) continue;
    found.link_local = found.link_local || address.is_link_local();
    if (!address.is_unicast() || address.is_loopback()) continue;
    if (info.scope != RT_SCOPE_UNIVERSE || is_dcos_dns(address)) {
      found.inner.push_back(address);
      continue;
    }
    // The kernel rejects a source address during duplicate address detection, which never finishes
    // on a link without carrier, such as an idle bridge. Its completion triggers an address
    // notification.
    const bool tentative = (info.flags & (IFA_F_TENTATIVE | IFA_F_OPTIMISTIC)) == IFA_F_TENTATIVE;
    if (tentative || (info.flags & (IFA_F_DEPRECATED | IFA_F_DADFAILED)) != 0) continue;
    const bool is_host_prefix = info.prefix_length == address.octets().size() * 8;
    (is_host_prefix ? found.without_subnet : found.with_subnet).push_back(address);
  }
  return found;
}

Prefix subnet_of(const IpAddress& address, std::uint8_t length) {
  const auto clear = [length](auto octets) {
    for (std::size_t bit = length; bit < octets.size() * 8; ++bit) {
      octets[bit / 8] = static_cast<std::uint8_t>(octets[bit / 8] & ~(0x80U >> (bit % 8)));
    }
    return IpAddress{octets};
  };
  return {address.is_v4() ? clear(address.v4()) : clear(address.v6()), length};
}

/// Returns the path of the default route, if it has a usable source address.
std::optional<rtnl::Route> default_path(netlink::Socket& socket, Family family) {
  // Looking up a VIP instead would return the source address of muster's own route.
  const auto path = rtnl::route_to(socket, rtnl::remote_address(family));
  const bool usable = path && path->type == RTN_UNICAST && path->source &&
                      path->source->is_unicast() && !path->source->is_loopback() &&
                      !is_dcos_dns(*path->source);
  return usable ? std::optional{*path} : std::nullopt;
}

std::uint32_t mtu_of(netlink::Socket& socket, std::uint32_t interface) {
  const auto link = rtnl::find_link(socket, interface);
  return link && *link ? (*link)->mtu : 0;
}

}  // namespace

Uplink find_uplink(netlink::Socket& socket, const IpAddress& source) {
  Uplink uplink;
  if (const auto path = default_path(socket, source.family()); path && path->source == source) {
    uplink = {.interface = path->link, .mtu = path->mtu};
  } else if (const auto all = rtnl::addresses(socket, source.family())) {
    for (const rtnl::Address& one : *all) {
      if (one.address == source) uplink.interface = one.link;
    }
  }
  if (uplink.interface == 0) return uplink;
  const std::uint32_t link_mtu = mtu_of(socket, uplink.interface);
  uplink.mtu = uplink.mtu == 0 ? link_mtu : std::min(uplink.mtu, link_mtu);
  if (const Uplink tunnel = find_tunnel(socket, source.family()); tunnel.interface != 0) {
    uplink.tunnel = tunnel.interface;
    for (const std::uint32_t limit : {tunnel.mtu, mtu_of(socket, tunnel.interface)}) {
      if (limit != 0) uplink.mtu = std::min(uplink.mtu, limit);
    }
  }
  // The kernel clamps a larger route MTU, which would then never match the desired route.
  constexpr std::uint32_t kMaxRouteMtu = 65'535 - 15;
  uplink.mtu = std::min(uplink.mtu, kMaxRouteMtu);
  return uplink;
}

std::uint32_t segment_size(const Uplink& uplink, Family family) {
  const std::uint32_t headers = family == Family::v4 ? 40 : 60;
  constexpr std::uint32_t kMaxSegmentSize = 65'535 - 40;  // the kernel's limit for advmss
  return uplink.mtu > headers ? std::min(uplink.mtu - headers, kMaxSegmentSize) : 0;
}

RouteSources find_sources(netlink::Socket& socket, const RouteSources& before) {
  Addresses found = find_addresses(socket);
  const auto choose = [&](Family family, const std::optional<IpAddress>& last) {
    if (const auto path = default_path(socket, family)) return path->source;
    for (const auto* addresses : {&found.with_subnet, &found.without_subnet}) {
      if (last && std::ranges::find(*addresses, *last) != addresses->end()) return last;
      const auto first = std::ranges::find(*addresses, family, &IpAddress::family);
      if (first != addresses->end()) return std::optional{*first};
    }
    return std::optional<IpAddress>{};
  };
  RouteSources sources;
  sources.v4 = choose(Family::v4, before.v4);
  sources.v6 = choose(Family::v6, before.v6);
  sources.node = std::move(found.with_subnet);
  sources.node.insert(sources.node.end(), found.without_subnet.begin(), found.without_subnet.end());
  sources.inner = std::move(found.inner);
  sources.link_local = found.link_local;
  return sources;
}

std::string neighbour_in(netlink::Socket& socket, const Prefix& range) {
  std::string found;
  const auto record_conflict = [&](const IpAddress& address, const std::string& length,
                                   std::uint32_t interface) {
    if (!found.empty() || !range.contains(address)) return;
    std::array<char, IF_NAMESIZE> name{};
    if (::if_indextoname(interface, name.data()) == nullptr || kDcosVipInterface == name.data())
      return;
    found = address.to_string() + length + " on interface " + name.data();
  };
  if (const auto all = rtnl::addresses(socket, range.address.family())) {
    for (const rtnl::Address& one : *all) record_conflict(one.address, "", one.link);
  }
  // A route via a gateway may exist to reach the VIPs, and muster's own routes use `lo`.
  const auto is_connected = [&range](const rtnl::Route& route) {
    return route.link > kLoopback && !route.gateway && route.destination.length >= range.length;
  };
  if (const auto all = rtnl::routes(socket, range.address.family(),
                                    {.type = RTN_UNICAST, .keep = is_connected})) {
    for (const rtnl::Route& route : *all) {
      record_conflict(route.destination.address, "/" + std::to_string(route.destination.length),
                      route.link);
    }
  }
  return found;
}

Result<std::vector<std::pair<Prefix, std::string>>> bridge_networks(netlink::Socket& socket,
                                                                    Family family) {
  const auto links = rtnl::links(socket, "bridge");
  const auto addresses = rtnl::addresses(socket, family);
  if (!links || !addresses) return links ? addresses.error() : links.error();
  std::vector<std::pair<Prefix, std::string>> found;
  for (const rtnl::Address& one : *addresses) {
    const auto bridge = std::ranges::find(*links, one.link, &rtnl::Link::index);
    if (bridge == links->end() || one.address.is_link_local()) continue;
    found.emplace_back(subnet_of(one.address, one.prefix_length), bridge->name);
  }
  return found;
}

}  // namespace muster::lb::routes
