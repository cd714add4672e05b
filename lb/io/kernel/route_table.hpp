#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "lb/io/kernel/routes.hpp"

/// Queries about the routes that the load balancer does not own.
namespace muster::lb::routes {

/// The rtm_protocol of the overlay network's routes (network/io/overlay/tunnel.hpp).
inline constexpr std::uint8_t kOverlay = 111;

/// Returns the parts of `range` for which the main table has a blackhole, unreachable or prohibit
/// route. connect() fails on such a route before any load balancer rule runs.
Result<std::vector<Prefix>> rejected_prefixes(netlink::Socket& socket, const Prefix& range);

/// Returns the networks strictly inside `range` for which another program has a unicast route in
/// the main table. It omits directly connected networks, which neighbour_in() finds.
Result<std::vector<Prefix>> routed_subnets(netlink::Socket& socket, const Prefix& range);

/// Returns the overlay tunnel's interface and the smallest MTU set on a route through it. Either
/// is 0 if there is none.
Uplink find_tunnel(netlink::Socket& socket, Family family);

bool has_default_route(netlink::Socket& socket, Family family);

/// Returns a host route for each of `addresses` that no other route covers, so that connect()
/// reaches the load balancer rules. An address with a route may belong to a real host, whose other
/// ports must stay reachable.
///
/// The routes use a network interface if there is one. The kernel delivers IPv4 packets that are
/// routed through `lo` locally, so this node's own servers would respond on the other ports.
Result<std::vector<Route>> fallback_routes(netlink::Socket& socket, std::set<IpAddress> addresses,
                                           const IpAddress& source, const Uplink& uplink);

}  // namespace muster::lb::routes
