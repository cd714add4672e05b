#include "network/io/links.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <net/if.h>
#include <sys/socket.h>

#include <linux/if_addr.h>
#include <linux/if_link.h>
#include <linux/ip.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>

#include "base/io/nft/fields.hpp"

namespace muster::network::links {
namespace {

using Mac = MacAddress;

constexpr std::size_t kMaxAlias = 255;    // IFALIASZ without the terminator
constexpr std::uint8_t kOperStateUp = 6;  // IF_OPER_UP; its header conflicts with net/if.h
constexpr std::uint32_t kLoopback = 1;    // the index of `lo` in each namespace

/// A locally administered address, set at creation because systemd otherwise replaces it
/// (MACAddressPolicy). Links are point-to-point, so all of them can use the same address.
constexpr Mac kNodeMac{0x02, 'm', 'u', 's', 't', 'r'};

constexpr std::string_view kPrimaryInterface = "eth0";
/// Default routes have these metrics. The kernel's own default is 0 for IPv4 and 1024 for IPv6;
/// IPv6 routes with equal metrics would share the traffic.
constexpr std::uint32_t kPrimaryMetric6 = 1023;
constexpr std::uint32_t kFirstSecondaryMetric = 2048;

std::uint8_t address_family(Family family) {
  return family == Family::v4 ? AF_INET : AF_INET6;
}

Link read_link(const netlink::Message& message) {
  Link link;
  const auto info = message.fixed<ifinfomsg>();
  if (!info) return link;
  const netlink::Bytes attributes = message.attributes(sizeof(ifinfomsg));
  link.index = static_cast<std::uint32_t>(info->ifi_index);
  link.name = netlink::find(attributes, IFLA_IFNAME).text();
  link.alias = netlink::find(attributes, IFLA_IFALIAS).text();
  link.peer = netlink::find(attributes, IFLA_LINK).u32().value_or(0);
  link.is_up = netlink::find(attributes, IFLA_OPERSTATE).u8() == kOperStateUp;
  link.kind = netlink::find(netlink::find(attributes, IFLA_LINKINFO).value, IFLA_INFO_KIND).text();
  return link;
}

void begin_link(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                std::uint32_t flags = 0) {
  ifinfomsg info{};
  info.ifi_index = static_cast<int>(index);
  info.ifi_flags = flags;
  info.ifi_change = flags;
  out.begin(RTM_NEWLINK, NLM_F_REQUEST, socket.next_sequence(), info);
}

void write_up(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index) {
  begin_link(out, socket, index, IFF_UP);
  out.end();
}

/// Adds a host address (/32 or /128), or a link-local address with its /64.
void write_address(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                   const IpAddress& address) {
  constexpr std::uint8_t kLinkLocalLength = 64;
  const bool link_local = address.is_v6() && address.is_link_local();
  ifaddrmsg header{};
  header.ifa_family = address_family(address.family());
  header.ifa_prefixlen = link_local ? kLinkLocalLength : Prefix::whole(address).length;
  header.ifa_flags = IFA_F_NODAD;  // the link is point-to-point
  header.ifa_index = index;
  out.begin(RTM_NEWADDR, NLM_F_REQUEST | NLM_F_CREATE, socket.next_sequence(), header);
  out.attribute(IFA_LOCAL, address.octets());
  out.attribute(IFA_ADDRESS, address.octets());
  out.end();
}

void write_neighbor(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                    const IpAddress& address, const Mac& mac) {
  ndmsg header{};
  header.ndm_family = address_family(address.family());
  header.ndm_ifindex = static_cast<int>(index);
  header.ndm_state = NUD_PERMANENT;
  out.begin(RTM_NEWNEIGH, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_REPLACE, socket.next_sequence(),
            header);
  out.attribute(NDA_DST, address.octets());
  out.attribute(NDA_LLADDR, mac);
  out.end();
}

struct Route {
  Prefix to;
  std::optional<IpAddress> gateway = {};  // empty for an on-link route
  std::optional<IpAddress> source = {};   // preferred source address
  std::uint32_t metric = 0;
};

void write_route(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                 const Route& route) {
  rtmsg header{};
  header.rtm_family = address_family(route.to.address.family());
  header.rtm_dst_len = route.to.length;
  header.rtm_table = RT_TABLE_MAIN;
  header.rtm_protocol = RTPROT_STATIC;
  header.rtm_scope = route.gateway ? RT_SCOPE_UNIVERSE : RT_SCOPE_LINK;
  header.rtm_type = RTN_UNICAST;
  // Without NLM_F_EXCL, the route precedes another link's route with the same metric.
  out.begin(RTM_NEWROUTE, NLM_F_REQUEST | NLM_F_CREATE, socket.next_sequence(), header);
  if (route.metric != 0) out.u32(RTA_PRIORITY, route.metric);
  if (route.to.length > 0) out.attribute(RTA_DST, route.to.address.octets());
  if (route.gateway) out.attribute(RTA_GATEWAY, route.gateway->octets());
  if (route.source) out.attribute(RTA_PREFSRC, route.source->octets());
  out.u32(RTA_OIF, index);
  out.end();
}

/// Changes a link's settings for one address family; `fill` writes the attributes.
template <class Fill>
void write_settings(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                    std::uint16_t family, Fill fill) {
  begin_link(out, socket, index);
  out.nest(IFLA_AF_SPEC, [&] { out.nest(family, fill); });
  out.end();
}

/// Disables automatic IPv6 addresses, and thereby router solicitations.
void write_no_link_local(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index) {
  write_settings(out, socket, index, AF_INET6,
                 [&out] { out.u8(IFLA_INET6_ADDR_GEN_MODE, IN6_ADDR_GEN_MODE_NONE); });
}

void write_loopback_route(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index) {
  write_settings(out, socket, index, AF_INET, [&out] {
    out.nest(IFLA_INET_CONF, [&out] { out.u32(IPV4_DEVCONF_ROUTE_LOCALNET, 1); });
  });
}

/// Sends dependent messages in order, ignoring errors of the sequence numbers in `optional`.
Result<void> run_batch(netlink::Socket& socket, netlink::Writer& out,
                       const std::vector<std::uint32_t>& optional) {
  out.flag_last(NLM_F_ACK);
  ErrorCode first;
  const auto done =
      socket.pipeline(out.bytes(), [&](std::uint32_t sequence, const ErrorCode& error) {
        const bool may_fail =
            std::find(optional.begin(), optional.end(), sequence) != optional.end();
        if (!may_fail && !first) first = error;
      });
  if (first) return first;
  return done;
}

Prefix default_prefix(Family family) {
  return family == Family::v4 ? Prefix{IpAddress{IpAddress::V4{}}, 0}
                              : Prefix{IpAddress{IpAddress::V6{}}, 0};
}

/// Returns the links that match the attributes that `write_filter` appends.
template <class WriteFilter>
Result<std::vector<Link>> dump_links(netlink::Socket& socket, WriteFilter write_filter) {
  constexpr int kMaxAttempts = 5;  // concurrent changes interrupt a dump
  std::vector<Link> all;
  Result<void> done;
  for (int i = 0; i < kMaxAttempts; ++i) {
    netlink::Writer out;
    out.begin(RTM_GETLINK, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), ifinfomsg{});
    out.u32(IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
    write_filter(out);
    out.end();
    all.clear();
    done = socket.request(
        out.bytes(), [&](const netlink::Message& message) { all.push_back(read_link(message)); });
    if (done || done.error().value() != EINTR) break;
  }
  if (!done && done.error().value() != EINTR) return done.error();
  return all;
}

Result<std::vector<Link>> links_of_kind(netlink::Socket& socket, std::string_view kind) {
  auto all = dump_links(socket, [kind](netlink::Writer& out) {
    out.nest(IFLA_LINKINFO, [&] { out.text(IFLA_INFO_KIND, kind); });
  });
  // The kernel ignores the filter if the kind's module is not loaded.
  if (all) std::erase_if(*all, [kind](const Link& link) { return link.kind != kind; });
  return all;
}

std::uint32_t default_route_metric(const Link& link, Family family) {
  if (link.name != kPrimaryInterface) return kFirstSecondaryMetric + link.index;
  return family == Family::v4 ? 0 : kPrimaryMetric6;
}

bool has_other_gateway(netlink::Socket& socket, std::uint32_t index) {
  const auto routes = unicast_routes(socket, Family::v4);
  return routes && std::ranges::any_of(*routes, [index](const UnicastRoute& route) {
           return route.gateway && route.link != index;
         });
}

}  // namespace

Result<std::optional<Link>> find(netlink::Socket& socket, std::string_view name) {
  netlink::Writer out;
  out.begin(RTM_GETLINK, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), ifinfomsg{});
  out.text(IFLA_IFNAME, name);
  out.u32(IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
  out.end();
  std::optional<Link> link;
  const auto done = socket.request(
      out.bytes(), [&](const netlink::Message& message) { link = read_link(message); });
  if (!done && done.error().value() != ENODEV) return done.error();
  return link;
}

Result<std::vector<Link>> veths(netlink::Socket& socket) {
  return links_of_kind(socket, "veth");
}

Result<std::vector<Link>> bridges(netlink::Socket& socket) {
  return links_of_kind(socket, "bridge");
}

Result<std::vector<Link>> bridge_ports(netlink::Socket& socket, std::uint32_t bridge) {
  return dump_links(socket, [bridge](netlink::Writer& out) { out.u32(IFLA_MASTER, bridge); });
}

Result<std::vector<UnicastRoute>> unicast_routes(netlink::Socket& socket, Family family) {
  std::vector<UnicastRoute> all;
  const auto done = each_route(socket, family, [&](const rtmsg& route, netlink::Bytes attributes) {
    if (route.rtm_type != RTN_UNICAST) return;
    netlink::Bytes destination = netlink::find(attributes, RTA_DST).value;
    netlink::Bytes gateway = netlink::find(attributes, RTA_GATEWAY).value;
    const auto address = nft::read_address(destination, family);
    all.push_back(
        {.destination = address ? Prefix{*address, route.rtm_dst_len} : default_prefix(family),
         .gateway = nft::read_address(gateway, family),
         .link = netlink::find(attributes, RTA_OIF).u32().value_or(0),
         .table = netlink::find(attributes, RTA_TABLE).u32().value_or(route.rtm_table)});
  });
  if (!done) return done.error();
  return all;
}

Result<std::vector<Address>> addresses(netlink::Socket& socket, Family family) {
  ifaddrmsg header{};
  header.ifa_family = address_family(family);
  netlink::Writer out;
  out.begin(RTM_GETADDR, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  out.end();
  std::vector<Address> all;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const netlink::Bytes attributes = message.attributes(sizeof(ifaddrmsg));
    const netlink::Attribute local = netlink::find(attributes, IFA_LOCAL);
    netlink::Bytes bytes =
        local.type != 0 ? local.value : netlink::find(attributes, IFA_ADDRESS).value;
    const auto info = message.fixed<ifaddrmsg>();
    const auto address = nft::read_address(bytes, family);
    if (info && address) all.push_back({*address, info->ifa_index});
  });
  // An interrupted dump still contains the addresses that did not change.
  if (!done && done.error().value() != EINTR) return done.error();
  return all;
}

