#include "lb/io/kernel/route_table.hpp"

#include "base/io/rtnetlink.hpp"

namespace muster::lb::routes {

Result<std::vector<Prefix>> rejected_prefixes(netlink::Socket& socket, const Prefix& range) {
  std::vector<Prefix> prefixes;
  for (const std::uint8_t type :
       {std::uint8_t{RTN_BLACKHOLE}, std::uint8_t{RTN_UNREACHABLE}, std::uint8_t{RTN_PROHIBIT}}) {
    const auto found =
        rtnl::routes(socket, range.address.family(), {.table = RT_TABLE_MAIN, .type = type});
    if (!found) return found.error();
    for (const rtnl::Route& route : *found) {
      // The route to the range already takes precedence over a shorter prefix.
      if (route.destination.length >= range.length && range.contains(route.destination.address)) {
        prefixes.push_back(route.destination);
      }
    }
  }
  return prefixes;
}

Result<std::vector<Prefix>> routed_subnets(netlink::Socket& socket, const Prefix& range) {
  const auto is_routed_subnet = [&range](const rtnl::Route& route) {
    const bool is_own = route.protocol == kNft || route.protocol == kIpvs;
    const bool is_connected = route.link > kLoopback && !route.gateway;
    return !is_own && !is_connected && route.destination.length > range.length &&
           range.contains(route.destination.address);
  };
  const auto found =
      rtnl::routes(socket, range.address.family(),
                   {.table = RT_TABLE_MAIN, .type = RTN_UNICAST, .keep = is_routed_subnet});
  if (!found) return found.error();
  std::set<Prefix> subnets;
  for (const rtnl::Route& route : *found) subnets.insert(route.destination);
  return std::vector<Prefix>{subnets.begin(), subnets.end()};
}

Uplink find_tunnel(netlink::Socket& socket, Family family) {
  Uplink tunnel;
  const auto found = rtnl::routes(socket, family, {.type = RTN_UNICAST, .protocol = kOverlay});
  if (!found) return tunnel;  // the next reconciliation repeats the dump
  for (const rtnl::Route& route : *found) {
    tunnel.interface = route.link;
    if (route.mtu != 0 && (tunnel.mtu == 0 || route.mtu < tunnel.mtu)) tunnel.mtu = route.mtu;
  }
  return tunnel;
}

/// Looks up a documentation address (RFC 5737, RFC 3849), which avoids dumping a large table.
bool has_default_route(netlink::Socket& socket, Family family) {
  const auto probe = IpAddress::parse(family == Family::v4 ? "203.0.113.1" : "2001:db8::1");
  const auto route = rtnl::route_to(socket, *probe, RTM_F_FIB_MATCH);
  return route && route->type == RTN_UNICAST && route->destination.length == 0;
}

Result<std::vector<Route>> fallback_routes(netlink::Socket& socket, std::set<IpAddress> addresses,
                                           const IpAddress& source, const Uplink& uplink) {
  std::vector<Route> result;
  if (addresses.empty()) return result;
  std::uint32_t interface = uplink.interface;
  const auto found = rtnl::routes(socket, source.family());
  if (!found) return found.error();
  for (const rtnl::Route& route : *found) {
    if (route.protocol == kNft || route.protocol == kIpvs) continue;
    if (route.type != RTN_UNICAST && route.type != RTN_LOCAL) continue;
    if (interface <= kLoopback && route.type == RTN_UNICAST) interface = route.link;
    addresses.erase(addresses.lower_bound(route.destination.address),
                    addresses.upper_bound(route.destination.last()));
  }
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
