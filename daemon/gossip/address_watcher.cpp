#include "daemon/gossip/address_watcher.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/local_addresses.hpp"
#include "config/own_address.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kAddressCheckInterval{5'000};

}  // namespace

void AddressWatcher::enable(const std::optional<IpAddress>& current) {
  current_ = current;
  next_check_ = Clock::now() + kAddressCheckInterval;
  if (current) return;
  spdlog::warn(
      "gossip: this host has no route to other nodes; listening on 127.0.0.1 until it has one. "
      "Set node.address to choose an address");
}

void AddressWatcher::poll(const gossip::Node& node, bool alone) {
  alone_ = alone;
  if (Clock::now() < next_check_) return;
  // A single node can declare only a few others dead, so a partitioned node may not be alone.
  if (!alone && !node.stats().isolated) return last_detected_.reset();
  next_check_ = TimePoint::max();  // resolving the peers' names can take seconds
  asio::post(runtime_.workers, [this, peers = config::route_targets(runtime_.config)] {
    asio::post(runtime_.context, [this,
                                  found = host::find_own_address(peers, host::kLookupTimeout)] {
      compare(found ? std::optional{found->address} : std::nullopt, found && found->from_target);
    });
  });
}

void AddressWatcher::compare(const std::optional<IpAddress>& detected, bool from_peer_route) {
  next_check_ = Clock::now() + kAddressCheckInterval;
  // While an interface is reconfigured, the kernel may briefly choose another one.
  const bool stable = std::exchange(last_detected_, detected) == detected || alone_;
  if (!detected || detected == current_ || !stable) return;
  const auto local = local_addresses();
  const bool still_local = current_ && std::ranges::find(local, *current_) != local.end();
  if (still_local && !from_peer_route) return;
  spdlog::warn("gossip: this node's address changed to {}; restarting to listen there",
               detected->to_string());
  next_check_ = TimePoint::max();
  runtime_.restart();
}

}  // namespace muster::daemon
