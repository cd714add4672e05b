#include "daemon/network/direct_routing.hpp"

#include <algorithm>

#include "cluster/core/network_part.hpp"
#include "network/core/previous_ranges.hpp"

namespace muster::daemon {
namespace {

/// A node keeps its subnet for a while after it leaves a network, but no longer responds there.
bool is_in_announced_network(const Prefix& subnet, const network::NodeFile& node,
                             const cluster::NetworkPart& part) {
  return std::ranges::any_of(node.networks, [&](const network::NodeNetwork& network) {
    const bool contains = network.cluster.contains(subnet.address) ||
                          (network.cluster6 && network.cluster6->contains(subnet.address));
    return contains && part.find(network::configured_name(network.name)) != nullptr;
  });
}

}  // namespace

bool DirectRouting::refresh(const std::string& mode, const IpAddress& self) {
  const auto before = std::pair{mode_, uplink_};
  mode_ = network::parse_direct_mode(mode).value_or(network::DirectMode::off);
  uplink_ = is_enabled() ? network::find_uplink(self) : std::nullopt;
  return before != std::pair{mode_, uplink_};
}

/// Returns the live nodes that offer direct routes. Also collects the MAC addresses of nodes whose
/// daemon is down, because their routes may still be direct.
DirectRouting::Peers DirectRouting::read_offers(const std::vector<Member>& members,
                                                const network::OverlaySpec& spec,
                                                network::DirectSenders& senders) {
  Peers peers;
  auto tunnel_routes = network::routes_by_node(spec.plan);
  for (const Member& member : members) {
    const auto part = cluster::network_part(member);
    if (!part || !tunnel_routes.contains(part->address)) continue;
    const auto offer = network::decode_direct_offer(part->direct);
    if (offer) senders.macs.insert(offer->mac);
    if (member.status != MemberStatus::alive) continue;
    live_nodes_.insert(part->address);
    if (!offer) continue;
    std::vector<network::TunnelRoute>& routes = tunnel_routes[part->address];
    std::erase_if(routes, [&](const network::TunnelRoute& route) {
      return !is_in_announced_network(route.to, spec.node, *part);
    });
    peers[part->address] = {*offer, routes};
  }
  senders.is_complete = live_nodes_.size() == spec.plan.members.size();
  return peers;
}

void DirectRouting::add_to(network::OverlaySpec& spec, const std::vector<Member>& members,
                           const network::Overlay::Status* kernel) {
  offer_.reset();
  live_nodes_.clear();
  if (!uplink_) return router_.set_peers({}, {});
  spec.node.direct_interface = uplink_->name;
  spec.uplink = uplink_->index;
  network::DirectSenders senders;
  Peers peers = read_offers(members, spec, senders);
  if (mode_ == network::DirectMode::segment) spec.direct_senders = std::move(senders);
  const bool accepts = kernel != nullptr && kernel->ready && kernel->direct_problems &&
                       kernel->direct_problems->empty();
  if (!accepts) return router_.set_peers({}, {});
  offer_ = network::DirectOffer{mode_, uplink_->mac, uplink_->address6};
  router_.set_peers({*offer_, uplink_->index, spec.plan.mtu}, std::move(peers));
  network::add_direct_routes(spec.plan, router_.routes());
}

network::PathReason DirectRouting::reason(const IpAddress& node) const {
  if (!offer_) return network::PathReason::blocked_locally;
  if (const auto probed = router_.reason(node)) return *probed;
  return live_nodes_.contains(node) ? network::PathReason::not_offered
                                    : network::PathReason::daemon_down;
}

std::string DirectRouting::describe_path(const IpAddress& node) const {
  if (!uplink_) return "this node's address is not on an Ethernet interface";
  return router_.reason(node) ? router_.describe_path(node) : std::string{describe(reason(node))};
}

}  // namespace muster::daemon
