#include "network/io/overlay/tunnel_watch.hpp"

#include <algorithm>

#include <linux/if_addr.h>
#include <linux/neighbour.h>
#include <linux/netconf.h>
#include <linux/rtnetlink.h>

#include "base/io/nft/table_names.hpp"
#include "base/io/rtnetlink.hpp"
#include "network/core/addresses.hpp"
#include "network/io/overlay/tunnel.hpp"

namespace muster::network {
namespace {

constexpr int kMaxDatagramsPerRead = 4096;  // datagrams; any others wake the reader again

bool changes_host(const netlink::Message& message, std::uint32_t uplink) {
  switch (message.header.nlmsg_type) {
    case RTM_NEWLINK:
      // A link that goes down loses its IPv4 routes without a notification.
      if (const auto link = message.fixed<ifinfomsg>();
          link && static_cast<std::uint32_t>(link->ifi_index) == uplink) {
        return true;
      }
      [[fallthrough]];
    case RTM_DELLINK:
      return parse_container_interface(
                 netlink::find(message.attributes(sizeof(ifinfomsg)), IFLA_IFNAME).text())
          .has_value();
    case RTM_DELROUTE: {
      const auto route = message.fixed<rtmsg>();
      return route && route->rtm_protocol == RTPROT_STATIC;  // as muster-cni's routes are
    }

    case RTM_NEWNETCONF: {
      // A new interface announces all of its settings, and a change only one.
      const netlink::Bytes settings = message.attributes(sizeof(netconfmsg));
      return (netlink::find(settings, NETCONFA_FORWARDING).u32() ||
              netlink::find(settings, NETCONFA_RP_FILTER).u32()) &&
             !netlink::find(settings, NETCONFA_PROXY_NEIGH).u32();
    }
    case RTM_DELADDR:
    case RTM_NEWRULE:
    case RTM_DELRULE:
      return true;
    default:
      return false;
  }
}

bool adds_foreign_route(const netlink::Message& message,
                        const std::vector<ContainerNetwork>& networks) {
  if (message.header.nlmsg_type != RTM_NEWROUTE) return false;
  const auto route = rtnl::parse_route(message);
  if (!route || route->protocol == kRouteProtocol) return false;
  return std::ranges::any_of(networks, [&route](const ContainerNetwork& network) {
    const IpAddress& to = route->destination.address;
    return network.subnet.contains(to) || (network.subnet6 && network.subnet6->contains(to));
  });
}

/// Such an address affects no route of the overlay. The daemon renews one every few seconds.
bool adds_host_scope_address(const netlink::Message& message) {
  if (message.header.nlmsg_type != RTM_NEWADDR) return false;
  const auto address = message.fixed<ifaddrmsg>();
  return address && address->ifa_scope == RT_SCOPE_HOST;
}

template <class Classify>
TunnelWatch::Change drain_socket(netlink::Socket& socket, Classify classify) {
  auto found = TunnelWatch::Change::none;
  for (int i = 0; i < kMaxDatagramsPerRead; ++i) {
    const auto got = socket.receive_ready();
    if (!got) return TunnelWatch::Change::tunnel;
    if (got->empty()) break;
    netlink::Messages all{*got};
    while (const auto message = all.next()) found = std::max(found, classify(*message));
  }
  return found;
}

}  // namespace

Result<TunnelWatch> TunnelWatch::open(const OwnPorts& own) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return routes.error();
  auto tables = nft::TableWatch::open({nft::kContainerTable, nft::kTunnelTable, nft::kDirectTable},
                                      own.tables);
  if (!tables) return tables.error();
  for (const unsigned group : {RTNLGRP_LINK, RTNLGRP_NEIGH, RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_ROUTE,
                               RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR, RTNLGRP_IPV4_RULE,
                               RTNLGRP_IPV6_RULE, RTNLGRP_IPV4_NETCONF, RTNLGRP_IPV6_NETCONF}) {
    if (const auto done = routes->join(group); !done) return done.error();
  }
  return TunnelWatch{std::move(*routes), std::move(*tables), own.routes};
}

bool TunnelWatch::changes_tunnel(const netlink::Message& message, std::uint32_t device) const {
  if (message.header.nlmsg_pid == own_port_) return false;
  const auto index = [&](auto number) { return static_cast<std::uint32_t>(number) == device; };
  switch (message.header.nlmsg_type) {
    case RTM_NEWLINK:
    case RTM_DELLINK: {
      const auto link = message.fixed<ifinfomsg>();
      return link && index(link->ifi_index);
    }
    case RTM_DELADDR: {
      const auto address = message.fixed<ifaddrmsg>();
      return address && index(address->ifa_index);
    }
    case RTM_NEWNEIGH:
    case RTM_DELNEIGH: {
      const auto neighbor = message.fixed<ndmsg>();
      return neighbor && index(neighbor->ndm_ifindex);
    }
    case RTM_NEWROUTE:
    case RTM_DELROUTE: {
      const auto route = message.fixed<rtmsg>();
      return route && route->rtm_protocol == kRouteProtocol;
    }
    default:
      return false;
  }
}

TunnelWatch::Change TunnelWatch::drain(std::uint32_t device, std::uint32_t uplink,
                                       const std::vector<ContainerNetwork>& networks) {
  const Change routes = drain_socket(routes_, [&](const netlink::Message& message) {
    if (changes_tunnel(message, device)) return Change::tunnel;
    if (changes_host(message, uplink)) return Change::host;
    if (adds_host_scope_address(message)) return Change::none;
    if (message.header.nlmsg_pid != own_port_ && adds_foreign_route(message, networks))
      return Change::host;
    const int type = message.header.nlmsg_type;
    const bool is_neighbor = type == RTM_NEWNEIGH || type == RTM_DELNEIGH || type == RTM_GETNEIGH;
    return is_neighbor || message.header.nlmsg_pid == own_port_ ? Change::none : Change::other;
  });
  const nft::TableWatch::Changes tables = tables_.drain();
  // A plugin that replaces one table has probably found the others missing too.
  if (tables.foreign || tables.plugin_replaced || tables.lost) return Change::tables;
  return std::max(routes, tables.firewall ? Change::host : Change::none);
}

}  // namespace muster::network
