#include "network/core/direct_routes.hpp"

#include <algorithm>
#include <array>

#include "base/hex.hpp"
#include "base/text.hpp"

namespace muster::network {
namespace {

constexpr std::array<std::string_view, 3> kModeNames{"off", "segment", "routed"};

struct ReasonText {
  std::string_view name;
  std::string_view description;
};
/// In the order of PathReason.
constexpr std::array<ReasonText, kPathReasonCount> kReasonTexts{{
    {"verified", "probes arrive"},
    {"probing", "probing the direct route"},
    {"no_response", "direct probes get no response"},
    {"other_segment", "behind a router; needs network.direct = \"routed\" on both nodes"},
    {"no_route", "not reached through the interface that has this node's address"},
    {"blocked_locally", "this node cannot accept direct traffic"},
    {"not_offered", "the node does not accept direct traffic; run `muster check` there"},
    {"daemon_down", "the node's daemon is unreachable"},
}};

std::optional<IpAddress> next_hop6(const NextHopInput& input) {
  const std::optional<IpAddress>& address = input.remote.address6;
  if (!address || !input.local.address6) return std::nullopt;
  if (address->is_link_local()) return input.to_node.gateway ? std::nullopt : address;
  if (input.to_address6.device != input.uplink) return std::nullopt;
  // A node on the same segment is a neighbor even if its IPv6 prefix differs.
  return input.to_node.gateway ? input.to_address6.gateway.value_or(*address) : *address;
}

}  // namespace

std::optional<DirectMode> parse_direct_mode(std::string_view text) {
  const auto* const found = std::ranges::find(kModeNames, text);
  if (found == kModeNames.end()) return std::nullopt;
  return static_cast<DirectMode>(found - kModeNames.begin());
}

std::string encode(const DirectOffer& offer) {
  std::string text{kModeNames.at(static_cast<std::size_t>(offer.mode))};
  text += ' ' + to_hex(offer.mac);
  return offer.address6 ? text + ' ' + offer.address6->to_string() : text;
}

std::optional<DirectOffer> decode_direct_offer(std::string_view text) {
  const auto words = split(text);
  DirectOffer offer;
  if (words.size() < 2 || words[1].size() != 2 * offer.mac.size()) return std::nullopt;
  offer.mode = parse_direct_mode(words[0]).value_or(DirectMode::off);
  if (offer.mode == DirectMode::off) return std::nullopt;
  for (std::size_t i = 0; i < offer.mac.size(); ++i) {
    const auto byte = parse_number<std::uint8_t>(words[1].substr(2 * i, 2), 16);
    if (!byte) return std::nullopt;
    offer.mac[i] = *byte;
  }
  const auto address = words.size() > 2 ? IpAddress::parse(words[2]) : std::nullopt;
  if (address && address->is_v6() && (address->is_unicast() || address->is_link_local())) {
    offer.address6 = address;
  }
  return offer;
}

std::string_view to_string(PathReason reason) {
  return kReasonTexts.at(static_cast<std::size_t>(reason)).name;
}

std::string_view describe(PathReason reason) {
  return kReasonTexts.at(static_cast<std::size_t>(reason)).description;
}

Result<NextHops, PathReason> choose_next_hops(const NextHopInput& input) {
  if (input.to_node.device != input.uplink) return PathReason::no_route;
  const bool both_routed =
      input.local.mode == DirectMode::routed && input.remote.mode == DirectMode::routed;
  if (input.to_node.gateway && !both_routed) return PathReason::other_segment;
  const IpAddress hop = input.to_node.gateway.value_or(input.node);
  return NextHops{hop, hop.is_v6() ? hop : next_hop6(input)};
}

std::map<IpAddress, std::vector<TunnelRoute>> routes_by_node(const TunnelPlan& plan) {
  std::map<IpAddress, std::vector<TunnelRoute>> routes;
  for (const TunnelRoute& route : plan.routes) {
    if (!route.gateway || route.device != 0) continue;
    const auto neighbor =
        std::ranges::lower_bound(plan.neighbors, *route.gateway, {}, &Neighbor::address);
    if (neighbor == plan.neighbors.end()) continue;
    const auto entry =
        std::ranges::lower_bound(plan.fdb_entries, neighbor->mac, {}, &FdbEntry::mac);
    if (entry != plan.fdb_entries.end()) routes[entry->node].push_back(route);
  }
  return routes;
}

std::vector<TunnelRoute> direct_counterparts(const std::vector<TunnelRoute>& tunnel_routes,
                                             const NextHops& hops, std::uint32_t uplink,
                                             std::uint32_t tunnel_mtu) {
  std::vector<TunnelRoute> direct;
  for (TunnelRoute route : tunnel_routes) {
    route.gateway = route.to.address.is_v4() ? hops.v4 : hops.v6;
    if (!route.gateway || !route.source) continue;  // a probe needs a local address in the network
    route.device = uplink;
    if (route.mtu == 0) route.mtu = tunnel_mtu;
    direct.push_back(route);
  }
  return direct;
}

void add_direct_routes(TunnelPlan& plan, const std::vector<TunnelRoute>& direct) {
  if (direct.empty()) return;
  for (const TunnelRoute& route : direct) {
    const auto tunnel = std::ranges::lower_bound(plan.routes, route.to, {}, &TunnelRoute::to);
    if (route.metric == 0 && tunnel != plan.routes.end()) tunnel->metric = kStandbyMetric;
  }
  plan.routes.insert(plan.routes.end(), direct.begin(), direct.end());
  std::ranges::sort(plan.routes);
}

void remove_direct_routes(TunnelPlan& plan) {
  std::erase_if(plan.routes, [](const TunnelRoute& route) { return route.device != 0; });
  for (TunnelRoute& route : plan.routes) route.metric = 0;
}

}  // namespace muster::network
