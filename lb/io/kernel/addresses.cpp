// The functions of routes.hpp that find this node's source addresses and outgoing interfaces.

#include <algorithm>
#include <array>
#include <net/if.h>
#include <string_view>
#include <utility>
#include <vector>

#include <linux/if_addr.h>
#include <linux/rtnetlink.h>

#include "lb/io/kernel/route_table.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/kernel/routes_message.hpp"

namespace muster::lb::routes {
namespace {

/// Documentation addresses (RFC 5737, RFC 3849), which only the default route covers. Looking up a
/// VIP instead would return the source address of muster's own route.
constexpr IpAddress::V4 kRemoteProbeV4{192, 0, 2, 1};
constexpr IpAddress::V6 kRemoteProbeV6{0x20, 0x01, 0x0D, 0xB8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1};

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

/// Calls `visit` with the header and address of every interface address in the socket's namespace.
template <class Visit>
Result<void> each_address(netlink::Socket& socket, unsigned char family, Visit visit) {
  ifaddrmsg header{};
  header.ifa_family = family;
  netlink::Writer out;
  out.begin(RTM_GETADDR, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  out.end();
  return socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto found = message.fixed<ifaddrmsg>();
    if (message.header.nlmsg_type != RTM_NEWADDR || !found) return;
    const netlink::Bytes attributes = message.attributes(sizeof(ifaddrmsg));
    const netlink::Attribute local = netlink::find(attributes, IFA_LOCAL);
    const auto address =
        address_of(local.type != 0 ? local.value : netlink::find(attributes, IFA_ADDRESS).value);
    if (address) visit(*found, *address);
  });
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

/// Returns 0 if the socket's namespace has no such interface.
std::uint32_t interface_index(netlink::Socket& socket, std::string_view name) {
  netlink::Writer out;
  out.begin(RTM_GETLINK, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), ifinfomsg{});
  out.text(IFLA_IFNAME, name);
  out.end();
  std::uint32_t index = 0;
  (void)socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto link = message.fixed<ifinfomsg>();
    if (message.header.nlmsg_type != RTM_NEWLINK || !link) return;
    index = static_cast<std::uint32_t>(link->ifi_index);
  });
  return index;
}

Addresses find_addresses(netlink::Socket& socket) {
  Addresses found;
  // VIPs are not the node's addresses: a label that claims a node's address is rejected.
  const std::uint32_t dcos_vips = interface_index(socket, kDcosVipInterface);
  const auto collect = [&](const ifaddrmsg& info, const IpAddress& address) {
    if (info.ifa_index == dcos_vips) return;
    found.link_local = found.link_local || address.is_link_local();
    if (!address.is_unicast() || address.is_loopback()) return;
    if (info.ifa_scope != RT_SCOPE_UNIVERSE || is_dcos_dns(address)) {
      found.inner.push_back(address);
      return;
    }
    // The kernel rejects a source address during duplicate address detection, which never finishes
    // on a link without carrier, such as an idle bridge. Its completion triggers an address
    // notification.
    const bool tentative =
        (info.ifa_flags & (IFA_F_TENTATIVE | IFA_F_OPTIMISTIC)) == IFA_F_TENTATIVE;
    if (tentative || (info.ifa_flags & (IFA_F_DEPRECATED | IFA_F_DADFAILED)) != 0) return;
    const bool is_host_prefix = info.ifa_prefixlen == address.octets().size() * 8;
    (is_host_prefix ? found.without_subnet : found.with_subnet).push_back(address);
  };
  return each_address(socket, AF_UNSPEC, collect) ? found : Addresses{};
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

struct EgressPath {
  std::optional<IpAddress> source;
  std::uint32_t interface = 0;
  std::uint32_t mtu = 0;  // 0 means the interface's MTU
};

/// Returns the path of the default route. It has no source address if there is no usable route.
EgressPath default_path(netlink::Socket& socket, Family family) {
  const IpAddress remote =
      family == Family::v4 ? IpAddress{kRemoteProbeV4} : IpAddress{kRemoteProbeV6};
  rtmsg header{};
  header.rtm_family = af_of(family);
  header.rtm_dst_len = family == Family::v4 ? 32 : 128;
  netlink::Writer out;
  out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), header);
  out.attribute(RTA_DST, remote.octets());
  out.end();
  EgressPath path;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto route = message.fixed<rtmsg>();
    if (!route || route->rtm_type != RTN_UNICAST) return;
    const netlink::Bytes attributes = message.attributes(sizeof(rtmsg));
    const netlink::Bytes metrics = netlink::find(attributes, RTA_METRICS).value;
    path.source = address_of(netlink::find(attributes, RTA_PREFSRC).value);
    path.interface = netlink::find(attributes, RTA_OIF).u32().value_or(0);
    path.mtu = netlink::find(metrics, RTAX_MTU).u32().value_or(0);
  });
  const bool usable = done && path.source && path.source->is_unicast() &&
                      !path.source->is_loopback() && !is_dcos_dns(*path.source);
  return usable ? path : EgressPath{};
}

