#pragma once

// The response of `/v1/networks`.

#include "api/json.hpp"

namespace muster::api {

struct NetworkPath {
  std::string type;  // direct or tunnel
  std::string reason;
  std::string detail;  // explains the reason
};
BOOST_DESCRIBE_STRUCT(NetworkPath, (), (type, reason, detail))

struct NetworkNode {
  std::string address;
  Strings subnets;
  std::uint64_t used = 0;
  std::uint64_t mtu = 0;
  std::optional<bool> full_sized;  // the path carries the full MTU; null until it has been probed
  bool differs = false;            // the node's configuration differs from this node's
  bool takes_part = false;
  bool host_down = false;
  bool unresponsive = false;
  Omittable<NetworkPath> path = {};  // only with `network.direct`, and not for this node
};
BOOST_DESCRIBE_STRUCT(NetworkNode, (),
                      (address, subnets, used, mtu, full_sized, differs, takes_part, host_down,
                       unresponsive, path))

struct Network {
  std::string name;
  std::string subnet;
  bool docker = false;
  std::uint64_t addresses = 0;
  bool full = false;
  Omittable<std::string> subnet6;
  std::vector<NetworkNode> nodes;
};
BOOST_DESCRIBE_STRUCT(Network, (), (name, subnet, docker, addresses, full, subnet6, nodes))

/// A container whose address is outside this node's current subnets.
struct StaleContainer {
  std::string address;
  std::string container;
  bool reachable = false;
};
BOOST_DESCRIBE_STRUCT(StaleContainer, (), (address, container, reachable))

struct Networks {
  std::string address;
  std::uint64_t port = 0;
  std::uint64_t mtu = 0;
  bool works = false;
  std::uint64_t mended = 0;  // the number of repairs to kernel entries
  Strings problems;
  Strings without;  // nodes with no overlay network configured
  std::vector<StaleContainer> restart;
  std::vector<Network> networks;
};
BOOST_DESCRIBE_STRUCT(Networks, (),
                      (address, port, mtu, works, mended, problems, without, restart, networks))

}  // namespace muster::api
