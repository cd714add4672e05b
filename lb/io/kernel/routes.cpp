#include "lb/io/kernel/routes.hpp"

#include <algorithm>
#include <cerrno>
#include <set>

#include <linux/rtnetlink.h>

#include "lb/io/kernel/route_table.hpp"
#include "lb/io/kernel/routes_message.hpp"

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

std::optional<Route> read_route(const netlink::Message& message, Family family, std::uint8_t mark) {
  const auto header = message.fixed<rtmsg>();
  if (message.header.nlmsg_type != RTM_NEWROUTE || !header) return std::nullopt;
  if (header->rtm_protocol != mark || header->rtm_family != af_of(family)) return std::nullopt;
  const netlink::Bytes attributes = message.attributes(sizeof(rtmsg));
  auto destination = address_of(netlink::find(attributes, RTA_DST).value);
  if (!destination) {
    destination = family == Family::v4 ? IpAddress{IpAddress::V4{}} : IpAddress{IpAddress::V6{}};
  }
  const netlink::Bytes metrics = netlink::find(attributes, RTA_METRICS).value;
  return Route{.destination = {*destination, header->rtm_dst_len},
               .source = address_of(netlink::find(attributes, RTA_PREFSRC).value),
               .table = netlink::find(attributes, RTA_TABLE).u32().value_or(header->rtm_table),
               .interface = netlink::find(attributes, RTA_OIF).u32().value_or(0),
               .mtu = netlink::find(metrics, RTAX_MTU).u32().value_or(0),
               .advmss = netlink::find(metrics, RTAX_ADVMSS).u32().value_or(0),
               .local = header->rtm_type == RTN_LOCAL};
}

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
    rtmsg header{};
    header.rtm_family = af_of(family);
    header.rtm_protocol = mark;  // with strict checking the kernel leaves out all others
    netlink::Writer out;
    out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
    out.end();
    const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
      const auto route = read_route(message, family, mark);
      if (route && found.size() < kMaxRoutes) found.push_back(*route);
    });
    // A kernel without IPv6 has no routes of it.
    if (!done && done.error().value() != EAFNOSUPPORT && done.error().value() != EOPNOTSUPP &&
        done.error().value() != ENOENT) {
      return done.error();
    }
  }
  return found;
}

Result<std::size_t> change(netlink::Socket& socket, std::uint8_t mark, const Route& route,
                           Action action) {
  const bool add = action != Action::remove;
  rtmsg header{};
  header.rtm_family = af_of(route.destination.address.family());
  header.rtm_dst_len = route.destination.length;
  header.rtm_table = static_cast<unsigned char>(route.table < 256 ? route.table : RT_TABLE_COMPAT);
  header.rtm_protocol = mark;
  header.rtm_type = route.local ? RTN_LOCAL : RTN_UNICAST;
  if (!add) {
    header.rtm_scope = RT_SCOPE_NOWHERE;
  } else if (route.destination.address.is_v4()) {
    header.rtm_scope = route.local ? RT_SCOPE_HOST : RT_SCOPE_LINK;
  }

  netlink::Writer out;
  const bool first = route.table == RT_TABLE_LOCAL;
  const int flags = !add                        ? 0
                    : action == Action::replace ? NLM_F_CREATE | NLM_F_REPLACE
                    : first                     ? NLM_F_CREATE
                                                : NLM_F_CREATE | NLM_F_EXCL;
  out.begin(add ? RTM_NEWROUTE : RTM_DELROUTE,
            static_cast<std::uint16_t>(NLM_F_REQUEST | NLM_F_ACK | flags), socket.next_sequence(),
            header);
  out.attribute(RTA_DST, route.destination.address.octets());
  out.u32(RTA_TABLE, route.table);
  if (route.interface != 0) out.u32(RTA_OIF, route.interface);
  if (add && first && route.destination.address.is_v6()) out.u32(RTA_PRIORITY, kFirst);
  if (add && !first && route.interface > kLoopback) out.u32(RTA_PRIORITY, kLast);
  if (add && route.source) out.attribute(RTA_PREFSRC, route.source->octets());
  if (add && (route.mtu != 0 || route.advmss != 0)) {
    out.nest(RTA_METRICS, [&] {
      if (route.mtu != 0) out.u32(RTAX_MTU, route.mtu);
      if (route.advmss != 0) out.u32(RTAX_ADVMSS, route.advmss);
    });
  }
  out.end();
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
  for (const Route& route : there) {
    if (!ways.contains(way_of(route))) tally.add(change(socket, mark, route, Action::remove));
  }
  for (const Route& route : wish) {
    if (there.contains(route)) continue;
    // Where it is the same way otherwise, there is no moment without a route.
    const bool known = ways_there.contains(way_of(route));
    tally.add(change(socket, mark, route, known ? Action::replace : Action::add));
  }
  return tally.result();
}

