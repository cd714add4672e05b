#include "cli/setup/network_docker.hpp"

#include <system_error>

#include "base/io/process.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "network/core/addresses.hpp"
#include "network/io/state_directory.hpp"

namespace muster::cli {
namespace {

namespace files = std::filesystem;

/// From this version on, Docker by default drops traffic to unpublished container ports.
constexpr int kFirstFilteringEngine = 28;

/// Returns Docker's major version, or 0 if Docker is unreachable.
int docker_version() {
  const auto output = run_program({"docker", "version", "--format", "{{.Server.Version}}"});
  if (!output) return 0;
  return parse_number<int>(trim(output->text.substr(0, output->text.find('.')))).value_or(0);
}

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

std::string docker_command(const network::NodeNetwork& network, int engine) {
  const Prefix half = network::docker_half(network.subnets.front());
  std::string out = "docker network create --driver bridge --subnet " + half.to_string();
  if (network.subnet6) {
    out += " --ipv6 --subnet " + network::docker_half6(*network.subnet6, half).to_string();
  }
  // muster masquerades only egress traffic, so containers see their clients' addresses.
  for (const std::string& option :
       {"bridge.name=d-" + network.name, std::string{"bridge.enable_ip_masquerade=false"},
        "driver.mtu=" + std::to_string(network.mtu)}) {
    out += " --opt com.docker.network." + option;
  }
  if (engine >= kFirstFilteringEngine) {
    out += " --opt com.docker.network.bridge.gateway_mode_ipv4=nat-unprotected";
    if (network.subnet6) {
      out += " --opt com.docker.network.bridge.gateway_mode_ipv6=nat-unprotected";
    }
  }
  return out + ' ' + network.name;
}

int network_docker(const NetworkOptions& options, const std::string& name) {
  const std::string path = options.state / network::kStateSubdirectory;
  const auto directory =
      network::StateDirectory::open(options.root / files::path{path}.relative_path());
  const auto node = directory ? directory->read_node_file()
                              : Result<network::NodeFile, std::string>{directory.error().message()};
  if (!node) {
    return complain("cannot read this node's network state from " + path + ": " + node.error() +
                    "; check that the daemon is running with a [network.NAME] section");
  }
  const network::NodeNetwork* const network = node->find(name);
  if (network == nullptr) {
    std::string names;
    for (const network::NodeNetwork& one : node->networks) names += ' ' + one.name;
    return complain("missing or unknown network name; networks on this node:" +
                        (names.empty() ? " none" : names),
                    kUsage);
  }
  if (!network->docker) {
    return complain("network " + name +
                    " has no address range for Docker; set `docker = true` in [network." + name +
                    "] on all nodes");
  }
  if (network->subnets.empty()) {
    return complain("this node has no subnet in network " + name + " yet; try again shortly");
  }
  const std::string conflicts = conflicting_addresses(
      *directory, options.root, network::docker_half(network->subnets.front()));
  if (!conflicts.empty()) {
    return complain("Docker's half of the subnet is in use by other containers: " + conflicts +
                    "; restart those containers first");
  }
  print(docker_command(*network, docker_version()) + '\n');
  return kGood;
}

}  // namespace muster::cli
