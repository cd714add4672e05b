#include "daemon/network/network_api.hpp"

#include <utility>

namespace muster::daemon {
namespace {

api::Omittable<api::NetworkPath> describe_network_path(const NetworkStatus::Node& node) {
  if (!node.path) return {};
  return api::NetworkPath{std::string{path_name(*node.path)}, std::string{to_string(*node.path)},
                          node.path_detail};
}

api::NetworkNode describe_node(const NetworkStatus::Node& node) {
  return {.address = node.address,
          .subnets = to_strings(node.subnets),
          .used = node.used,
          .mtu = node.mtu,
          .full_sized = node.full_sized,
          .differs = node.config_differs,
          .takes_part = node.participates,
          .host_down = node.host_down,
          .unresponsive = node.unresponsive,
          .path = describe_network_path(node)};
}

api::Network describe_network(const NetworkStatus::Network& network) {
  const ContainerNetwork& settings = network.settings;
  return {
      .name = settings.name,
      .subnet = settings.subnet.to_string(),
      .docker = settings.docker,
      .addresses = network.addresses,
      .full = network.full,
      .subnet6 = settings.subnet6 ? settings.subnet6->to_string() : api::Omittable<std::string>{},
      .nodes = convert_all(network.nodes, describe_node)};
}

api::StaleContainer describe_container(const StaleContainer& container) {
  return {container.address.to_string(), container.id, container.reachable};
}

}  // namespace

api::Networks describe_networks(const NetworkStatus& status,
                                const std::vector<std::string>& problems) {
  return {.address = status.address,
          .port = status.port,
          .mtu = status.mtu,
          .works = status.overlay.ready,
          .mended = status.overlay.repairs,
          .problems = problems,
          .without = status.unconfigured,
          .restart = convert_all(status.stale, describe_container),
          .networks = convert_all(status.networks, describe_network)};
}

}  // namespace muster::daemon
