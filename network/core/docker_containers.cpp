#include "network/core/docker_containers.hpp"

#include <algorithm>
#include <map>

#include "network/core/addresses.hpp"
#include "network/core/previous_ranges.hpp"

namespace muster::network {
namespace {

/// The `interface` of a container whose link is not known yet. Earlier releases always saved this.
constexpr const char* kUnknownLink = "eth0";
/// The `interface` of a task that was reported without a link.
constexpr const char* kNoLink = "none";

/// Returns true if the container has exited, so that its address is free or has a new container.
bool has_exited(const ContainerFile& file, const DockerLinks& links) {
  if (may_exist(file, links)) return false;
  return file.interface != kNoLink || std::ranges::any_of(*links, [&file](const DockerLink& link) {
           return std::ranges::count(link.addresses, file.address) > 0;
         });
}

void add_link(const NodeFile& node, const std::vector<DockerLink>& links, ContainerFile& file) {
  for (const auto& [name, addresses] : links) {
    if (std::ranges::count(addresses, file.address) == 0) continue;
    if (file.interface == kUnknownLink) file.interface = name;
    if (file.address6 && std::ranges::contains(addresses, *file.address6)) continue;
    const auto address6 = std::ranges::find_if(addresses, [&](const IpAddress& one) {
      return one.is_v6() && network_of(node, one) == network_of(node, file.address);
    });
    if (address6 != addresses.end()) file.address6 = *address6;  // Mesos may omit it
  }
}

}  // namespace

bool may_have_container(const DockerLinks& links, const IpAddress& address) {
  return !links || std::ranges::any_of(*links, [&address](const DockerLink& link) {
    return link.addresses.empty() || std::ranges::count(link.addresses, address) > 0;
  });
}

bool may_exist(const ContainerFile& file, const DockerLinks& links) {
  if (file.interface == kUnknownLink) return may_have_container(links, file.address);
  return !links || std::ranges::count(*links, file.interface, &DockerLink::name) > 0;
}

std::string docker_bridge_name(std::string_view network) {
  return "d-" + std::string{configured_name(network)};
}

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
                                             bool is_current, const DockerLinks& links,
                                             const std::vector<ContainerFile>& previous) {
  std::map<IpAddress, ContainerFile> all;
  for (const ContainerFile& file : previous) {
    const auto task = tasks.find(file.address);
    const bool is_reported = task != tasks.end() && task->second.owner == file.owner;
    if (file.container == kDockerContainer && (is_reported || may_exist(file, links))) {
      all.emplace(file.address, file);
    }
  }
  for (const Prefix& subnet : docker_subnets(node, Family::v4)) {
    for (const auto& [address, task] : tasks) {
      const NodeNetwork* const network = network_of(node, address);
      if (network == nullptr || !subnet.contains(address)) continue;
      ContainerFile added{.network = std::string{configured_name(network->name)},
                          .container = std::string{kDockerContainer},
                          .interface = kUnknownLink,
                          .address = address,
                          .address6 = task.address6,
                          .ports = task.ports,
                          .since = {}};
      ContainerFile& file = all.try_emplace(address, added).first->second;
      if (is_current && file.owner != task.owner) file = std::move(added);
      apply_task_labels(task, is_current, file);
      if (file.owner == task.owner) file.ports = task.ports;
    }
  }
  std::vector<ContainerFile> containers;
  for (auto& [address, file] : all) {
    // The task was reported after its container's exit, and must not claim the next one's link.
    if (file.interface == kUnknownLink && !may_exist(file, links)) file.interface = kNoLink;
    if (!file.group.empty() && has_exited(file, links)) {
      file.group = kClosedGroup;  // until Mesos reports the change
      file.allow.clear();
    }
    if (links) add_link(node, *links, file);
    containers.push_back(std::move(file));
  }
  return containers;
}

}  // namespace muster::network
