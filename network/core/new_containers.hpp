#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "network/core/docker_containers.hpp"
#include "network/core/policy.hpp"

/// Task labels reach a container only once Mesos reports its address. In a network that has such
/// labels, a new container without a group is therefore *held*: it is closed as by default deny,
/// until the daemon *admits* it. An admitted container is never held again.
///
/// muster-cni holds a container unless the daemon shows that no labeled task is waiting. Docker
/// calls no plugin, so the rules hold every address of its subnets that is not admitted.
namespace muster::network {

/// Stands for all networks, if those of a task are unknown.
inline constexpr std::string_view kAnyNetwork = "*";

/// This node's tasks whose labels protect no container yet.
struct WaitingTasks {
  std::set<std::string> networks;  // of the tasks without an address; may have kAnyNetwork
  std::set<IpAddress> addresses;   // of the tasks whose Mesos agent is unreachable
  friend bool operator==(const WaitingTasks&, const WaitingTasks&) = default;
};

/// What the daemon knows about this node's tasks.
struct TaskKnowledge {
  const TaskLabelsByAddress& reported;
  const WaitingTasks& waiting;
  bool is_current;  // the tasks are neither from a saved state nor outdated

  /// Returns true if a new container in the network may belong to a task with labels.
  bool expects_labels(const std::string& network) const;
};

/// The containers that exist on this node.
struct PresentContainers {
  const std::vector<ContainerFile>& plugin;  // the container files
  const std::vector<ContainerFile>& docker;  // the result of docker_containers()
  const DockerLinks& docker_links;
};

bool has_task_labels(const NodeFile& node, std::string_view network);
/// Returns Docker's subnets in which new containers are held.
std::vector<Prefix> held_docker_subnets(const NodeFile& node, Family family);

/// Returns the admitted containers, given the `previous` result. `previous_networks` had task
/// labels at that time. In any other network, Docker's containers were running and stay open.
std::vector<ContainerFile> admit_containers(const NodeFile& node, const TaskKnowledge& tasks,
                                            const PresentContainers& present,
                                            const std::vector<ContainerFile>& previous,
                                            const std::vector<std::string>& previous_networks);
/// Clears `is_held` of the containers that are admitted.
void release_admitted(const std::vector<ContainerFile>& admitted,
                      std::vector<ContainerFile>& containers);
/// Returns the addresses of Docker's containers among `admitted`.
std::set<IpAddress> admitted_docker_addresses(const std::vector<ContainerFile>& admitted);

}  // namespace muster::network
