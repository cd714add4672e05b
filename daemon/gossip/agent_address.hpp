#pragma once

#include <optional>

#include "base/endpoint.hpp"

namespace muster::daemon {

/// Where the Mesos agent on this machine is: as the node sees it, and as the others are told.
struct AgentPlace {
  std::optional<Endpoint> own;
  std::optional<Endpoint> to_others;
};

/// `configured`: `node.agent`. `gossip`: where the others reach this node's gossip. `v4` and `v6`:
/// the node's addresses, as far as they are known.
AgentPlace place_agent(const std::optional<Endpoint>& configured, const IpAddress& gossip,
                       const std::optional<IpAddress>& v4, const std::optional<IpAddress>& v6);

}  // namespace muster::daemon
