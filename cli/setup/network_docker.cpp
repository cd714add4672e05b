#include "cli/setup/network_docker.hpp"

#include <system_error>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/setup/docker_engine.hpp"
#include "host/docker_bridges.hpp"
#include "network/core/addresses.hpp"
#include "network/io/state_directory.hpp"

namespace muster::cli {
namespace {

namespace files = std::filesystem;

/// From this version on, Docker by default drops traffic to unpublished container ports.
constexpr int kFirstFilteringEngine = 28;

/// Lists the addresses in Docker's half that running muster-cni containers still use.
std::string conflicting_addresses(const network::StateDirectory& directory, const files::path& root,
                                  const Prefix& half) {
  std::vector<std::string> found;
  for (const network::ContainerFile& file : directory.containers()) {
    std::error_code ignored;
    const bool is_running =
        files::exists(root / "sys/class/net" / network::container_interface(file.address), ignored);
    if (!is_running || !half.contains(file.address)) continue;
    found.push_back(file.address.to_string());
  }
  return join(found);
}

}  // namespace

std::vector<std::string> docker_subnets(const network::NodeNetwork& network) {
  const Prefix half = network::docker_half(network.subnets.front());
  if (!network.subnet6) return {half.to_string()};
  return {half.to_string(), network::docker_half6(*network.subnet6, half).to_string()};
}

std::vector<std::pair<std::string, std::string>> docker_options(const network::NodeNetwork& network,
                                                                int engine) {
  const std::string bridge = "com.docker.network.bridge.";
  // muster masquerades only egress traffic, so containers see their clients' addresses.
  std::vector<std::pair<std::string, std::string>> options{
      {bridge + "name", host::docker_bridge_name(network.name)},
      {bridge + "enable_ip_masquerade", "false"},
      {"com.docker.network.driver.mtu", std::to_string(network.mtu)}};
  if (engine < kFirstFilteringEngine) return options;
  options.emplace_back(bridge + "gateway_mode_ipv4", "nat-unprotected");
  if (network.subnet6) options.emplace_back(bridge + "gateway_mode_ipv6", "nat-unprotected");
  return options;
}

std::vector<std::string> docker_create_arguments(const network::NodeNetwork& network, int engine) {
  const std::vector<std::string> subnets = docker_subnets(network);
  std::vector<std::string> words{"network", "create", "--driver", "bridge", "--subnet", subnets[0]};
  if (network.subnet6) words.insert(words.end(), {"--ipv6", "--subnet", subnets[1]});
  for (const auto& [key, value] : docker_options(network, engine)) {
    words.insert(words.end(), {"--opt", key + '=' + value});
  }
  words.push_back(network.name);
  return words;
}

std::string docker_command(const network::NodeNetwork& network, int engine) {
  return "docker " + join(docker_create_arguments(network, engine), " ");
}

Result<network::NodeNetwork, UnusableNetwork> find_docker_network(const NetworkOptions& options,
                                                                  const std::string& name) {
  const std::string path = options.state / network::kStateSubdirectory;
  const auto directory =
      network::StateDirectory::open(options.root / files::path{path}.relative_path());
  const auto node = directory ? directory->read_node_file()
                              : Result<network::NodeFile, std::string>{directory.error().message()};
  if (!node) {
    return UnusableNetwork{"cannot read this node's network state from " + path + ": " +
                           node.error() +
                           "; check that the daemon is running with a [network.NAME] section"};
  }
  const network::NodeNetwork* const network = node->find(name);
  if (network == nullptr) {
    std::string names;
    for (const network::NodeNetwork& one : node->networks) names += ' ' + one.name;
    return UnusableNetwork{"missing or unknown network name; networks on this node:" +
                               (names.empty() ? " none" : names),
                           true};
  }
  if (!network->docker) {
    return UnusableNetwork{"network " + name +
                           " has no address range for Docker; set `docker = true` in [network." +
                           name + "] on all nodes"};
  }
  if (network->subnets.empty()) {
    return UnusableNetwork{"this node has no subnet in network " + name +
                           " yet; try again shortly"};
  }
  const std::string conflicts = conflicting_addresses(
      *directory, options.root, network::docker_half(network->subnets.front()));
  if (!conflicts.empty()) {
    return UnusableNetwork{"Docker's half of the subnet is in use by other containers: " +
                           conflicts + "; restart those containers first"};
  }
  return *network;
}

int network_docker(const NetworkOptions& options, const std::string& name) {
  const auto network = find_docker_network(options, name);
  if (!network) {
    return complain(network.error().message, network.error().is_unknown ? kUsage : kFailed);
  }
  print(docker_command(*network, docker_version()) + '\n');
  return kGood;
}

}  // namespace muster::cli
