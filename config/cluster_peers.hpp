#pragma once

#include <string>
#include <vector>

#include "config/config.hpp"

namespace muster::daemon {

/// A server that the daemon connects to.
struct ClusterPeer {
  std::string host;  // an IP address or a host name
  std::string key;   // the configuration key that lists it
  /// True for a service that may run in the cluster, behind a named VIP.
  bool may_be_named_vip = false;
};

/// Returns all servers in the configuration. The VIP range, the overlay networks and VIP labels
/// are all checked against this list, so that none of them can make a server unreachable.
std::vector<ClusterPeer> cluster_peers(const Config& config);

}  // namespace muster::daemon
