#pragma once

#include <vector>

#include "config/config.hpp"
#include "edge/core/config_text.hpp"

namespace muster::daemon {

/// Returns the TCP listeners of the daemon, and of the Mesos agent, masters, ZooKeeper and Marathon
/// if the configuration places them on this node. The ingress never opens their ports, so these
/// services can always restart.
std::vector<edge::NodeListener> node_listeners(const Config& config);

}  // namespace muster::daemon
