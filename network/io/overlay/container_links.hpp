#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "network/core/container_file.hpp"
#include "network/core/node_file.hpp"

namespace muster::network {

/// A running container on this node. One entry stands for all containers on a Docker bridge.
struct LocalContainer {
  IpAddress address;
  std::string interface;  // on the node
  std::optional<IpAddress> address6 = {};
  std::optional<IpAddress> gateway = {};  // also the container's DNS server
  std::string id = {};                    // the runtime's container ID, if known
  bool has_carrier = true;                // false if the interface is down inside the container
  unsigned count = 1;                     // the number of containers that the entry stands for
  bool has_group = false;                 // from a network label
  friend bool operator==(const LocalContainer&, const LocalContainer&) = default;
};

struct ContainerLinks {
  std::vector<LocalContainer> containers;  // sorted by address
  std::size_t repaired = 0;                // kernel entries that were restored
  std::string error;                       // the first repair that failed, if any
};

/// Lists the running containers, and restores the node's end of their links: the interface state,
/// the gateway addresses and the routes. Skips the links that muster-cni is still setting up or is
/// removing. Errors: the kernel state cannot be read.
Result<ContainerLinks> repair_container_links(netlink::Socket& socket, const NodeFile& node,
                                              const std::vector<ContainerFile>& files);

}  // namespace muster::network