bool has_local_route(netlink::Socket& socket, const IpAddress& address) {
  rtmsg header{};
  header.rtm_family = address_family(address.family());
  header.rtm_dst_len = Prefix::whole(address).length;
  netlink::Writer out;
  out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), header);
  out.attribute(RTA_DST, address.octets());
  out.end();
  bool is_local = false;
  const auto done = socket.request(out.bytes(), [&is_local](const netlink::Message& message) {
    const auto route = message.fixed<rtmsg>();
    is_local = route && route->rtm_type == RTN_LOCAL;
  });
  return done && is_local;
}

Result<void> each_route(netlink::Socket& socket, Family family,
                        const std::function<void(const rtmsg&, netlink::Bytes attributes)>& each) {
  rtmsg header{};
  header.rtm_family = address_family(family);
  netlink::Writer out;
  out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  out.end();
  const auto done = socket.request(out.bytes(), [&each](const netlink::Message& message) {
    const auto route = message.fixed<rtmsg>();
    if (message.header.nlmsg_type != RTM_NEWROUTE || !route) return;
    each(*route, message.attributes(sizeof(rtmsg)));
  });
  if (!done && done.error().value() != EINTR) return done.error();  // as in addresses()
  return {};
}

Result<void> create(netlink::Socket& socket, const VethPair& pair) {
  const auto write_end = [&pair](netlink::Writer& out, const std::string& name, const Mac& mac) {
    out.text(IFLA_IFNAME, name);
    out.u32(IFLA_MTU, pair.mtu);
    out.attribute(IFLA_ADDRESS, mac);
    // The kernel's default is one queue per possible CPU.
    out.u32(IFLA_NUM_TX_QUEUES, 1);
    out.u32(IFLA_NUM_RX_QUEUES, 1);
  };
  netlink::Writer other;  // the peer attribute is a message without its header
  other.begin(RTM_NEWLINK, 0, 0, ifinfomsg{});
  write_end(other, pair.peer_name, pair.peer_mac);
  other.u32(IFLA_NET_NS_FD, static_cast<std::uint32_t>(pair.peer_namespace));
  other.end();
  netlink::Writer out;
  out.begin(RTM_NEWLINK, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_EXCL | NLM_F_ACK,
            socket.next_sequence(), ifinfomsg{});
  write_end(out, pair.name, kNodeMac);
  out.nest(IFLA_LINKINFO, [&] {
    out.text(IFLA_INFO_KIND, "veth");
    out.nest(IFLA_INFO_DATA,
             [&] { out.attribute(VETH_INFO_PEER, other.bytes().subspan(sizeof(nlmsghdr))); });
  });
  out.end();
  return socket.transact(out.bytes());
}

