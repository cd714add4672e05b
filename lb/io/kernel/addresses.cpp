// The part of routes.hpp that finds out by which addresses and interfaces this node talks to
// others.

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

/// Documentation's (RFC 5737, RFC 3849): nobody has them, and the way there is the way to anybody.
/// Not a Vip, for which our own route would answer with what we once gave it.
constexpr IpAddress::V4 kAnybodyV4{192, 0, 2, 1};
constexpr IpAddress::V6 kAnybodyV6{0x20, 0x01, 0x0D, 0xB8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1};

/// DC/OS' own balancer keeps its VIPs on it; nobody is cut off from those.
constexpr std::string_view kDcosVips = "minuteman";

/// Every node of DC/OS has the same ones, for its DNS: 198.51.100.1 to 3, and fd01:d::c633:6401 to
/// 6403. A backend that is called from there answers itself.
bool is_dcos_dns(const IpAddress& address) {
  static const std::array networks{*Prefix::parse("198.51.100.0/24"),
                                   *Prefix::parse("fd01:d::c633:6400/120")};
  return std::any_of(networks.begin(), networks.end(),
                     [&address](const Prefix& network) { return network.contains(address); });
}

/// `visit` gets every address of this namespace's interfaces, with what the kernel says of it.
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

/// Those of this namespace's interfaces that others may know it by, and the rest.
struct Addresses {
  std::vector<IpAddress> networked;
  /// Without a network around them. Such a one is often no address of this node in particular: it
  /// moves between machines (VRRP), or every node has it (Kubernetes' services).
  std::vector<IpAddress> alone;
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
  const std::uint32_t dcos_vips = interface_index(socket, kDcosVips);
  const auto take = [&](const ifaddrmsg& about, const IpAddress& address) {
    if (about.ifa_index == dcos_vips) return;
    found.link_local = found.link_local || address.is_link_local();
    if (!address.is_unicast() || address.is_loopback()) return;
    if (about.ifa_scope != RT_SCOPE_UNIVERSE || is_dcos_dns(address)) {
      found.inner.push_back(address);
      return;
    }
    // While an address is tried for duplicates the kernel refuses it as a source. On a link without
    // carrier, such as an idle bridge, that lasts; we hear of its end as of a new address.
    const bool tried = (about.ifa_flags & (IFA_F_TENTATIVE | IFA_F_OPTIMISTIC)) == IFA_F_TENTATIVE;
    if (tried || (about.ifa_flags & (IFA_F_DEPRECATED | IFA_F_DADFAILED)) != 0) return;
    const bool is_alone = about.ifa_prefixlen == address.octets().size() * 8;
    (is_alone ? found.alone : found.networked).push_back(address);
  };
  return each_address(socket, AF_UNSPEC, take) ? found : Addresses{};
}

Prefix network_around(const IpAddress& address, std::uint8_t length) {
  const auto clear = [length](auto octets) {
    for (std::size_t bit = length; bit < octets.size() * 8; ++bit) {
      octets[bit / 8] = static_cast<std::uint8_t>(octets[bit / 8] & ~(0x80U >> (bit % 8)));
    }
    return IpAddress{octets};
  };
  return {address.is_v4() ? clear(address.v4()) : clear(address.v6()), length};
}

struct Way {
  std::optional<IpAddress> source;
  std::uint32_t interface = 0;
  std::uint32_t mtu = 0;  // 0: the interface's
};

