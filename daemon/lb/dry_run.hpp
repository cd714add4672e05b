#pragma once

#include <functional>
#include <set>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/endpoint.hpp"
#include "cluster/core/table.hpp"
#include "lb/io/balancer.hpp"

namespace muster::daemon {

/// Returns a function that builds a delta which adds the whole view. This call only copies
/// pointers, and the function can run on any thread.
std::function<ClusterDelta()> deferred_snapshot(const cluster::Table& view);

/// Returns the VIPs and backend weights that a node with these addresses would serve if load
/// balancing were enabled. It does not access the kernel. Takes about 0.5 s for 100,000 tasks; any
/// thread.
std::vector<lb::Balancer::VipStatus> plan_vips(const ClusterDelta& all,
                                               const std::set<IpAddress>& node,
                                               lb::Policy default_policy = lb::Policy::random);
/// The same for the current addresses of this host.
std::vector<lb::Balancer::VipStatus> plan_local_vips(const ClusterDelta& all,
                                                     lb::Policy default_policy);

}  // namespace muster::daemon