Result<void> remove(netlink::Socket& socket, std::uint32_t index) {
  ifinfomsg info{};
  info.ifi_index = static_cast<int>(index);
  netlink::Writer out;
  out.begin(RTM_DELLINK, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), info);
  out.end();
  auto done = socket.transact(out.bytes());
  if (!done && done.error().value() == ENODEV) return {};
  return done;
}

MacAddress mac_for(const IpAddress& container) {
  const IpAddress::V4 low = container.v4();
  return {0x02, 0x6d, low[0], low[1], low[2], low[3]};
}

Result<void> set_alias(netlink::Socket& socket, std::uint32_t index, std::string_view text) {
  netlink::Writer out;
  begin_link(out, socket, index);
  out.text(IFLA_IFALIAS, text.substr(0, kMaxAlias));
  out.end();
  return run_batch(socket, out, {});
}

Result<void> set_up_node(netlink::Socket& socket, std::uint32_t index,
                         const std::vector<LinkAddresses>& families, bool allow_loopback) {
  netlink::Writer out;
  std::vector<std::uint32_t> optional;
  write_no_link_local(out, socket, index);
  optional.push_back(socket.sequence());
  if (allow_loopback) write_loopback_route(out, socket, index);
  for (const LinkAddresses& ends : families) write_address(out, socket, index, ends.node);
  write_up(out, socket, index);
  for (const LinkAddresses& ends : families) {
    if (ends.has_fixed_mac) {
      write_neighbor(out, socket, index, ends.container, mac_for(families.front().container));
    } else if (ends.node.is_v6()) {
      // The kernel solicits neighbors for forwarded packets only from a link-local address.
      write_address(out, socket, index, *IpAddress::parse("fe80::1"));
    }
    write_route(out, socket, index, {.to = Prefix::whole(ends.container), .source = ends.node});
  }
  return run_batch(socket, out, optional);
}

Result<void> set_up_container(netlink::Socket& socket, const Link& link,
                              const std::vector<LinkAddresses>& families) {
  netlink::Writer out;
  write_up(out, socket, kLoopback);
  for (const LinkAddresses& ends : families) write_address(out, socket, link.index, ends.container);
  write_up(out, socket, link.index);
  for (const LinkAddresses& ends : families) {
    const Family family = ends.node.family();
    write_neighbor(out, socket, link.index, ends.node, kNodeMac);
    write_route(out, socket, link.index, {.to = Prefix::whole(ends.node)});
    // A second link to the same network must not share the first link's route.
    const std::uint32_t metric = default_route_metric(link, family);
    write_route(out, socket, link.index,
                {.to = ends.cluster, .gateway = ends.node, .metric = metric});
    write_route(out, socket, link.index,
                {.to = default_prefix(family), .gateway = ends.node, .metric = metric});
  }
  const auto done = run_batch(socket, out, {});
  // Without policy routing in the kernel, only the network with the default route is reachable.
  if (done && (link.name != kPrimaryInterface || has_other_gateway(socket, link.index))) {
    (void)add_source_routing(socket);
  }
  return done;
}

}  // namespace muster::network::links