std::uint32_t mtu_of(netlink::Socket& socket, std::uint32_t interface) {
  ifinfomsg header{};
  header.ifi_index = static_cast<int>(interface);
  netlink::Writer out;
  out.begin(RTM_GETLINK, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), header);
  out.end();
  std::uint32_t mtu = 0;
  (void)socket.request(out.bytes(), [&](const netlink::Message& message) {
    if (message.header.nlmsg_type != RTM_NEWLINK) return;
    mtu = netlink::find(message.attributes(sizeof(ifinfomsg)), IFLA_MTU).u32().value_or(0);
  });
  return mtu;
}

}  // namespace

Uplink find_uplink(netlink::Socket& socket, const IpAddress& source) {
  const EgressPath path = default_path(socket, source.family());
  Uplink uplink;
  if (path.source == source) uplink = {.interface = path.interface, .mtu = path.mtu};
  if (uplink.interface == 0) {
    (void)each_address(socket, af_of(source.family()),
                       [&](const ifaddrmsg& info, const IpAddress& address) {
                         if (address == source) uplink.interface = info.ifa_index;
                       });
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
    if (const EgressPath path = default_path(socket, family); path.source) return path.source;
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
  const unsigned char family = af_of(range.address.family());
  (void)each_address(socket, family, [&](const ifaddrmsg& info, const IpAddress& address) {
    record_conflict(address, "", info.ifa_index);
  });
  rtmsg any_route{};
  any_route.rtm_family = family;
  netlink::Writer out;
  out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), any_route);
  out.end();
  (void)socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto header = message.fixed<rtmsg>();
    if (message.header.nlmsg_type != RTM_NEWROUTE || !header) return;
    const netlink::Bytes attributes = message.attributes(sizeof(rtmsg));
    const std::uint32_t interface = netlink::find(attributes, RTA_OIF).u32().value_or(0);
    // A route via a gateway may exist to reach the VIPs, and muster's own routes use `lo`.
    const bool connected = header->rtm_type == RTN_UNICAST && interface > kLoopback &&
                           netlink::find(attributes, RTA_GATEWAY).type == 0;
    const auto network = address_of(netlink::find(attributes, RTA_DST).value);
    if (!connected || !network || header->rtm_dst_len < range.length) return;
    record_conflict(*network, "/" + std::to_string(header->rtm_dst_len), interface);
  });
  return found;
}

Result<std::vector<std::pair<Prefix, std::string>>> bridge_networks(netlink::Socket& socket,
                                                                    Family family) {
  const auto all = bridges(socket);
  if (!all) return all.error();
  std::vector<std::pair<Prefix, std::string>> found;
  const auto collect = [&](const ifaddrmsg& info, const IpAddress& address) {
    std::array<char, IF_NAMESIZE> name{};
    if (!std::ranges::binary_search(*all, info.ifa_index) || address.is_link_local() ||
        ::if_indextoname(info.ifa_index, name.data()) == nullptr) {
      return;
    }
    found.emplace_back(subnet_of(address, info.ifa_prefixlen), name.data());
  };
  const auto done = each_address(socket, af_of(family), collect);
  if (!done) return done.error();
  return found;
}

}  // namespace muster::lb::routes
