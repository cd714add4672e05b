#pragma once

#include <functional>
#include <set>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/endpoint.hpp"
#include "cluster/core/table.hpp"
#include "lb/io/balancer.hpp"

namespace muster::daemon {

/// All there is, as news for a reader that knows nothing yet. Costs a pointer for each thing; the
/// rest is done where the result is called, on any thread.
std::function<ClusterDelta()> all_of(const cluster::Table& view);

/// The VIPs that a balancer would serve from that state on a node with these addresses, each
/// backend with the weight that it would have. For a node that does not balance (`lb.enabled =
/// false`): no kernel is looked at or changed. Takes some 0.5 s for 100,000 tasks; any thread.
std::vector<lb::Balancer::VipStatus> rehearse(const ClusterDelta& all,
                                              const std::set<IpAddress>& node);

}  // namespace muster::daemon
