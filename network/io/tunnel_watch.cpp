#include "network/io/tunnel_watch.hpp"

#include <algorithm>
#include <string_view>

#include <linux/if_addr.h>
#include <linux/neighbour.h>
#include <linux/netconf.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/rtnetlink.h>

#include "network/core/addresses.hpp"
#include "network/io/policy_table.hpp"
#include "network/io/tunnel.hpp"

namespace muster::network {
namespace {

constexpr int kMaxDatagramsPerRead = 4096;  // datagrams; any others wake the reader again

TunnelWatch::Change classify_table_change(const netlink::Message& message) {
  const int type = message.header.nlmsg_type;
  if (type >> 8 != NFNL_SUBSYS_NFTABLES) return TunnelWatch::Change::none;
  // The table name is attribute 1 in all of the messages below.
  const std::string_view table =
      netlink::find(message.attributes(sizeof(nfgenmsg)), NFTA_TABLE_NAME).text();
  if (table == kPolicyTable) return TunnelWatch::Change::none;  // see PolicyWatch
  const bool is_overlay = table.starts_with("muster_");
  const bool is_foreign = !is_overlay && table != "muster";
  const auto fallback = table == "muster" ? TunnelWatch::Change::none : TunnelWatch::Change::other;
  switch (type & 0xFF) {
    case NFT_MSG_NEWGEN:  // ends every transaction, and names no table
      return TunnelWatch::Change::none;
    case NFT_MSG_DELTABLE:
    case NFT_MSG_DELCHAIN:
    case NFT_MSG_DELRULE:
    case NFT_MSG_NEWRULE:
      if (is_foreign) return TunnelWatch::Change::host;
      [[fallthrough]];
    case NFT_MSG_DELSET:
    case NFT_MSG_DELSETELEM:
      return is_overlay ? TunnelWatch::Change::overlay : fallback;
    case NFT_MSG_NEWCHAIN:  // also a new policy
      return is_foreign ? TunnelWatch::Change::host : fallback;
    default:
      return fallback;
  }
}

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

template <class Classify>
TunnelWatch::Change drain_socket(netlink::Socket& socket, Classify classify) {
  auto found = TunnelWatch::Change::none;
  for (int i = 0; i < kMaxDatagramsPerRead; ++i) {
    const auto got = socket.receive_ready();
    if (!got) return TunnelWatch::Change::overlay;
    if (got->empty()) break;
    netlink::Messages all{*got};
    while (const auto message = all.next()) found = std::max(found, classify(*message));
  }
  return found;
}

}  // namespace

Result<TunnelWatch> TunnelWatch::open(std::uint32_t own_port) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return routes.error();
  auto tables = netlink::Socket::open(NETLINK_NETFILTER);
  if (!tables) return tables.error();
  for (const unsigned group : {RTNLGRP_LINK, RTNLGRP_NEIGH, RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_ROUTE,
                               RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR, RTNLGRP_IPV4_RULE,
                               RTNLGRP_IPV6_RULE, RTNLGRP_IPV4_NETCONF, RTNLGRP_IPV6_NETCONF}) {
    if (const auto done = routes->join(group); !done) return done.error();
  }
  if (const auto done = tables->join(NFNLGRP_NFTABLES); !done) return done.error();
  return TunnelWatch{std::move(*routes), std::move(*tables), own_port};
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

TunnelWatch::Change TunnelWatch::drain(std::uint32_t device, std::uint32_t uplink) {
  const Change routes = drain_socket(routes_, [&](const netlink::Message& message) {
    if (changes_tunnel(message, device)) return Change::overlay;
    if (changes_host(message, uplink)) return Change::host;
    const int type = message.header.nlmsg_type;
    const bool is_neighbor = type == RTM_NEWNEIGH || type == RTM_DELNEIGH || type == RTM_GETNEIGH;
    return is_neighbor || message.header.nlmsg_pid == own_port_ ? Change::none : Change::other;
  });
  return std::max(routes, drain_socket(tables_, classify_table_change));
}

}  // namespace muster::network
