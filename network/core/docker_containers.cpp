#include "network/core/docker_containers.hpp"

#include <algorithm>

#include "network/core/addresses.hpp"
#include "network/core/previous_ranges.hpp"

namespace muster::network {

std::vector<Prefix> docker_subnets(const NodeFile& node, Family family) {
  std::vector<Prefix> subnets;
  for (const NodeNetwork& network : node.networks) {
    if (!network.docker || network.subnets.empty()) continue;
    const Prefix half = docker_half(network.subnets.front());
    if (family == Family::v4) subnets.push_back(half);
    if (family == Family::v6 && network.subnet6) {
      subnets.push_back(docker_half6(*network.subnet6, half));
    }
  }
  return subnets;
}

std::vector<ContainerFile> docker_containers(const NodeFile& node, const TaskLabelsByAddress& tasks,
                                             bool is_complete,
                                             const std::vector<ContainerFile>& previous) {
  std::vector<ContainerFile> containers;
  for (const ContainerFile& file : previous) {
    if (!is_complete && file.container == kDockerContainer && !tasks.contains(file.address)) {
      containers.push_back(file);
    }
  }
  for (const Prefix& subnet : docker_subnets(node, Family::v4)) {
    for (const auto& [address, labels] : tasks) {
      const NodeNetwork* const network = network_of(node, address);
      if (network == nullptr || !subnet.contains(address)) continue;
      // MUSTER_ALLOW alone is invalid, and invalid labels must close the container.
      const bool lacks_group = labels.group.empty() && !labels.allow.empty();
      containers.push_back({.network = std::string{configured_name(network->name)},
                            .container = std::string{kDockerContainer},
                            .interface = "eth0",
                            .address = address,
                            .address6 = labels.address6,
                            .ports = {},
                            .since = {},
                            .group = lacks_group ? "-" : labels.group,
                            .allow = labels.allow});
    }
  }
  std::ranges::sort(containers, {}, &ContainerFile::address);
  return containers;
}

}  // namespace muster::network