Result<std::vector<Prefix>> taken_by_others(netlink::Socket& socket, const Prefix& range) {
  rtmsg header{};
  header.rtm_family = af_of(range.address.family());
  header.rtm_table = RT_TABLE_LOCAL;
  header.rtm_type = RTN_LOCAL;  // with strict checking the kernel leaves out the rest
  netlink::Writer out;
  out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  out.end();
  std::set<Prefix> found;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto route = message.fixed<rtmsg>();
    if (message.header.nlmsg_type != RTM_NEWROUTE || !route) return;
    if (route->rtm_type != RTN_LOCAL || found.size() >= kMaxRoutes) return;
    if (route->rtm_protocol == kNft || route->rtm_protocol == kIpvs) return;
    const netlink::Bytes attributes = message.attributes(sizeof(rtmsg));
    const auto address = address_of(netlink::find(attributes, RTA_DST).value);
    if (!address) return;
    const Prefix destination{*address, route->rtm_dst_len};
    if (destination.contains(range.address)) {
      found.insert(range);
    } else if (range.contains(*address)) {
      found.insert(destination);
    }
  });
  if (!done) return done.error();
  const auto rejected = rejected_prefixes(socket, range);
  if (!rejected) return rejected.error();
  found.insert(rejected->begin(), rejected->end());
  return std::vector<Prefix>{found.begin(), found.end()};
}

Result<std::vector<std::uint32_t>> bridges(netlink::Socket& socket) {
  netlink::Writer out;
  out.begin(RTM_GETLINK, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), ifinfomsg{});
  out.nest(IFLA_LINKINFO, [&] { out.text(IFLA_INFO_KIND, "bridge"); });
  out.end();
  std::vector<std::uint32_t> found;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto link = message.fixed<ifinfomsg>();
    if (message.header.nlmsg_type != RTM_NEWLINK || !link || link->ifi_index <= 0) return;
    const netlink::Bytes info =
        netlink::find(message.attributes(sizeof(ifinfomsg)), IFLA_LINKINFO).value;
    if (netlink::find(info, IFLA_INFO_KIND).text() == "bridge") {
      found.push_back(static_cast<std::uint32_t>(link->ifi_index));
    }
  });
  if (!done) return done.error();
  std::sort(found.begin(), found.end());
  return found;
}

std::vector<BridgePort> container_ports(netlink::Socket& socket) {
  netlink::Writer out;
  out.begin(RTM_GETLINK, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), ifinfomsg{});
  out.nest(IFLA_LINKINFO, [&] { out.text(IFLA_INFO_KIND, "veth"); });
  out.end();
  std::vector<BridgePort> found;
  (void)socket.request(out.bytes(), [&](const netlink::Message& message) {
    const netlink::Bytes link = message.attributes(sizeof(ifinfomsg));
    const netlink::Bytes info = netlink::find(link, IFLA_LINKINFO).value;
    if (message.header.nlmsg_type != RTM_NEWLINK ||
        netlink::find(info, IFLA_INFO_KIND).text() != "veth" ||
        netlink::find(info, IFLA_INFO_SLAVE_KIND).text() != "bridge") {
      return;
    }
    const netlink::Bytes port = netlink::find(info, IFLA_INFO_SLAVE_DATA).value;
    found.push_back({std::string{netlink::find(link, IFLA_IFNAME).text()},
                     netlink::find(port, IFLA_BRPORT_MODE).u8() == 1});
  });
  return found;
}

}  // namespace muster::lb::routes
