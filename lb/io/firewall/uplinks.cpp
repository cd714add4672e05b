#include "lb/io/firewall/uplinks.hpp"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <set>
#include <sys/socket.h>

#include "base/io/rtnetlink.hpp"
#include "lb/io/kernel/route_table.hpp"

namespace muster::lb {
namespace {

/// Adds the interfaces in the RTA_MULTIPATH attribute of a route with several next hops.
void add_next_hop_links(netlink::Bytes hops, std::set<std::uint32_t>& links) {
  while (hops.size() >= sizeof(rtnexthop)) {
    rtnexthop hop{};
    std::memcpy(&hop, hops.data(), sizeof hop);
    if (hop.rtnh_len < sizeof hop || hop.rtnh_len > hops.size()) return;
    links.insert(static_cast<std::uint32_t>(hop.rtnh_ifindex));
    hops = hops.subspan(hop.rtnh_len);
  }
}

Result<void> add_default_route_links(netlink::Socket& socket, Family family,
                                     std::set<std::uint32_t>& links) {
  rtmsg header{};
  header.rtm_family = rtnl::address_family(family);
  netlink::Writer query;
  query.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  query.end();
  const auto add = [&links](const netlink::Message& message) {
    const auto route = message.fixed<rtmsg>();
    if (!route || route->rtm_dst_len != 0 || route->rtm_type != RTN_UNICAST) return;
    if (route->rtm_protocol == routes::kOverlay) return;
    const netlink::Bytes attributes = message.attributes(sizeof(rtmsg));
    if (const auto link = netlink::find(attributes, RTA_OIF).u32()) links.insert(*link);
    add_next_hop_links(netlink::find(attributes, RTA_MULTIPATH).value, links);
  };
  const auto done = socket.dump(
      query.bytes(), [] {}, add);
  return done || rtnl::is_unsupported(done.error()) ? Result<void>{} : done;
}

}  // namespace

Result<std::vector<std::string>> find_uplink_names(const std::vector<IpAddress>& node) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  const auto addresses = rtnl::addresses(*socket, std::nullopt);
  if (!addresses) return addresses.error();
  std::set<std::uint32_t> links;
  for (const rtnl::Address& own : *addresses) {
    if (std::ranges::contains(node, own.address)) links.insert(own.link);
  }
  for (const Family family : {Family::v4, Family::v6}) {
    if (const auto done = add_default_route_links(*socket, family, links); !done) {
      return done.error();
    }
  }
  links.erase(rtnl::kLoopback);  // the host's own connections to VIPs can arrive there
  std::vector<std::string> names;
  for (const std::uint32_t index : links) {
    const auto found = rtnl::find_link(*socket, index);
    if (!found) return found.error();
    const std::optional<rtnl::Link>& link = *found;
    if (link && link->kind != "bridge" && link->kind != "openvswitch") names.push_back(link->name);
  }
  std::ranges::sort(names);
  return names;
}

}  // namespace muster::lb
