#include "network/core/new_containers.hpp"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "network/core/previous_ranges.hpp"

namespace muster::network {
namespace {

using ContainersByAddress = std::map<IpAddress, ContainerFile>;

/// Keeps only the fields that identify the container.
ContainerFile admission_of(const ContainerFile& file) {
  return {file.network, file.container, file.interface, file.address, file.address6, {}, {}};
}

bool is_listed(const std::vector<ContainerFile>& admitted, const ContainerFile& file) {
  return std::ranges::any_of(admitted, [&file](const ContainerFile& entry) {
    return entry.address == file.address && entry.container == file.container &&
           entry.interface == file.interface;
  });
}

bool cannot_have_labels(const NodeFile& node, const TaskKnowledge& tasks,
                        const ContainerFile& file) {
  return !has_task_labels(node, file.network) ||
         (!tasks.expects_labels(file.network) && !tasks.waiting.addresses.contains(file.address));
}

void admit_plugin_containers(const NodeFile& node, const TaskKnowledge& tasks,
                             const std::vector<ContainerFile>& files,
                             const std::vector<ContainerFile>& previous, ContainersByAddress& all) {
  // An outdated task at an address may belong to the previous container, so that one stays listed.
  for (const ContainerFile& entry : previous) {
    if (!tasks.is_current && entry.container != kDockerContainer) all.emplace(entry.address, entry);
  }
  for (const ContainerFile& file : files) {
    if (!file.is_held && !has_task_labels(node, file.network)) continue;
    const bool is_reported = tasks.reported.contains(file.address) ||
                             (file.address6 && tasks.reported.contains(*file.address6));
    if (!file.is_held || is_listed(previous, file) || cannot_have_labels(node, tasks, file) ||
        (is_reported && !all.contains(file.address))) {
      all.insert_or_assign(file.address, admission_of(file));
    }
  }
}

/// Returns entries that cover all of the link's addresses in held_docker_subnets(). A link has all
/// addresses of its container, which may be in several networks.
std::vector<ContainerFile> containers_of_link(const NodeFile& node, const DockerLink& link) {
  std::vector<ContainerFile> files;
  for (const Prefix& subnet : held_docker_subnets(node, Family::v4)) {
    const NodeNetwork* const network = network_of(node, subnet.address);
    std::vector<IpAddress> addresses6 = link.addresses;
    std::erase_if(addresses6, [&](const IpAddress& one) {
      return !one.is_v6() || network_of(node, one) != network;
    });
    for (const IpAddress& address : link.addresses) {
      if (!subnet.contains(address)) continue;
      ContainerFile file{.network = std::string{configured_name(network->name)},
                         .container = std::string{kDockerContainer},
                         .interface = link.name,
                         .address = address,
                         .address6 = {},
                         .ports = {},
                         .since = {}};
      if (addresses6.empty()) files.push_back(file);
      for (const IpAddress& address6 : std::exchange(addresses6, {})) {
        file.address6 = address6;
        files.push_back(file);
      }
    }
  }
  return files;
}

}  // namespace

bool TaskKnowledge::expects_labels(const std::string& network) const {
  return !is_current || waiting.networks.contains(network) ||
         waiting.networks.contains(std::string{kAnyNetwork});
}

bool has_task_labels(const NodeFile& node, std::string_view network) {
  return std::ranges::contains(node.policy_task_label_networks, configured_name(network));
}

std::vector<Prefix> held_docker_subnets(const NodeFile& node, Family family) {
  std::vector<Prefix> subnets = docker_subnets(node, family);
  std::erase_if(subnets, [&node](const Prefix& subnet) {
    return !has_task_labels(node, network_of(node, subnet.address)->name);
  });
  return subnets;
}

std::vector<ContainerFile> admit_containers(const NodeFile& node, const TaskKnowledge& tasks,
                                            const PresentContainers& present,
                                            const std::vector<ContainerFile>& previous,
                                            const std::vector<std::string>& previous_networks) {
  ContainersByAddress all;
  admit_plugin_containers(node, tasks, present.plugin, previous, all);
  // An address has an entry for each link of its container, and for each IPv6 address.
  std::map<std::tuple<IpAddress, std::string, std::optional<IpAddress>>, ContainerFile> docker;
  const auto admit = [&docker](const ContainerFile& file) {
    docker.try_emplace({file.address, file.interface, file.address6}, file);
  };
  for (const ContainerFile& file : present.docker) {
    const auto task = tasks.reported.find(file.address);
    if (task != tasks.reported.end() && task->second.owner == file.owner &&
        has_task_labels(node, file.network) && may_exist(file, present.docker_links)) {
      admit(admission_of(file));
    }
  }
  for (const DockerLink& link : present.docker_links.value_or(std::vector<DockerLink>{})) {
    for (const ContainerFile& file : containers_of_link(node, link)) {
      if (is_listed(previous, file) || cannot_have_labels(node, tasks, file) ||
          !std::ranges::contains(previous_networks, file.network)) {
        admit(file);
      }
    }
  }
  // The links or their addresses may be unreadable for a moment.
  for (const ContainerFile& entry : previous) {
    const bool exists =
        !present.docker_links ||
        std::ranges::contains(*present.docker_links, DockerLink{entry.interface, {}});
    if (entry.container == kDockerContainer && exists) admit(entry);
  }
  std::vector<ContainerFile> admitted;
  admitted.reserve(all.size() + docker.size());
  for (auto& entry : all) admitted.push_back(std::move(entry.second));
  for (auto& entry : docker) admitted.push_back(std::move(entry.second));
  return admitted;
}

void release_admitted(const std::vector<ContainerFile>& admitted,
                      std::vector<ContainerFile>& containers) {
  for (ContainerFile& file : containers) file.is_held = file.is_held && !is_listed(admitted, file);
}

std::set<IpAddress> admitted_docker_addresses(const std::vector<ContainerFile>& admitted) {
  std::set<IpAddress> addresses;
  for (const ContainerFile& entry : admitted) {
    if (entry.container != kDockerContainer) continue;
    addresses.insert(entry.address);
    if (entry.address6) addresses.insert(*entry.address6);
  }
  return addresses;
}

}  // namespace muster::network
