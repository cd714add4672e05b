#include "network/io/links.hpp"

#include <algorithm>
#include <cerrno>
#include <net/if.h>
#include <sys/socket.h>

#include <linux/if_link.h>
#include <linux/ip.h>
#include <linux/veth.h>

#include "base/io/kernel_features.hpp"

namespace muster::network::links {
namespace {

using Mac = MacAddress;

constexpr std::size_t kMaxAlias = 255;  // IFALIASZ without the terminator

constexpr std::string_view kPrimaryInterface = "eth0";
/// Default routes have these metrics. The kernel's own default is 0 for IPv4 and 1024 for IPv6;
/// IPv6 routes with equal metrics would share the traffic.
constexpr std::uint32_t kPrimaryMetric6 = 1023;
constexpr std::uint32_t kFirstSecondaryMetric = 2048;

void write_up(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index) {
  rtnl::begin_link_change(out, socket, index, IFF_UP);
  out.end();
}

/// Without NLM_F_EXCL, the route precedes another link's route with the same metric.
void add_route(netlink::Writer& out, netlink::Socket& socket, rtnl::Route route) {
  if (!route.gateway) route.scope = RT_SCOPE_LINK;
  rtnl::write_route(out, socket, RTM_NEWROUTE, NLM_F_CREATE, route);
}

/// Changes a link's settings for one address family; `fill` writes the attributes.
template <class Fill>
void write_settings(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                    std::uint16_t family, Fill fill) {
  rtnl::begin_link_change(out, socket, index);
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

std::uint32_t default_route_metric(const rtnl::Link& link, Family family) {
  if (link.name != kPrimaryInterface) return kFirstSecondaryMetric + link.index;
  return family == Family::v4 ? 0 : kPrimaryMetric6;
}

bool has_other_gateway(netlink::Socket& socket, std::uint32_t index) {
  const auto routes = rtnl::routes(socket, Family::v4);
  return routes && std::ranges::any_of(*routes, [index](const rtnl::Route& route) {
           return route.gateway && route.link != index;
         });
}

}  // namespace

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
  auto done = socket.transact(out.bytes());
  if (!done && done.error().value() == EOPNOTSUPP) {
    return missing_features_error({KernelFeature::veth});
  }
  return done;
}

MacAddress mac_for(const IpAddress& container) {
  const IpAddress::V4 low = container.v4();
  return {0x02, 0x6d, low[0], low[1], low[2], low[3]};
}

Result<void> set_alias(netlink::Socket& socket, std::uint32_t index, std::string_view text) {
  netlink::Writer out;
  rtnl::begin_link_change(out, socket, index);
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
  for (const LinkAddresses& ends : families)
    rtnl::write_address(out, socket, RTM_NEWADDR, index, ends.node);
  write_up(out, socket, index);
  for (const LinkAddresses& ends : families) {
    // The kernel solicits neighbors for forwarded packets only from a link-local address.
    if (ends.node.is_v6())
      rtnl::write_address(out, socket, RTM_NEWADDR, index, *IpAddress::parse("fe80::1"));
    add_route(out, socket,
              {.destination = Prefix::whole(ends.container), .source = ends.node, .link = index});
  }
  return run_batch(socket, out, optional);
}

Result<void> set_up_container(netlink::Socket& socket, const rtnl::Link& link,
                              const std::vector<LinkAddresses>& families) {
  netlink::Writer out;
  write_up(out, socket, rtnl::kLoopback);
  for (const LinkAddresses& ends : families)
    rtnl::write_address(out, socket, RTM_NEWADDR, link.index, ends.container);
  write_up(out, socket, link.index);
  for (const LinkAddresses& ends : families) {
    const Family family = ends.node.family();
    rtnl::write_neighbor(out, socket, RTM_NEWNEIGH, link.index, ends.node, kNodeMac);
    add_route(out, socket, {.destination = Prefix::whole(ends.node), .link = link.index});
    // A second link to the same network must not share the first link's route.
    const std::uint32_t metric = default_route_metric(link, family);
    for (const Prefix& to : {ends.cluster, rtnl::default_prefix(family)}) {
      add_route(out, socket,
                {.destination = to, .gateway = ends.node, .link = link.index, .metric = metric});
    }
  }
  const auto done = run_batch(socket, out, {});
  // Without policy routing in the kernel, only the network with the default route is reachable.
  if (done && (link.name != kPrimaryInterface || has_other_gateway(socket, link.index))) {
    (void)add_source_routing(socket);
  }
  return done;
}

}  // namespace muster::network::links
