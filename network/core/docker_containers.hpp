#pragma once

#include <string_view>
#include <vector>

#include "network/core/policy.hpp"

/// Network policy for Docker's containers. They have no container files, so Mesos is the only
/// source of their addresses and labels.
namespace muster::network {

/// The value of ContainerFile::container for all of Docker's containers.
inline constexpr std::string_view kDockerContainer = "docker";

/// Returns Docker's parts of this node's subnets.
std::vector<Prefix> docker_subnets(const NodeFile& node, Family family);

/// Returns an entry for each task in those subnets, sorted by address. Unless `tasks` is complete,
/// the entries of `previous` stay, so that a restart of the daemon opens no container.
std::vector<ContainerFile> docker_containers(const NodeFile& node, const TaskLabelsByAddress& tasks,
                                             bool is_complete,
                                             const std::vector<ContainerFile>& previous);

}  // namespace muster::network
