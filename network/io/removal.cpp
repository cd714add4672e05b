#include "network/io/removal.hpp"

#include <algorithm>
#include <cerrno>
#include <net/if.h>
#include <optional>
#include <set>
#include <sys/socket.h>
#include <utility>

#include <linux/rtnetlink.h>

#include "base/io/netlink.hpp"
#include "base/io/nft/fields.hpp"
#include "base/prefix.hpp"
#include "base/text.hpp"
#include "network/core/addresses.hpp"
#include "network/io/direct_guard.hpp"
#include "network/io/links.hpp"
#include "network/io/policy_table.hpp"
#include "network/io/rules.hpp"
#include "network/io/tunnel.hpp"
#include "network/io/tunnel_guard.hpp"

namespace muster::network {
namespace {

struct Routes {
  std::vector<Prefix> own;  // this node's subnets, from their blackhole routes
  std::vector<std::pair<Prefix, std::string>> others;  // routes to interfaces that are up
};

Result<Routes> read_routes(netlink::Socket& socket) {
  Routes routes;
  const auto done = links::each_route(
      socket, Family::v4, [&routes](const rtmsg& route, netlink::Bytes attributes) {
        netlink::Bytes bytes = netlink::find(attributes, RTA_DST).value;
        const auto to = nft::read_address(bytes, Family::v4);
        if (!to) return;
        const Prefix range{*to, route.rtm_dst_len};
        if (route.rtm_protocol == kRouteProtocol) {
          if (route.rtm_type == RTN_BLACKHOLE) routes.own.push_back(range);
          return;
        }
        // A bridge without containers is down.
        const bool up = (route.rtm_flags & (RTNH_F_LINKDOWN | RTNH_F_DEAD)) == 0;
        char name[IF_NAMESIZE] = "";
        const auto index = netlink::find(attributes, RTA_OIF).u32().value_or(0);
        if (!up || route.rtm_type != RTN_UNICAST || ::if_indextoname(index, name) == nullptr) {
          return;
        }
        routes.others.emplace_back(range, name);
      });
  if (!done) return done.error();
  return routes;
}

/// Returns muster-cni's interfaces, and the bridges in this node's subnets.
Result<std::vector<std::string>> find_users(netlink::Socket& socket) {
  std::set<std::string> users;
  const auto links = links::veths(socket);
  if (!links) return links.error();
  for (const links::Link& link : *links) {
    if (parse_container_interface(link.name) && link.alias != links::kDeletingAlias)
      users.insert(link.name);
  }
  const auto routes = read_routes(socket);
  if (!routes) return routes.error();
  for (const auto& other : routes->others) {
    const Prefix& range = other.first;
    const std::string& device = other.second;
    const bool inside = std::ranges::any_of(routes->own, [&range](const Prefix& subnet) {
      return range.length >= subnet.length && subnet.contains(range.address);
    });
    if (inside && !parse_container_interface(device)) users.insert(device);
  }
  return std::vector<std::string>{users.begin(), users.end()};
}

}  // namespace

std::string abbreviated_list(const std::vector<std::string>& words) {
  constexpr std::size_t kShown = 3;
  return some_of(words, kShown);
}

Result<Removal> remove_from_kernel() {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  auto users = find_users(*socket);
  if (!users) return users.error();
  Removal done;
  if (!users->empty()) {
    done.users = *std::move(users);
    return done;
  }
  auto tunnel = Tunnel::open();
  if (!tunnel) return tunnel.error();
  const auto entries = tunnel->remove();
  if (!entries) return entries.error();
  if (*entries > 0) done.removed.push_back("tunnel " + std::string{kTunnelDevice});
  auto guard = TunnelGuard::open();
  auto rules = Rules::open();
  if (!guard || !rules) return guard ? rules.error() : guard.error();
  auto tables = netlink::Socket::open(NETLINK_NETFILTER);
  if (!tables) return tables.error();
  for (const auto& [gone, what] :
       {std::pair{guard->remove(), "nftables table muster_tunnel"},
        std::pair{rules->remove_all(), "nftables table muster_net"},
        std::pair{remove_tables(*tables, kDirectTable), "nftables table muster_direct"},
        std::pair{remove_tables(*tables, kPolicyTable), "nftables table muster_policy"}}) {
    if (!gone) return gone.error();
    if (*gone > 0) done.removed.emplace_back(what);
  }
  return done;
}

}  // namespace muster::network
