#include <algorithm>
#include <utility>

#include "base/io/vxlan/next_hops.hpp"
#include "network/io/overlay/tunnel.hpp"
#include "network/io/overlay/tunnel_messages.hpp"

// Reads the device's entries, and writes its routes.
namespace muster::network::tunnel {
namespace {

/// The lowest precedence, so that the route can coexist with an operator's route for the range.
constexpr std::uint32_t kUnreachableMetric = 0x7FFFFFFF;
constexpr std::uint32_t kDefaultMetric6 = 1024;

template <class T>
void sort_entries(std::vector<T>& list) {
  std::ranges::sort(list);
  list.erase(std::unique(list.begin(), list.end()), list.end());
}

TunnelRoute to_tunnel_route(const rtnl::Route& entry, std::uint32_t index) {
  TunnelRoute route{.to = entry.destination, .gateway = {}, .source = {}, .mtu = 0};
  route.unreachable = entry.type == RTN_UNREACHABLE;
  if (route.unreachable) return route;
  const bool is_default = entry.destination.address.is_v6() && entry.metric == kDefaultMetric6;
  route.metric = is_default ? 0 : entry.metric;
  if (entry.type == RTN_BLACKHOLE) return route;
  route.gateway = entry.gateway;
  route.source = entry.source;
  route.mtu = entry.mtu;
  route.device = entry.link == index && entry.gateway ? 0 : entry.link;
  return route;
}

}  // namespace

Result<void> read_entries(netlink::Socket& socket, std::uint32_t index, TunnelPlan& out) {
  out.addresses.clear();
  out.routes.clear();
  for (const Family family : {Family::v4, Family::v6}) {
    const auto addresses = rtnl::addresses(socket, family, index);
    const auto routes = rtnl::routes(socket, family, {.protocol = kRouteProtocol});
    if (!addresses || !routes) return addresses ? routes.error() : addresses.error();
    for (const rtnl::Address& one : *addresses) {
      if (one.link == index && !one.address.is_link_local()) out.addresses.push_back(one.address);
    }
    for (const rtnl::Route& route : *routes) {
      if (route.destination.length > 0) out.routes.push_back(to_tunnel_route(route, index));
    }
  }
  auto next_hops = vxlan::read_next_hops(socket, index);
  if (!next_hops) return next_hops.error();
  out.neighbors = std::move(next_hops->neighbors);
  out.fdb_entries = std::move(next_hops->fdb_entries);
  sort_entries(out.addresses);
  sort_entries(out.routes);
  return {};
}

void write_route(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                 const TunnelRoute& route, Change change) {
  const bool add = change != Change::remove;
  rtnl::Route entry{.destination = route.to, .metric = route.metric, .protocol = kRouteProtocol};
  if (!forwards(route)) entry.type = RTN_BLACKHOLE;
  if (route.unreachable) {
    entry.type = RTN_UNREACHABLE;
    entry.metric = kUnreachableMetric;
  }
  if (add && route.gateway) {
    entry.gateway = route.gateway;
    entry.source = route.source;
    entry.link = route.device != 0 ? route.device : index;
    entry.mtu = route.mtu;
    entry.flags = RTNH_F_ONLINK;
  }
  const int flags = change == Change::add       ? NLM_F_CREATE | NLM_F_EXCL
                    : change == Change::replace ? NLM_F_CREATE | NLM_F_REPLACE
                                                : 0;
  rtnl::write_route(out, socket, add ? RTM_NEWROUTE : RTM_DELROUTE, flags, entry);
}

}  // namespace muster::network::tunnel
