#include "daemon/network/network_api.hpp"

#include <utility>

namespace muster::daemon {
namespace {

json::object node_json(const NetworkStatus::Node& node) {
  return {{"address", node.address},
          {"subnets",
           json_array(node.subnets, [](const Prefix& subnet) { return subnet.to_string(); })},
          {"used", node.used},
          {"mtu", node.mtu},
          {"full_sized", node.full_sized ? json::value(*node.full_sized) : json::value(nullptr)},
          {"differs", node.config_differs},
          {"takes_part", node.participates},
          {"host_down", node.host_down},
          {"unresponsive", node.unresponsive}};
}

json::object network_json(const NetworkStatus::Network& network) {
  json::object out{{"name", network.settings.name},
                   {"subnet", network.settings.subnet.to_string()},
                   {"docker", network.settings.docker},
                   {"addresses", network.addresses},
                   {"full", network.full}};
  if (network.settings.subnet6) out["subnet6"] = network.settings.subnet6->to_string();
  json::array nodes;
  for (const NetworkStatus::Node& node : network.nodes) nodes.push_back(node_json(node));
  out["nodes"] = std::move(nodes);
  return out;
}

json::array stale_json(const std::vector<StaleContainer>& containers) {
  json::array out;
  for (const StaleContainer& one : containers) {
    out.push_back(json::object{
        {"address", one.address.to_string()}, {"container", one.id}, {"reachable", one.reachable}});
  }
  return out;
}

}  // namespace

json::object networks_json(const NetworkStatus& status, const std::vector<std::string>& problems) {
  return {{"address", status.address},
          {"port", status.port},
          {"mtu", status.mtu},
          {"works", status.overlay.ready},
          {"mended", status.overlay.repairs},
          {"problems", json_array(problems)},
          {"without", json_array(status.unconfigured)},
          {"too_old", json_array(status.unsupported)},
          {"restart", stale_json(status.stale)},
          {"networks", json_array(status.networks, network_json)}};
}

}  // namespace muster::daemon
