#include "daemon/network/network_status.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "network/io/overlay/tunnel.hpp"

namespace muster::daemon {

NetworkStatus network_status(const OverlayState& state) {
  NetworkStatus out;
  if (!state.is_configured()) return out;
  if (const auto own = state.config.node.own()) out.address = own->to_string();
  out.port = state.config.networks.port;
  if (state.overlay != nullptr) out.overlay = state.overlay->status();
  out.unconfigured = state.unconfigured;
  const std::uint32_t overhead =
      state.config.node.own() ? network::tunnel_overhead(state.config.node.own()->family()) : 0;
  out.mtu = state.tunnel_mtu();
  out.stale = state.stale_containers();
  for (const ContainerNetwork& settings : state.config.networks.all) {
    const AddressPool cni = state.cni_pool(settings);
    const AddressPool docker = state.docker_pool(settings);
    NetworkStatus::Network network{
        settings, {}, cni.size + docker.size, state.subnets.full().contains(settings.name)};
    const std::uint32_t here = cluster::settings_of(settings);
    std::map<IpAddress, NetworkStatus::Node> nodes;
    for (const auto& [key, record] : state.subnets.all()) {
      if (key.network != settings.name || !settings.subnet.contains(key.subnet.address)) continue;
      nodes[record.node].subnets.push_back(key.subnet);
    }
    for (const auto& [address, part] : state.announcements) {
      const auto* const announced = part.find(settings.name);
      if (announced == nullptr) continue;
      NetworkStatus::Node& node = nodes[address];
      node.used = announced->used;
      node.config_differs = announced->settings != here || part.port != state.config.networks.port;
      node.full_sized = state.prober.carries_full_mtu(address);
      if (address == state.config.node.own()) {
        node.used = cni.used + docker.used;
      } else {
        node.mtu = std::min<std::uint32_t>(out.mtu,
                                           std::max<std::uint32_t>(part.mtu, overhead) - overhead);
        const auto found = state.prober.reduced_mtus().find(address);
        if (found != state.prober.reduced_mtus().end())
          node.mtu = std::min(node.mtu, found->second);
      }
    }
    for (auto& [address, node] : nodes) {
      node.address = address.to_string();
      node.host_down = state.down_since.contains(address);
      node.unresponsive = state.prober.is_unresponsive(address);
      if (state.direct.is_enabled() && address != state.config.node.own()) {
        node.path = state.direct.reason(address);
        node.path_detail = state.direct.describe_path(address);
      }
      const auto part = state.announcements.find(address);
      node.participates =
          part != state.announcements.end() && part->second.find(settings.name) != nullptr;
      network.nodes.push_back(std::move(node));
    }
    out.networks.push_back(std::move(network));
  }
  return out;
}

}  // namespace muster::daemon
