#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "network/core/policy.hpp"

/// Protected containers of other nodes. NAT on this node would hide some callers from them, so this
/// node avoids the NAT or checks the caller itself. With egress blocks, this also covers the
/// unprotected containers that have host ports.
namespace muster::network {

struct RemoteHostPort {
  Protocol protocol;
  Endpoint host;  // at the address of the Mesos agent
  Port container_port;
  friend bool operator==(const RemoteHostPort&, const RemoteHostPort&) = default;
};

struct RemoteContainer {
  /// The part of its policy that applies to outside clients, which have no group. Empty if the
  /// task record lacks MUSTER_ALLOW.
  std::optional<Policy> outside_policy;
  std::vector<RemoteHostPort> host_ports = {};
  /// This node's containers reach the host ports at the container's own address.
  bool bypasses_host_ports = false;
  friend bool operator==(const RemoteContainer&, const RemoteContainer&) = default;
};
using RemoteContainers = std::map<IpAddress, RemoteContainer>;
/// An address without a value no longer belongs to a protected container.
using RemoteChanges = std::map<IpAddress, std::optional<RemoteContainer>>;

/// Maps each address of a node to all addresses of that node.
using NodeAddresses = std::map<IpAddress, std::vector<IpAddress>>;

using ElementBytes = std::vector<std::uint8_t>;
/// Maps the name of a set and a key to the value, which is empty unless the set is a map.
using RemoteElements = std::map<std::pair<std::string, ElementBytes>, ElementBytes>;

/// Returns the kernel's elements for a container, in the family of `address`.
RemoteElements remote_elements(const IpAddress& address, const RemoteContainer& container,
                               const NodeAddresses& nodes, std::span<const EgressBlock> blocks);

/// Returns the container's endpoint for each of its host ports, at each address of its node.
std::map<Endpoint, Endpoint> host_port_targets(const IpAddress& address,
                                               const RemoteContainer& container, Protocol protocol,
                                               const NodeAddresses& nodes);

}  // namespace muster::network
