#include "api/networks.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

std::string describe_node_state(const api::NetworkNode& node, const std::string& local_address) {
  if (node.host_down) return "host down";
  if (node.differs) return "configured differently";
  if (node.address == local_address) return "this node";
  if (!node.takes_part) return "daemon unreachable; routes to its containers are kept";
  if (node.unresponsive) return "no response through the tunnel";
  if (!node.full_sized) return "MTU probe pending";
  return *node.full_sized ? "MTU verified" : "path MTU reduced";
}

std::string describe_node_path(const api::NetworkPath& path) {
  return path.type == "tunnel" ? "tunnel: " + path.detail : path.type;
}

std::string show_network(const api::Network& network, const std::string& local_address) {
  Rows rows{{"NODE", "SUBNETS", "USED", "MTU", "STATUS"}};
  const bool has_paths = std::ranges::any_of(
      network.nodes, [](const api::NetworkNode& node) { return node.path.has_value(); });
  if (has_paths) rows.back().emplace_back("PATH");
  for (const api::NetworkNode& node : network.nodes) {
    rows.push_back({node.address, join(node.subnets), std::to_string(node.used),
                    node.mtu > 0 ? std::to_string(node.mtu) : "",
                    describe_node_state(node, local_address)});
    if (has_paths) rows.back().push_back(describe_node_path(*node.path));
  }
  return printable(network.name + "  " + network.subnet +
                   (network.subnet6->empty() ? "" : " and " + *network.subnet6)) +
         (network.full ? ", no free subnets" : "") + "\n\n" + table(rows);
}

std::string show_containers_to_restart(const std::vector<api::StaleContainer>& containers) {
  if (containers.empty()) return {};
  Rows rows{{"ADDRESS", "CONTAINER", "STATUS"}};
  for (const api::StaleContainer& stale : containers) {
    rows.push_back({stale.address, stale.container,
                    stale.reachable ? "in a previous range" : "unreachable from other nodes"});
  }
  return "\ncontainers to restart on this node\n\n" + table(rows);
}

std::string show_networks(const api::Networks& overlay) {
  if (overlay.networks.empty()) {
    return "no overlay network is configured on this node; add a [network.NAME] section to create "
           "one\n";
  }
  std::string out;
  for (const std::string& problem : overlay.problems) out += printable(problem) + '\n';
  for (const api::Network& network : overlay.networks) {
    out += (out.empty() ? "" : "\n") + show_network(network, overlay.address);
  }
  out += show_containers_to_restart(overlay.restart);
  if (!overlay.without.empty()) {
    out += "\nnodes with no overlay network configured: " + printable(join(overlay.without)) + '\n';
  }
  return out;
}

bool overlay_is_healthy(const api::Networks& overlay) {
  return overlay.networks.empty() || (overlay.works && overlay.problems.empty());
}

}  // namespace

int networks(const Target& target) {
  return show_document(target, "/v1/networks", show_networks, overlay_is_healthy);
}

}  // namespace muster::cli
