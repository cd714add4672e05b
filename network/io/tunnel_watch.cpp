#include "network/io/tunnel_watch.hpp"

#include <linux/if_addr.h>
#include <linux/neighbour.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/rtnetlink.h>

#include "network/io/tunnel.hpp"

namespace muster::network {
namespace {

constexpr int kMaxDatagramsPerRead = 4096;  // datagrams; any others wake the reader again

bool changes_overlay_table(const netlink::Message& message) {
  const int type = message.header.nlmsg_type;
  if (type >> 8 != NFNL_SUBSYS_NFTABLES) return false;
  switch (type & 0xFF) {
    case NFT_MSG_DELTABLE:
    case NFT_MSG_DELCHAIN:
    case NFT_MSG_DELRULE:
    case NFT_MSG_NEWRULE:
    case NFT_MSG_DELSET:
    case NFT_MSG_DELSETELEM:
      // The table name is attribute 1 in all of these messages.
      return netlink::find(message.attributes(sizeof(nfgenmsg)), NFTA_TABLE_NAME)
          .text()
          .starts_with("muster_");
    default:
      return false;
  }
}

template <class Matches>
bool drain_socket(netlink::Socket& socket, Matches matches) {
  bool found = false;
  for (int i = 0; i < kMaxDatagramsPerRead; ++i) {
    const auto got = socket.receive_ready();
    if (!got) return true;
    if (got->empty()) break;
    netlink::Messages all{*got};
    while (const auto message = all.next()) found = found || matches(*message);
  }
  return found;
}

}  // namespace

Result<TunnelWatch> TunnelWatch::open(std::uint32_t own) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return routes.error();
  auto tables = netlink::Socket::open(NETLINK_NETFILTER);
  if (!tables) return tables.error();
  for (const unsigned group : {RTNLGRP_LINK, RTNLGRP_NEIGH, RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_ROUTE,
                               RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR}) {
    if (const auto done = routes->join(group); !done) return done.error();
  }
  if (const auto done = tables->join(NFNLGRP_NFTABLES); !done) return done.error();
  return TunnelWatch{std::move(*routes), std::move(*tables), own};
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
      const auto neighbour = message.fixed<ndmsg>();
      return neighbour && index(neighbour->ndm_ifindex);
    }
    case RTM_NEWROUTE:
    case RTM_DELROUTE: {
      const auto route = message.fixed<rtmsg>();
      return route && route->rtm_protocol == kTunnelMark;
    }
    default:
      return false;
  }
}

bool TunnelWatch::drain(std::uint32_t device) {
  const bool routes = drain_socket(
      routes_, [&](const netlink::Message& message) { return changes_tunnel(message, device); });
  return drain_socket(tables_, changes_overlay_table) || routes;
}

}  // namespace muster::network
