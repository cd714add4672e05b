#include "lb/io/kernel/route_table.hpp"

#include <cerrno>
#include <functional>

#include <linux/rtnetlink.h>

#include "lb/io/kernel/routes_message.hpp"

namespace muster::lb::routes {
namespace {

/// A field that is 0 matches every route.
struct RouteFilter {
  std::uint8_t type = 0;
  std::uint8_t protocol = 0;
};

IpAddress unspecified_address(Family family) {
  return family == Family::v4 ? IpAddress{IpAddress::V4{}} : IpAddress{IpAddress::V6{}};
}

Result<void> for_each_route(netlink::Socket& socket, Family family, const RouteFilter& filter,
                            const std::function<void(const RouteEntry&)>& visit) {
  rtmsg header{};
  header.rtm_family = af_of(family);
  header.rtm_type = filter.type;
  header.rtm_protocol = filter.protocol;
  netlink::Writer out;
  out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  out.end();
  return socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto route = parse_route_entry(message);
    // Before Linux 4.20, the kernel ignores the filter.
    if (!route || route->destination.address.family() != family) return;
    if (filter.type != 0 && route->type != filter.type) return;
    if (filter.protocol != 0 && route->protocol != filter.protocol) return;
    visit(*route);
  });
}

}  // namespace

std::optional<RouteEntry> parse_route_entry(const netlink::Message& message) {
  const int type = message.header.nlmsg_type;
  const auto header = message.fixed<rtmsg>();
  if ((type != RTM_NEWROUTE && type != RTM_DELROUTE) || !header) return std::nullopt;
  if (header->rtm_family != AF_INET && header->rtm_family != AF_INET6) return std::nullopt;
  if ((header->rtm_flags & RTM_F_CLONED) != 0) return std::nullopt;  // a cached path MTU
  const Family family = header->rtm_family == AF_INET ? Family::v4 : Family::v6;
  const netlink::Bytes attributes = message.attributes(sizeof(rtmsg));
  const auto address = address_of(netlink::find(attributes, RTA_DST).value);
  const netlink::Bytes metrics = netlink::find(attributes, RTA_METRICS).value;
  return RouteEntry{
      .destination = {address.value_or(unspecified_address(family)), header->rtm_dst_len},
      .type = header->rtm_type,
      .protocol = header->rtm_protocol,
      .table = netlink::find(attributes, RTA_TABLE).u32().value_or(header->rtm_table),
      .interface = netlink::find(attributes, RTA_OIF).u32().value_or(0),
      .mtu = netlink::find(metrics, RTAX_MTU).u32().value_or(0)};
}

Result<std::vector<Prefix>> rejected_prefixes(netlink::Socket& socket, const Prefix& range) {
  std::vector<Prefix> prefixes;
  const auto collect = [&](const RouteEntry& route) {
    // The route to the range already takes precedence over a shorter prefix.
    if (route.table == RT_TABLE_MAIN && route.destination.length >= range.length &&
        range.contains(route.destination.address)) {
      prefixes.push_back(route.destination);
    }
  };
  for (const int type : {RTN_BLACKHOLE, RTN_UNREACHABLE, RTN_PROHIBIT}) {
    const RouteFilter filter{.type = static_cast<std::uint8_t>(type)};
    const auto done = for_each_route(socket, range.address.family(), filter, collect);
    if (!done) return done.error();
  }
  return prefixes;
}

Uplink find_tunnel(netlink::Socket& socket, Family family) {
  Uplink tunnel;
  const RouteFilter filter{.type = RTN_UNICAST, .protocol = kOverlay};
  // A failed dump is repeated at the next reconciliation.
  (void)for_each_route(socket, family, filter, [&tunnel](const RouteEntry& route) {
    tunnel.interface = route.interface;
    if (route.mtu != 0 && (tunnel.mtu == 0 || route.mtu < tunnel.mtu)) tunnel.mtu = route.mtu;
  });
  return tunnel;
}

/// Looks up a documentation address (RFC 5737, RFC 3849), which avoids dumping a large table.
bool has_default_route(netlink::Socket& socket, Family family) {
  const Prefix probe = *Prefix::parse(family == Family::v4 ? "203.0.113.1" : "2001:db8::1");
  rtmsg header{};
  header.rtm_family = af_of(family);
  header.rtm_dst_len = probe.length;
  header.rtm_flags = RTM_F_FIB_MATCH;
  netlink::Writer out;
  out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), header);
  out.attribute(RTA_DST, probe.address.octets());
  out.end();
  bool found = false;
  const auto done = socket.request(out.bytes(), [&found](const netlink::Message& message) {
    const auto route = parse_route_entry(message);
    found = route && route->type == RTN_UNICAST && route->destination.length == 0;
  });
  return done && found;
}

Result<std::vector<Route>> fallback_routes(netlink::Socket& socket, std::set<IpAddress> addresses,
                                           const IpAddress& source, const Uplink& uplink) {
  std::vector<Route> result;
  if (addresses.empty()) return result;
  std::uint32_t interface = uplink.interface;
  const auto done = for_each_route(socket, source.family(), {}, [&](const RouteEntry& route) {
    if (route.protocol == kNft || route.protocol == kIpvs) return;
    if (route.type != RTN_UNICAST && route.type != RTN_LOCAL) return;
    if (interface <= kLoopback && route.type == RTN_UNICAST) interface = route.interface;
    addresses.erase(addresses.lower_bound(route.destination.address),
                    addresses.upper_bound(route.destination.last()));
  });
  if (!done) return done.error();
  for (const IpAddress& address : addresses) {
    result.push_back({.destination = Prefix::whole(address),
                      .source = source,
                      .table = RT_TABLE_MAIN,
                      .interface = interface == 0 ? kLoopback : interface,
                      .mtu = uplink.mtu,
                      .advmss = segment_size(uplink, source.family())});
  }
  return result;
}

}  // namespace muster::lb::routes
