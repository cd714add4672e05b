#include "daemon/network/container_settings.hpp"

#include <optional>
#include <tuple>
#include <utility>

#include "network/core/addresses.hpp"
#include "network/core/previous_ranges.hpp"
#include "network/io/uplinks.hpp"

namespace muster::daemon {
namespace {

/// Returns the DNS address of the next node in address order, which spreads the fallback load over
/// all nodes. Nodes with a running daemon are preferred.
std::optional<IpAddress> second_name_server(
    const network::NodeNetwork& network, const IpAddress& self, const cluster::SubnetMap& subnets,
    const std::map<IpAddress, cluster::NetworkPart>& live_nodes) {
  // The last two fields select a node's oldest subnet, in which its daemon listens.
  std::optional<std::tuple<bool, bool, IpAddress, std::int64_t, Prefix>> best;
  for (const auto& [key, record] : subnets) {
    if (key.network != network.name || !network.cluster.contains(key.subnet.address)) continue;
    if (record.node == self || record.node.family() != self.family()) continue;
    const bool live = live_nodes.contains(record.node);
    if (!live && record.mac != 0) continue;  // adopted from DC/OS, and may still run dcos-net
    const std::tuple rank{!live, record.node < self, record.node,
                          std::int64_t{record.since_seconds}, key.subnet};
    if (!best || rank < *best) best = rank;
  }
  if (!best) return std::nullopt;
  return network::node_address(std::get<Prefix>(*best));
}

}  // namespace

bool ContainerSettings::refresh(const IpAddress& node) {
  auto bridges = network::find_uplink_bridges(node);
  if (!bridges || *bridges == uplink_bridges_) return false;
  uplink_bridges_ = *std::move(bridges);
  return true;
}

void ContainerSettings::add_to(network::NodeFile& file, const Config& config,
                               const cluster::SubnetMap& subnets,
                               const std::map<IpAddress, cluster::NetworkPart>& live_nodes) const {
  file.uplink_bridges = uplink_bridges_;
  const auto self = config.node.own();
  for (network::NodeNetwork& network : file.networks) {
    if (self && network.name_server) {
      network.second_name_server = second_name_server(network, *self, subnets, live_nodes);
    }
    const auto local =
        config.networks.local.find(std::string{network::configured_name(network.name)});
    if (local == config.networks.local.end()) continue;
    network.allow_from = local->second.allow_from;
    network.no_masquerade = local->second.no_masquerade;
    network.dns_search = local->second.dns_search;
  }
}

}  // namespace muster::daemon
