#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "dev/apps/port_pool.hpp"
#include "dev/cluster/network_plan.hpp"
#include "dev/cluster/sandbox.hpp"

namespace muster::dev {

/// By which the cluster's tools find a namespace.
std::string path_of(const UniqueFd& fd);
/// False: the kernel has it off.
bool has_ipv6();

/// One emulated machine: its namespaces, and what is in use on it.
/// Its private /run is `root` as the cluster's own process sees it.
struct Node {
  unsigned number = 0;
  std::string root;
  Namespaces spaces;
  UniqueFd neighbour;  // network namespace of the container that `exec --container` enters
  std::string agent_id;
  bool agent_stopped = false;  // its Mesos agent neither reregisters nor accepts tasks
  bool cut_off = false;        // from the network
  PortPool ports;
  std::set<unsigned> containers;  // host parts in use
  std::vector<HostPort> host_ports;

  std::string name() const { return "node" + std::to_string(number); }

  /// A network namespace behind this node, addressed and connected.
  UniqueFd add_container(unsigned host) const;
  /// Returns a copy of the node's mount namespace in which /etc/resolv.conf contains `text`. The
  /// file is stored in `directory`, a path on the node.
  UniqueFd mount_resolv_conf(const std::string& directory, const std::string& text) const;
  /// The lowest free address for a container, or nothing.
  std::optional<unsigned> take_container();
  /// Makes the kernel's forwarding what host_ports says.
  void apply_host_ports() const;
};

/// The cables between all of them, from within the switch's namespace.
struct Network {
  std::vector<Node> nodes;
  UniqueFd master;  // network namespace

  /// Makes `count` nodes with their files under `directory`, a tmpfs nobody else sees.
  static Network build(unsigned count, const std::string& directory);
};

}  // namespace muster::dev
