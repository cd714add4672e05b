#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "network/core/policy.hpp"

/// Network policy for Docker's containers. They have no container files. Mesos reports their
/// labels, and the kernel shows whether they exist.
namespace muster::network {

/// The value of ContainerFile::container for all of Docker's containers.
inline constexpr std::string_view kDockerContainer = "docker";

/// Returns the name of Docker's bridge for an overlay network.
std::string docker_bridge_name(std::string_view network);
/// Returns Docker's parts of this node's subnets.
std::vector<Prefix> docker_subnets(const NodeFile& node, Family family);

/// A port of such a bridge. Its name identifies a container, because Docker reuses addresses.
struct DockerLink {
  std::string name;
  std::vector<IpAddress> addresses;  // of the container, in the overlay; empty if unknown
  friend bool operator==(const DockerLink&, const DockerLink&) = default;
};
/// Has no value if the links are unreadable.
using DockerLinks = std::optional<std::vector<DockerLink>>;

/// Returns false if no link can have the address.
bool may_have_container(const DockerLinks& links, const IpAddress& address);
/// Returns false if the link of an entry of docker_containers() is certainly gone.
bool may_exist(const ContainerFile& file, const DockerLinks& links);

/// Returns an entry for each task in those subnets, sorted by address. Its `interface` is the name
/// of its link. An entry of `previous` stays until that link is gone or another task has the
/// address. `is_current` is as for apply_task_labels().
std::vector<ContainerFile> docker_containers(const NodeFile& node, const TaskLabelsByAddress& tasks,
                                             bool is_current, const DockerLinks& links,
                                             const std::vector<ContainerFile>& previous);

}  // namespace muster::network
