#include "base/io/netlink.hpp"
#include "daemon/preflight.hpp"
#include "network/io/folder.hpp"
#include "network/io/tunnel.hpp"

namespace muster::daemon {
namespace {

/// Returns this node's subnets, in which routes to local containers are expected.
std::vector<Prefix> own_subnets(const Config& config) {
  std::vector<Prefix> own;
  const auto folder = network::Folder::open((config.state.directory / network::kFolder).string());
  if (!folder) return own;
  const auto node = folder->node();
  if (!node) return own;
  for (const network::NodeNetwork& network : node->networks) {
    own.insert(own.end(), network.subnets.begin(), network.subnets.end());
    if (network.subnet6) own.push_back(*network.subnet6);
  }
  return own;
}

void check_routes(const Config& config, std::vector<lb::Finding>& found) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  const auto foreign =
      routes ? network::foreign_routes(*routes, config.networks.all, own_subnets(config))
             : Result<std::vector<std::string>>{routes.error()};
  if (!foreign) {
    found.push_back({lb::Finding::Level::advice,
                     "cannot read the routing table: " + foreign.error().message(), ""});
    return;
  }
  for (const std::string& route : *foreign) {
    found.push_back({lb::Finding::Level::missing,
                     "a route on this node overlaps an overlay network: " + route,
                     "delete the route, or choose an unused subnet in muster.toml"});
  }
}

}  // namespace

cli::NetworkOptions network_options(const Config& config) {
  cli::NetworkOptions options;
  for (const ContainerNetwork& one : config.networks.all) {
    options.names.push_back(one.name);
    options.v6 = options.v6 || one.subnet6.has_value();
  }
  if (!config.state.directory.empty()) options.state = config.state.directory;
  return options;
}

std::vector<lb::Finding> check_networks(const Config& config) {
  std::vector<lb::Finding> found;
  if (config.networks.all.empty()) return found;
  check_routes(config, found);
  for (const std::string& gap : cli::network_gaps(network_options(config))) {
    found.push_back({lb::Finding::Level::missing, gap, "muster network install"});
  }
  if (!found.empty()) return found;
  for (const ContainerNetwork& one : config.networks.all) {
    found.push_back({lb::Finding::Level::good, one.name + ", " + one.subnet.to_string(), ""});
  }
  return found;
}

}  // namespace muster::daemon
