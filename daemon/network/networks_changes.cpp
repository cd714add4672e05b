#include <algorithm>

#include "daemon/network/networks.hpp"
#include "network/core/previous_ranges.hpp"

// Tracks running containers across changes of a network's range or of the node's subnets.
namespace muster::daemon {
namespace {

bool any_contains(const std::vector<Prefix>& subnets, const IpAddress& address) {
  return std::ranges::any_of(subnets, [&](const Prefix& one) { return one.contains(address); });
}

}  // namespace

std::uint32_t Networks::tunnel_mtu() const {
  const auto own = config_.node.own();
  const std::uint32_t overhead = own ? network::tunnel_overhead(own->family()) : 0;
  return std::max(link_mtu_, overhead) - overhead;
}

std::vector<ContainerNetwork> Networks::active_networks() const {
  std::vector<ContainerNetwork> networks = config_.networks.all;
  networks.insert(networks.end(), previous_.begin(), previous_.end());
  if (link_mtu_ != 0 && tunnel_mtu() < network::kMinMtu6) {
    for (ContainerNetwork& network : networks) network.subnet6.reset();
  }
  return networks;
}

bool Networks::may_have_containers_in(const Prefix& range) const {
  if (overlay_ == nullptr || !overlay_->status().containers) return true;
  return std::ranges::any_of(*overlay_->status().containers,
                             [&range](const auto& one) { return range.contains(one.address); });
}

/// A previous range of a configured network stays while its subnets are allocated, because other
/// nodes may have containers in it. The range of a removed network stays for local containers only.
void Networks::update_previous_ranges() {
  previous_ = network::previous_ranges(node_file_, config_.networks.all);
  std::erase_if(previous_, [this](const ContainerNetwork& range) {
    const std::string_view name = network::configured_name(range.name);
    const bool allocated = std::ranges::any_of(subnets_.all(), [&](const auto& entry) {
      return entry.first.network == name && range.subnet.contains(entry.first.subnet.address);
    });
    const auto& configured = config_.networks.all;
    const bool removed =
        std::ranges::find(configured, name, &ContainerNetwork::name) == configured.end();
    return !allocated || (removed && !may_have_containers_in(range.subnet));
  });
}

bool Networks::is_draining(const ContainerNetwork& network) const {
  return std::ranges::any_of(subnets_.all(), [&](const auto& entry) {
    const auto& [key, record] = entry;
    return key.network == network.name && record.node == config_.node.own() &&
           !network.subnet.contains(key.subnet.address) && may_have_containers_in(key.subnet);
  });
}

std::vector<Networks::StaleContainer> Networks::stale_containers() const {
  std::vector<StaleContainer> stale;
  if (overlay_ == nullptr || !overlay_->status().containers) return stale;
  std::vector<Prefix> routed;
  for (const ContainerNetwork& range : previous_) {
    const std::vector<Prefix> own = own_subnets(range);
    routed.insert(routed.end(), own.begin(), own.end());
  }
  std::vector<std::pair<std::vector<Prefix>, std::optional<Prefix>>> current;
  for (const ContainerNetwork& network : config_.networks.all) {
    current.emplace_back(own_subnets(network), network.subnet6);
    if (current.back().first.empty()) return stale;  // a restart would fail until there is a subnet
  }
  for (const network::LocalContainer& container : *overlay_->status().containers) {
    const auto network = std::ranges::find_if(
        current, [&](const auto& one) { return any_contains(one.first, container.address); });
    if (network == current.end()) {
      stale.push_back({container.address, container.id, any_contains(routed, container.address)});
    } else if (container.address6 && network->second &&
               !network->second->contains(*container.address6)) {
      stale.push_back({*container.address6, container.id, false});
    }
  }
  return stale;
}

void Networks::on_ranges_change(RangesChanged callback) {
  ranges_changed_ = std::move(callback);
  report_ranges();
}

void Networks::report_ranges() {
  if (!ranges_changed_) return;
  lb::forward::OverlayTraffic traffic;
  for (const ContainerNetwork& network : active_networks()) {
    traffic.ranges.push_back(network.subnet);
    if (network.subnet6) traffic.ranges.push_back(*network.subnet6);
    traffic.docker_bridges = traffic.docker_bridges || network.docker;
  }
  if (const auto own = config_.node.own(); own && !traffic.ranges.empty()) {
    traffic.tunnel = Endpoint{*own, *Port::from(config_.networks.port)};
  }
  ranges_changed_(std::move(traffic));
}

}  // namespace muster::daemon