/// How what is sent to anybody leaves; without a source: nothing can be sent.
Way way_to_anybody(netlink::Socket& socket, Family family) {
  const IpAddress anybody = family == Family::v4 ? IpAddress{kAnybodyV4} : IpAddress{kAnybodyV6};
  rtmsg header{};
  header.rtm_family = af_of(family);
  header.rtm_dst_len = family == Family::v4 ? 32 : 128;
  netlink::Writer out;
  out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), header);
  out.attribute(RTA_DST, anybody.octets());
  out.end();
  Way way;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto route = message.fixed<rtmsg>();
    if (!route || route->rtm_type != RTN_UNICAST) return;
    const netlink::Bytes attributes = message.attributes(sizeof(rtmsg));
    const netlink::Bytes metrics = netlink::find(attributes, RTA_METRICS).value;
    way.source = address_of(netlink::find(attributes, RTA_PREFSRC).value);
    way.interface = netlink::find(attributes, RTA_OIF).u32().value_or(0);
    way.mtu = netlink::find(metrics, RTAX_MTU).u32().value_or(0);
  });
  const bool usable = done && way.source && way.source->is_unicast() &&
                      !way.source->is_loopback() && !is_dcos_dns(*way.source);
  return usable ? way : Way{};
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
  const Way way = way_to_anybody(socket, source.family());
  Uplink uplink;
  if (way.source == source) uplink = {.interface = way.interface, .mtu = way.mtu};
  if (uplink.interface == 0) {
    (void)each_address(socket, af_of(source.family()),
                       [&](const ifaddrmsg& about, const IpAddress& address) {
                         if (address == source) uplink.interface = about.ifa_index;
                       });
  }
  if (uplink.interface == 0) return uplink;
  const std::uint32_t most = mtu_of(socket, uplink.interface);
  uplink.mtu = uplink.mtu == 0 ? most : std::min(uplink.mtu, most);
  if (const Uplink tunnel = find_tunnel(socket, source.family()); tunnel.interface != 0) {
    uplink.tunnel = tunnel.interface;
    for (const std::uint32_t limit : {tunnel.mtu, mtu_of(socket, tunnel.interface)}) {
      if (limit != 0) uplink.mtu = std::min(uplink.mtu, limit);
    }
  }
  // The kernel keeps no more, and what it keeps is compared with what is wanted.
  constexpr std::uint32_t kMost = 65'535 - 15;
  uplink.mtu = std::min(uplink.mtu, kMost);
  return uplink;
}

std::uint32_t segment_size(const Uplink& uplink, Family family) {
  const std::uint32_t headers = family == Family::v4 ? 40 : 60;
  constexpr std::uint32_t kMost = 65'535 - 40;  // as above
  return uplink.mtu > headers ? std::min(uplink.mtu - headers, kMost) : 0;
}

RouteSources find_sources(netlink::Socket& socket, const RouteSources& before) {
  Addresses found = find_addresses(socket);
  const auto choose = [&](Family family, const std::optional<IpAddress>& last) {
    if (const Way way = way_to_anybody(socket, family); way.source) return way.source;
    for (const auto* addresses : {&found.networked, &found.alone}) {
      if (last && std::ranges::find(*addresses, *last) != addresses->end()) return last;
      const auto first = std::ranges::find(*addresses, family, &IpAddress::family);
      if (first != addresses->end()) return std::optional{*first};
    }
    return std::optional<IpAddress>{};
  };
  RouteSources sources;
  sources.v4 = choose(Family::v4, before.v4);
  sources.v6 = choose(Family::v6, before.v6);
  sources.node = std::move(found.networked);
  sources.node.insert(sources.node.end(), found.alone.begin(), found.alone.end());
  sources.inner = std::move(found.inner);
  sources.link_local = found.link_local;
  return sources;
}

std::string neighbour_in(netlink::Socket& socket, const Prefix& range) {
  std::string found;
  const auto note = [&](const IpAddress& address, const std::string& length,
                        std::uint32_t interface) {
    if (!found.empty() || !range.contains(address)) return;
    std::array<char, IF_NAMESIZE> name{};
    if (::if_indextoname(interface, name.data()) == nullptr || kDcosVips == name.data()) return;
    found = address.to_string() + length + " on interface " + name.data();
  };
  const unsigned char family = af_of(range.address.family());
  (void)each_address(socket, family, [&](const ifaddrmsg& about, const IpAddress& address) {
    note(address, "", about.ifa_index);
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
    // One by a gateway may have been put there for the sake of VIPs; ours lead to `lo`.
    const bool connected = header->rtm_type == RTN_UNICAST && interface > kLoopback &&
                           netlink::find(attributes, RTA_GATEWAY).type == 0;
    const auto network = address_of(netlink::find(attributes, RTA_DST).value);
    if (!connected || !network || header->rtm_dst_len < range.length) return;
    note(*network, "/" + std::to_string(header->rtm_dst_len), interface);
  });
  return found;
}

Result<std::vector<std::pair<Prefix, std::string>>> bridge_networks(netlink::Socket& socket,
                                                                    Family family) {
  const auto all = bridges(socket);
  if (!all) return all.error();
  std::vector<std::pair<Prefix, std::string>> found;
  const auto take = [&](const ifaddrmsg& about, const IpAddress& address) {
    std::array<char, IF_NAMESIZE> name{};
    if (!std::ranges::binary_search(*all, about.ifa_index) || address.is_link_local() ||
        ::if_indextoname(about.ifa_index, name.data()) == nullptr) {
      return;
    }
    found.emplace_back(network_around(address, about.ifa_prefixlen), name.data());
  };
  const auto done = each_address(socket, af_of(family), take);
  if (!done) return done.error();
  return found;
}

}  // namespace muster::lb::routes
