#include "network/io/direct/direct_router.hpp"

#include <algorithm>
#include <cstring>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <netpacket/packet.h>
#include <spdlog/spdlog.h>
#include <utility>

#include <linux/rtnetlink.h>

#include "base/io/rtnetlink.hpp"
#include "network/core/addresses.hpp"
#include "network/io/overlay/tunnel.hpp"

namespace muster::network {
namespace {

void add_interface_address(const sockaddr& address, Uplink& uplink) {
  if (address.sa_family == AF_PACKET) {
    const auto& link = reinterpret_cast<const sockaddr_ll&>(address);
    uplink.index = static_cast<std::uint32_t>(link.sll_ifindex);
    std::memcpy(uplink.mac.data(), link.sll_addr, uplink.mac.size());
  } else if (address.sa_family == AF_INET6) {
    IpAddress::V6 bytes{};
    std::memcpy(bytes.data(), &reinterpret_cast<const sockaddr_in6&>(address).sin6_addr,
                bytes.size());
    // The kernel lists the newest first, so the last one is the least likely to be temporary.
    const IpAddress found{bytes};
    if (!uplink.address6 || !found.is_link_local()) uplink.address6 = found;
  }
}

}  // namespace

std::optional<Uplink> find_uplink(const IpAddress& node) {
  Uplink uplink{.name = interface_with_address(node)};
  ifaddrs* all = nullptr;
  if (uplink.name.empty() || ::getifaddrs(&all) != 0) return std::nullopt;
  for (const ifaddrs* one = all; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr != nullptr && one->ifa_name == uplink.name) {
      add_interface_address(*one->ifa_addr, uplink);
    }
  }
  ::freeifaddrs(all);
  return uplink.index == 0 ? std::nullopt : std::optional{uplink};
}

void DirectRouter::set_peers(const Local& local, std::map<IpAddress, Peer> peers) {
  const bool local_changed = std::exchange(local_, local) != local;
  for (const auto& entry : peers_) {
    if (peers.contains(entry.first)) continue;
    selector_.set_routes(entry.first, {}, Clock::now());
    obstacles_.erase(entry.first);
  }
  for (const auto& [node, peer] : peers) {
    const auto known = peers_.find(node);
    if (local_changed || known == peers_.end() || known->second != peer) resolve(node, peer);
  }
  peers_ = std::move(peers);
  schedule_tick();
}

UnderlayRoute DirectRouter::look_up(const IpAddress& address) {
  if (!socket_) {
    auto opened = netlink::Socket::open(NETLINK_ROUTE);
    if (!opened) return {};
    socket_.emplace(std::move(*opened));
  }
  const auto route = rtnl::route_to(*socket_, address);
  return route ? UnderlayRoute{route->link, route->gateway} : UnderlayRoute{};
}

/// Derives the peer's direct routes from the routing table. Returns true if they changed.
bool DirectRouter::resolve(const IpAddress& node, const Peer& peer) {
  const auto& address6 = peer.offer.address6;
  const auto hops =
      choose_next_hops({.local = local_.offer,
                        .uplink = local_.uplink,
                        .node = node,
                        .remote = peer.offer,
                        .to_node = look_up(node),
                        .to_address6 = address6 && !address6->is_link_local() ? look_up(*address6)
                                                                              : UnderlayRoute{}});
  const auto before = reason(node);
  std::vector<TunnelRoute> routes;
  if (hops) {
    routes = direct_counterparts(peer.tunnel_routes, *hops, local_.uplink, local_.tunnel_mtu);
  }
  // A peer with next hops but without routes shares no network with this node yet.
  obstacles_.insert_or_assign(node, hops ? PathReason::probing : hops.error());
  const bool changed = selector_.set_routes(node, std::move(routes), Clock::now());
  return changed || reason(node) != before;
}

void DirectRouter::schedule_tick() {
  if (peers_.empty()) {
    pending_.clear();
    timer_.cancel();
    tick_scheduled_ = false;
    return;
  }
  if (std::exchange(tick_scheduled_, true)) return;
  timer_.expires_after(PathSelector::kTick);
  timer_.async_wait([this](const boost::system::error_code& error) {
    if (error) return;  // canceled; the router may be destroyed
    tick_scheduled_ = false;
    if (!peers_.empty()) tick();
    schedule_tick();
  });
}

void DirectRouter::tick() {
  const TimePoint now = Clock::now();
  bool changed = collect_responses(now);
  // One lookup per tick follows changes of the routing table. Probes notice a broken route sooner.
  auto next = last_resolved_ ? peers_.upper_bound(*last_resolved_) : peers_.end();
  if (next == peers_.end()) next = peers_.begin();
  last_resolved_ = next->first;
  if (resolve(next->first, next->second)) changed = true;
  for (const PathSelector::Probe& probe : selector_.take_due(now)) {
    const TunnelRoute& route = probe.route;
    RouteProbe socket{*route.source, node_address(route.to), route.device};
    (void)socket.send(route.mtu);  // a probe that cannot be sent counts as lost
    pending_.push_back({probe, std::move(socket), now + PathSelector::kProbeTimeout});
  }
  if (changed) on_change_();
}

/// Returns true if a path changed.
bool DirectRouter::collect_responses(TimePoint now) {
  bool changed = false;
  std::vector<Pending> waiting;
  for (Pending& pending : pending_) {
    // A router's error proves nothing, even if it says "port unreachable".
    const auto response = pending.socket.receive();
    const bool responded = response && response->from_destination;
    const IpAddress node = pending.probe.node;
    if (!responded && now < pending.deadline) {
      waiting.push_back(std::move(pending));
    } else if (selector_.record(pending.probe, responded, now)) {
      changed = true;
      if (responded) {
        spdlog::info("network: routing directly to {}", node.to_string());
      } else {
        spdlog::warn("network: using the tunnel to {}: {}", node.to_string(), describe_path(node));
      }
    }
  }
  pending_ = std::move(waiting);
  return changed;
}

std::optional<PathReason> DirectRouter::reason(const IpAddress& node) const {
  if (const auto selected = selector_.reason(node)) return selected;
  const auto obstacle = obstacles_.find(node);
  return obstacle == obstacles_.end() ? std::nullopt : std::optional{obstacle->second};
}

std::string DirectRouter::describe_path(const IpAddress& node) const {
  const PathReason current = reason(node).value_or(PathReason::not_offered);
  std::string text{describe(current)};
  const TunnelRoute* const route = selector_.next_route(node);
  if (route == nullptr) return text;
  const Peer& peer = peers_.at(node);
  if (current == PathReason::no_response) {
    const bool is_on_segment = route->gateway == node || route->gateway == peer.offer.address6;
    text += " from " + route->to.to_string();
    text += is_on_segment ? "; the network may check source addresses"
                          : "; check the BGP routes of router " + route->gateway->to_string();
  }
  return text;
}

}  // namespace muster::network
