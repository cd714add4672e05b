#pragma once

#include <optional>

#include "base/endpoint.hpp"

namespace muster::daemon {

/// The endpoint of the Mesos agent on this host.
struct AgentAddress {
  std::optional<Endpoint> local;       // as this node reaches it
  std::optional<Endpoint> advertised;  // as other nodes reach it
};

/// `configured` is `node.agent`, `gossip` is this node's advertised gossip address, and `v4` and
/// `v6` are the node's addresses, if known.
AgentAddress locate_agent(const std::optional<Endpoint>& configured, const IpAddress& gossip,
                          const std::optional<IpAddress>& v4, const std::optional<IpAddress>& v6);

}  // namespace muster::daemon
