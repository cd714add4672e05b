#include "daemon/network/overlay_state.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "network/core/addresses.hpp"
#include "network/core/previous_ranges.hpp"
#include "network/io/overlay/tunnel.hpp"

namespace muster::daemon {
namespace {

constexpr unsigned kAnnounceStep = 16;  // the smallest change in used addresses to announce

/// Returns true if the node should request another subnet.
bool is_nearly_full(const AddressPool& pool) {
  constexpr std::size_t kFullPercent = 80;
  return pool.size > 0 && std::size_t{pool.used} * 100 >= pool.size * kFullPercent;
}

std::optional<network::Mac> mac_of(std::uint64_t number) {
  if (number == 0) return std::nullopt;
  network::Mac mac{};
  for (std::size_t i = mac.size(); i > 0; number >>= 8) {
    mac[--i] = static_cast<std::uint8_t>(number & 0xFF);
  }
  return mac;
}

bool any_contains(const std::vector<Prefix>& ranges, const IpAddress& address) {
  return std::ranges::any_of(ranges, [&](const Prefix& one) { return one.contains(address); });
}

}  // namespace

void OverlayState::find_own_allocations() {
  own_allocations.clear();
  const auto own = config.node.own();
  for (const auto& entry : subnets.all()) {
    if (entry.second.node == own) own_allocations.insert(entry);
  }
}

void OverlayState::read_announcements(const std::vector<Member>& members) {
  announcements.clear();
  unconfigured.clear();
  for (const Member& member : members) {
    if (member.status != MemberStatus::alive) continue;
    if (const auto part = cluster::network_part(member)) {
      announcements.insert_or_assign(part->address, *part);
    } else if (!member.endpoints.empty()) {
      unconfigured.push_back(member.address());
    }
  }
  std::ranges::sort(unconfigured);
  std::map<IpAddress, TimePoint> down;
  for (const Member& member : members) {
    if (member.status != MemberStatus::host_down) continue;
    const auto part = cluster::network_part(member);
    if (!part || announcements.contains(part->address)) continue;  // or a new node has its address
    const auto known = down_since.find(part->address);
    down.emplace(part->address, known == down_since.end() ? Clock::now() : known->second);
  }
  down_since = std::move(down);
}

void OverlayState::update_used_counts() {
  if (overlay == nullptr) return;
  for (const ContainerNetwork& network : config.networks.all) {
    const AddressPool cni = cni_pool(network);
    const AddressPool docker = docker_pool(network);
    const unsigned now = cni.used + docker.used;
    unsigned& announced = announced_use[network.name];
    const unsigned difference = now > announced ? now - announced : announced - now;
    const bool full = is_nearly_full(cni) || is_nearly_full(docker);
    if (difference >= kAnnounceStep || (difference > 0 && (full || now == 0 || announced == 0)))
      announced = now;
  }
}

/// A previous range of a configured network stays while its subnets are allocated, because other
/// nodes may have containers in it. The range of a removed network stays for local containers only.
void OverlayState::update_previous_ranges(const network::NodeFile& last) {
  previous = network::previous_ranges(last, config.networks.all);
  std::erase_if(previous, [this](const ContainerNetwork& range) {
    const std::string_view name = network::configured_name(range.name);
    const bool allocated = std::ranges::any_of(subnets.all(), [&](const auto& entry) {
      return entry.first.network == name && range.subnet.contains(entry.first.subnet.address);
    });
    const auto& configured = config.networks.all;
    const bool removed =
        std::ranges::find(configured, name, &ContainerNetwork::name) == configured.end();
    return !allocated || (removed && !may_have_containers_in(range.subnet));
  });
}

std::uint32_t OverlayState::tunnel_mtu() const {
  const auto own = config.node.own();
  const std::uint32_t overhead = own ? network::tunnel_overhead(own->family()) : 0;
  return std::max(link_mtu, overhead) - overhead;
}

std::vector<ContainerNetwork> OverlayState::active_networks() const {
  std::vector<ContainerNetwork> networks = config.networks.all;
  networks.insert(networks.end(), previous.begin(), previous.end());
  if (link_mtu != 0 && tunnel_mtu() < network::kMinMtu6) {
    for (ContainerNetwork& network : networks) network.subnet6.reset();
  }
  return networks;
}

std::vector<Prefix> OverlayState::own_subnets(const ContainerNetwork& network) const {
  const std::string_view name = network::configured_name(network.name);
  std::vector<std::pair<std::int64_t, Prefix>> own;
  for (const auto& [key, record] : own_allocations) {
    if (key.network == name && network.subnet.contains(key.subnet.address)) {
      own.emplace_back(record.since_seconds, key.subnet);
    }
  }
  std::ranges::sort(own);
  std::vector<Prefix> out;
  out.reserve(own.size());
  for (const auto& [since, subnet] : own) out.push_back(subnet);
  return out;
}

std::vector<network::OwnedSubnet> OverlayState::routed_subnets(
    const std::vector<ContainerNetwork>& networks) const {
  std::vector<network::OwnedSubnet> routed;
  routed.reserve(subnets.all().size());
  for (const ContainerNetwork& network : networks) {
    const std::string_view name = network::configured_name(network.name);
    for (const auto& [key, record] : subnets.all()) {
      if (key.network != name || !network.subnet.contains(key.subnet.address)) continue;
      routed.push_back({network.name, key.subnet, record.node, mac_of(record.mac)});
    }
  }
  return routed;
}

AddressPool OverlayState::cni_pool(const ContainerNetwork& network) const {
  AddressPool pool;
  for (const Prefix& subnet : own_subnets(network)) {
    pool.size += network::container_range(subnet, network.docker).size();
  }
  if (overlay == nullptr) return pool;
  const auto& counts = overlay->status().container_counts;
  if (const auto count = counts.find(network.name); count != counts.end())
    pool.used = count->second;
  return pool;
}

AddressPool OverlayState::docker_pool(const ContainerNetwork& network) const {
  const std::vector<Prefix> own = own_subnets(network);
  if (!network.docker || own.empty()) return {};
  const Prefix half = network::docker_half(own.front());
  AddressPool pool{.size = network::container_range(half, false).size()};
  if (overlay == nullptr || !overlay->status().containers) return pool;
  for (const network::LocalContainer& entry : *overlay->status().containers) {
    if (entry.address == half.address) pool.used = entry.count;
  }
  return pool;
}

bool OverlayState::may_have_containers_in(const Prefix& range) const {
  if (overlay == nullptr || !overlay->status().containers) return true;
  return std::ranges::any_of(*overlay->status().containers,
                             [&range](const auto& one) { return range.contains(one.address); });
}

bool OverlayState::is_draining(const ContainerNetwork& network) const {
  return std::ranges::any_of(own_allocations, [&](const auto& entry) {
    const cluster::SubnetKey& key = entry.first;
    return key.network == network.name && !network.subnet.contains(key.subnet.address) &&
           may_have_containers_in(key.subnet);
  });
}

std::vector<StaleContainer> OverlayState::stale_containers() const {
  std::vector<StaleContainer> stale;
  if (overlay == nullptr || !overlay->status().containers) return stale;
  std::vector<Prefix> routed;
  for (const ContainerNetwork& range : previous) {
    const std::vector<Prefix> own = own_subnets(range);
    routed.insert(routed.end(), own.begin(), own.end());
  }
  std::vector<std::pair<std::vector<Prefix>, std::optional<Prefix>>> current;
  for (const ContainerNetwork& network : config.networks.all) {
    current.emplace_back(own_subnets(network), network.subnet6);
    if (current.back().first.empty()) return stale;  // a restart would fail until there is a subnet
  }
  for (const network::LocalContainer& container : *overlay->status().containers) {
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

cluster::NetworkPart OverlayState::own_announcement() const {
  cluster::NetworkPart part{.address = *config.node.own(),
                            .mtu = static_cast<std::uint16_t>(std::min(link_mtu, 65535U)),
                            .port = config.networks.port,
                            .networks = {},
                            .direct = direct.offer()};
  for (const ContainerNetwork& network : config.networks.all) {
    const auto used = announced_use.find(network.name);
    const unsigned count = used == announced_use.end() ? 0 : used->second;
    const auto owned = static_cast<unsigned>(own_subnets(network).size());
    const bool needs_more = is_nearly_full(cni_pool(network));
    part.networks.push_back({.name = network.name,
                             .settings = cluster::settings_of(network),
                             .subnets = std::max(1U, owned + (needs_more ? 1 : 0)),
                             .used = count,
                             .draining = is_draining(network)});
  }
  return part;
}

network::NodeFile OverlayState::node_file(std::uint32_t mtu) const {
  network::NodeFile file;
  for (const ContainerNetwork& network : active_networks()) {
    network::NodeNetwork out{.name = network.name,
                             .cluster = network.subnet,
                             .cluster6 = network.subnet6,
                             .subnets = own_subnets(network),
                             .subnet6 = {},
                             .docker = network.docker,
                             .mtu = static_cast<std::uint16_t>(mtu),
                             .name_server = {}};
    if (!out.subnets.empty()) {
      if (network.subnet6) out.subnet6 = subnet6_of(*network.subnet6, out.subnets.front());
      if (config.dns.enabled) out.name_server = network::node_address(out.subnets.front());
    }
    file.networks.push_back(std::move(out));
  }
  return file;
}

lb::forward::OverlayTraffic OverlayState::traffic() const {
  lb::forward::OverlayTraffic traffic;
  for (const ContainerNetwork& network : active_networks()) {
    traffic.ranges.push_back(network.subnet);
    // A previous range can share its network's subnet6.
    if (network.subnet6 && std::ranges::count(traffic.ranges, *network.subnet6) == 0) {
      traffic.ranges.push_back(*network.subnet6);
    }
    traffic.docker_bridges = traffic.docker_bridges || network.docker;
  }
  traffic.direct_routes = direct.is_enabled();
  if (const auto own = config.node.own(); own && !traffic.ranges.empty()) {
    traffic.tunnel = Endpoint{*own, *Port::from(config.networks.port)};
  }
  return traffic;
}

}  // namespace muster::daemon
