#include "lb/io/kernel/routes.hpp"

#include <algorithm>
#include <cerrno>
#include <set>

#include "base/io/rtnetlink.hpp"
#include "lb/io/kernel/route_table.hpp"

namespace muster::lb::routes {
namespace {

/// Ours are two, one for each Vip that another program has a route to, and for IPVS one for each
/// outside the range. What others make is not followed without end.
constexpr std::size_t kMaxRoutes = 100'000;

/// In table `local` ours come first. By IPv6 the number says so, which is 1024 where none is given;
/// by IPv4 the newest is the first of its kind, unless the kernel is asked to refuse a second.
constexpr std::uint32_t kFirst = 1;

/// The metric of fallback_routes(), so that a route to the same address can still be added.
constexpr std::uint32_t kLast = 0xFFFF'FF00;

Route way_of(Route route) {
  route.source.reset();
  route.mtu = route.advmss = 0;
  return route;
}

std::set<Route> without_sources(const std::set<Route>& routes) {
  std::set<Route> ways;
  for (const Route& route : routes) ways.insert(way_of(route));
  return ways;
}

}  // namespace

Result<std::vector<Route>> ours(netlink::Socket& socket, std::uint8_t mark) {
  std::vector<Route> found;
  for (const Family family : {Family::v4, Family::v6}) {
    const auto all = rtnl::routes(socket, family, {.protocol = mark});
    if (!all) return all.error();
    for (const rtnl::Route& route : *all) {
      if (found.size() == kMaxRoutes) break;
      found.push_back({route.destination, route.source, route.table, route.link, route.mtu,
                       route.advmss, route.type == RTN_LOCAL});
    }
  }
  return found;
}

Result<std::size_t> change(netlink::Socket& socket, std::uint8_t mark, const Route& route,
                           Action action) {
  const bool add = action != Action::remove;
  const bool first = route.table == RT_TABLE_LOCAL;
  rtnl::Route entry{.destination = route.destination,
                    .source = route.source,
                    .link = route.interface,
                    .table = route.table,
                    .mtu = route.mtu,
                    .advmss = route.advmss,
                    .protocol = mark};
  if (route.local) entry.type = RTN_LOCAL;
  if (route.destination.address.is_v4()) entry.scope = route.local ? RT_SCOPE_HOST : RT_SCOPE_LINK;
  if (add && first && route.destination.address.is_v6()) entry.metric = kFirst;
  if (add && !first && route.interface > kLoopback) entry.metric = kLast;
  netlink::Writer out;
  const int flags = !add                        ? 0
                    : action == Action::replace ? NLM_F_CREATE | NLM_F_REPLACE
                    : first                     ? NLM_F_CREATE
                                                : NLM_F_CREATE | NLM_F_EXCL;
  rtnl::write_route(out, socket, add ? RTM_NEWROUTE : RTM_DELROUTE, NLM_F_ACK | flags, entry);
  const auto done = socket.transact(out.bytes());
  if (done) return std::size_t{1};
  if (done.error().value() == (add ? EEXIST : ESRCH)) return std::size_t{0};
  return done.error();
}

Result<std::size_t> put(netlink::Socket& socket, std::uint8_t mark,
                        const std::vector<Route>& wanted) {
  const auto found = ours(socket, mark);
  if (!found) return found.error();
  const std::set<Route> there{found->begin(), found->end()};
  const std::set<Route> wish{wanted.begin(), wanted.end()};
  const std::set<Route> ways_there = without_sources(there);
  const std::set<Route> ways = without_sources(wish);
  Tally tally;
  // An obsolete route stays until the new ones exist, unless one of them has its destination.
  std::set<Prefix> destinations;
  for (const Route& route : wish) destinations.insert(route.destination);
  const auto remove_obsolete = [&](bool is_replaced) {
    for (const Route& route : there) {
      if (ways.contains(way_of(route))) continue;
      if (destinations.contains(route.destination) != is_replaced) continue;
      tally.add(change(socket, mark, route, Action::remove));
    }
  };
  remove_obsolete(true);
  for (const Route& route : wish) {
    if (there.contains(route)) continue;
    // Where it is the same way otherwise, there is no moment without a route.
    const bool known = ways_there.contains(way_of(route));
    tally.add(change(socket, mark, route, known ? Action::replace : Action::add));
  }
  remove_obsolete(false);
  return tally.result();
}

Result<std::vector<Prefix>> taken_by_others(netlink::Socket& socket, const Prefix& range) {
  const auto local =
      rtnl::routes(socket, range.address.family(), {.table = RT_TABLE_LOCAL, .type = RTN_LOCAL});
  if (!local) return local.error();
  std::set<Prefix> found;
  for (const rtnl::Route& route : *local) {
    if (route.protocol == kNft || route.protocol == kIpvs || found.size() >= kMaxRoutes) continue;
    if (route.destination.length > 0 && route.destination.contains(range.address)) {
      found.insert(range);
    } else if (range.contains(route.destination.address)) {
      found.insert(route.destination);
    }
  }
  const auto rejected = rejected_prefixes(socket, range);
  if (!rejected) return rejected.error();
  found.insert(rejected->begin(), rejected->end());
  return std::vector<Prefix>{found.begin(), found.end()};
}

Result<std::vector<std::uint32_t>> bridges(netlink::Socket& socket) {
  const auto links = rtnl::links(socket, "bridge");
  if (!links) return links.error();
  std::vector<std::uint32_t> found;
  for (const rtnl::Link& link : *links) found.push_back(link.index);
  std::sort(found.begin(), found.end());
  return found;
}

std::vector<BridgePort> container_ports(netlink::Socket& socket) {
  std::vector<BridgePort> found;
  const auto links = rtnl::links(socket, "veth");
  if (!links) return found;
  for (const rtnl::Link& link : *links) {
    if (netlink::find(link.info, IFLA_INFO_SLAVE_KIND).text() != "bridge") continue;
    const netlink::Bytes port = netlink::find(link.info, IFLA_INFO_SLAVE_DATA).value;
    found.push_back({link.name, netlink::find(port, IFLA_BRPORT_MODE).u8() == 1});
  }
  return found;
}

Result<std::vector<std::string>> remove_all(netlink::Socket& socket, std::uint8_t mark) {
  const auto found = ours(socket, mark);
  if (!found) return found.error();
  const auto gone = put(socket, mark, {});
  if (!gone && gone.error().value() == EPERM) return Errc::not_permitted;
  if (!gone) return gone.error();
  std::vector<std::string> removed;
  for (const Route& route : *found) {
    removed.push_back("route " + route.destination.to_string() + " (protocol " +
                      std::to_string(mark) + ")");
  }
  return removed;
}

}  // namespace muster::lb::routes
