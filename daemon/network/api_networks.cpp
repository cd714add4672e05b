#include "daemon/http/api_parts.hpp"
#include "daemon/network/networks.hpp"

namespace muster::daemon {
namespace {

json::object node_json(const Networks::Node& node) {
  return {{"address", node.address},
          {"subnets", texts(node.subnets, [](const Prefix& subnet) { return subnet.to_string(); })},
          {"used", node.used},
          {"mtu", node.mtu},
          {"full_sized", node.full_sized ? json::value(*node.full_sized) : json::value(nullptr)},
          {"differs", node.config_differs},
          {"takes_part", node.participates},
          {"host_down", node.host_down},
          {"unresponsive", node.unresponsive}};
}

json::object network_json(const Networks::Network& network) {
  json::object out{{"name", network.settings.name},
                   {"subnet", network.settings.subnet.to_string()},
                   {"docker", network.settings.docker},
                   {"addresses", network.addresses},
                   {"full", network.full}};
  if (network.settings.subnet6) out["subnet6"] = network.settings.subnet6->to_string();
  json::array nodes;
  for (const Networks::Node& node : network.nodes) nodes.push_back(node_json(node));
  out["nodes"] = std::move(nodes);
  return out;
}

json::array stale_json(const std::vector<Networks::StaleContainer>& containers) {
  json::array out;
  for (const Networks::StaleContainer& one : containers) {
    out.push_back(json::object{
        {"address", one.address.to_string()}, {"container", one.id}, {"reachable", one.reachable}});
  }
  return out;
}

}  // namespace

Answer networks_answer(const ApiSources& from) {
  return {[status = from.networks.status(), problems = from.networks.problems()] {
            json::array networks;
            for (const auto& network : status.networks) networks.push_back(network_json(network));
            return as_list(json::object{
                {"address", status.address},
                {"port", status.port},
                {"mtu", status.mtu},
                {"works", status.overlay.ready},
                {"mended", status.overlay.repairs},
                {"problems", json::array(problems.begin(), problems.end())},
                {"without", json::array(status.unconfigured.begin(), status.unconfigured.end())},
                {"too_old", json::array(status.unsupported.begin(), status.unsupported.end())},
                {"restart", stale_json(status.stale)},
                {"networks", std::move(networks)}});
          },
          Cost::listing};
}

}  // namespace muster::daemon
