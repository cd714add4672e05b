#include "cli/network_docker.hpp"

#include <array>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <system_error>

#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "network/core/addresses.hpp"
#include "network/io/folder.hpp"

namespace muster::cli {
namespace {

namespace files = std::filesystem;

/// The first that drops what goes to a container past its published ports, whatever the firewall's
/// rules say, unless the network is told not to.
constexpr int kGuardedEngine = 28;

/// 0: Docker does not answer.
int engine_here() {
  constexpr const char* kAsk =
      "timeout 10 docker version --format '{{.Server.Version}}' 2>/dev/null </dev/null";
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> pipe{::popen(kAsk, "re"), ::pclose};
  std::array<char, 32> said{};
  if (pipe == nullptr || std::fgets(said.data(), said.size(), pipe.get()) == nullptr) return 0;
  return static_cast<int>(std::strtol(said.data(), nullptr, 10));
}

/// Containers that were started before Docker had its half, and have addresses of it.
std::string in_the_way(const network::Folder& folder, const files::path& root, const Prefix& half) {
  std::string found;
  for (const network::ContainerFile& file : folder.containers()) {
    std::error_code ignored;
    const bool runs =
        files::exists(root / "sys/class/net" / network::interface_of(file.address), ignored);
    if (!runs || !half.contains(file.address)) continue;
    found += (found.empty() ? "" : ", ") + file.address.to_string();
  }
  return found;
}

}  // namespace

std::string docker_command(const network::NodeNetwork& network, int engine) {
  const Prefix half = network::docker_half(network.subnets.front());
  std::string out = "docker network create --driver bridge --subnet " + half.to_string();
  if (network.subnet6) {
    out += " --ipv6 --subnet " + network::docker_half6(*network.subnet6, half).to_string();
  }
  // muster masquerades what leaves, and nothing else: containers see who calls them.
  for (const std::string& option :
       {"bridge.name=d-" + network.name, std::string{"bridge.enable_ip_masquerade=false"},
        "driver.mtu=" + std::to_string(network.mtu)}) {
    out += " --opt com.docker.network." + option;
  }
  if (engine >= kGuardedEngine) {
    out += " --opt com.docker.network.bridge.gateway_mode_ipv4=nat-unprotected";
    if (network.subnet6) {
      out += " --opt com.docker.network.bridge.gateway_mode_ipv6=nat-unprotected";
    }
  }
  return out + ' ' + network.name;
}

int network_docker(const NetworkOptions& options, const std::string& name) {
  const std::string path = options.state / network::kFolder;
  const auto folder = network::Folder::open(options.root / files::path{path}.relative_path());
  const auto node =
      folder ? folder->node() : Result<network::NodeFile, std::string>{folder.error().message()};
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
  const std::string taken =
      in_the_way(*folder, options.root, network::docker_half(network->subnets.front()));
  if (!taken.empty()) {
    return complain("Docker's half of the subnet is in use by other containers: " + taken +
                    "; restart those containers first");
  }
  print(docker_command(*network, engine_here()) + '\n');
  return kGood;
}

}  // namespace muster::cli
