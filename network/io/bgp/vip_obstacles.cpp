#include "network/io/bgp/vip_obstacles.hpp"

#include <algorithm>
#include <set>

#include "base/io/rtnetlink.hpp"
#include "base/io/sysctl.hpp"
#include "network/core/bgp.hpp"

namespace muster::network {
namespace {

std::set<std::uint32_t> receiving_links(netlink::Socket& socket, const std::vector<Prefix>& clients,
                                        const std::vector<IpAddress>& node_addresses) {
  const IpAddress any_client = rtnl::remote_address(Family::v4);  // the route to 0.0.0.0 is local
  std::set<std::uint32_t> links;
  for (const Prefix& range : clients) {
    if (!range.address.is_v4()) continue;
    const auto route = rtnl::route_to(socket, range.length == 0 ? any_client : range.address);
    if (route) links.insert(route->link);
  }
  if (const auto addresses = rtnl::addresses(socket, Family::v4)) {
    for (const rtnl::Address& own : *addresses) {
      if (std::ranges::count(node_addresses, own.address) > 0) links.insert(own.link);
    }
  }
  links.erase(rtnl::kLoopback);
  return links;
}

std::optional<VipObstacle> check_receiving_links(netlink::Socket& socket, Family family,
                                                 const std::set<std::uint32_t>& links) {
  auto setting = disabled_forwarding(family);
  for (const std::uint32_t index : links) {
    const auto link = rtnl::find_link(socket, index);
    if (!setting && link && *link) setting = disabled_forwarding(family, (*link)->name);
  }
  if (!setting) return std::nullopt;
  return VipObstacle{"IP forwarding is disabled", "run: sysctl -w " + *setting + "=1"};
}

/// Without a record, BIRD does not run, announces no VIPs, or has an earlier release's file.
std::optional<VipObstacle> check_bird_range(netlink::Socket& socket, const Prefix& vip_range) {
  const auto records =
      rtnl::routes(socket, vip_range.address.family(),
                   {.table = kBirdRangeTable, .type = RTN_UNREACHABLE, .protocol = RTPROT_BIRD});
  if (!records || records->empty() ||
      std::ranges::count(*records, vip_range, &rtnl::Route::destination) > 0) {
    return std::nullopt;
  }
  return VipObstacle{"BIRD's configuration has the VIP range " +
                         records->front().destination.to_string() + " instead of " +
                         vip_range.to_string(),
                     "generate it again: muster network bird --vips ..."};
}

}  // namespace

std::optional<VipObstacle> find_vip_obstacle(const Prefix& vip_range,
                                             const std::vector<Prefix>& clients,
                                             const std::vector<IpAddress>& node_addresses) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return std::nullopt;
  const auto links = receiving_links(*socket, clients, node_addresses);
  if (auto found = check_receiving_links(*socket, vip_range.address.family(), links)) return found;
  return check_bird_range(*socket, vip_range);
}

}  // namespace muster::network
