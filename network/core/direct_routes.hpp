#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "network/core/tunnel_plan.hpp"

/// Routes that carry container traffic to another node without encapsulation.
namespace muster::network {

/// The values of `network.direct`.
enum class DirectMode : std::uint8_t { off, segment, routed };
std::optional<DirectMode> parse_direct_mode(std::string_view text);

/// A node's announcement that it accepts direct traffic.
struct DirectOffer {
  DirectMode mode = DirectMode::segment;
  Mac mac{};                               // of the interface that has the node's address
  std::optional<IpAddress> address6 = {};  // of that interface; may be link-local
  friend bool operator==(const DirectOffer&, const DirectOffer&) = default;
};
/// Returns text such as `segment 02a1b2c3d4e5 fe80::1`.
std::string encode(const DirectOffer& offer);
/// Ignores further words, which later versions may add.
std::optional<DirectOffer> decode_direct_offer(std::string_view text);

/// Why a node is reached directly (`verified`) or through the tunnel (all other values).
enum class PathReason : std::uint8_t {
  verified,
  probing,
  no_response,
  other_segment,
  no_route,
  blocked_locally,
  not_offered,
  daemon_down,
};
inline constexpr std::size_t kPathReasonCount = 8;
/// Returns `direct` or `tunnel`.
constexpr std::string_view path_name(PathReason reason) {
  return reason == PathReason::verified ? "direct" : "tunnel";
}
/// Returns the name that the API and the metrics use.
std::string_view to_string(PathReason reason);
/// Returns an explanation for users.
std::string_view describe(PathReason reason);

/// The kernel's route to an address.
struct UnderlayRoute {
  std::uint32_t device = 0;  // 0 if there is no route
  std::optional<IpAddress> gateway = {};
};

struct NextHopInput {
  DirectOffer local;
  std::uint32_t uplink = 0;  // the index of the interface that has this node's address
  IpAddress node;
  DirectOffer remote;
  UnderlayRoute to_node;
  UnderlayRoute to_address6;  // unused if the remote address is link-local
};
struct NextHops {
  IpAddress v4;                 // for IPv4 subnets; an IPv6 address if the nodes use IPv6
  std::optional<IpAddress> v6;  // without it, IPv6 subnets stay in the tunnel
};
/// Returns the next hops of the direct routes to a node, or the reason why there are none.
Result<NextHops, PathReason> choose_next_hops(const NextHopInput& input);

/// Returns the plan's routes through the tunnel, by the node that they lead to.
std::map<IpAddress, std::vector<TunnelRoute>> routes_by_node(const TunnelPlan& plan);

/// Returns the direct counterparts of a node's tunnel routes. They keep the tunnel's MTU, so that a
/// fallback never shrinks a path.
std::vector<TunnelRoute> direct_counterparts(const std::vector<TunnelRoute>& tunnel_routes,
                                             const NextHops& hops, std::uint32_t uplink,
                                             std::uint32_t tunnel_mtu);

/// The metric of the route that is not in use. Probes select it by its interface.
inline constexpr std::uint32_t kStandbyMetric = 2048;

/// Adds direct routes to a plan. Those with metric 0 put their tunnel route on standby.
void add_direct_routes(TunnelPlan& plan, const std::vector<TunnelRoute>& direct);
/// Reverts add_direct_routes().
void remove_direct_routes(TunnelPlan& plan);

}  // namespace muster::network
