#pragma once

#include <map>
#include <optional>
#include <vector>

#include "base/prefix.hpp"
#include "daemon/self_test/flow_watch.hpp"
#include "daemon/self_test/results.hpp"
#include "lb/io/balancer.hpp"

/// The paths that no probe can test, because the daemon may not enter a container and must not
/// connect to apps. A predicted obstacle only starts the observation of real flows, which costs
/// each packet a few rules. A path fails if a real flow has failed, and its cause is on this host.
namespace muster::daemon::self_test {

struct TrafficPlan {
  bool uses_ipvs = false;
  bool has_forward_accept = false;
  std::map<Vip, lb::Balancer::VipTargets> vips = {};  // a sample, and those of the failed flows
  std::vector<IpAddress> sources = {};                // this node's address in each family
  std::vector<Prefix> vip_ranges = {};
  std::vector<Prefix> overlay_ranges = {};
  std::vector<Prefix> outside_clients = {};  // muster masquerades their VIP connections
  std::optional<IpAddress> docker_dns = {};
};

struct Observation {
  Round round = {};  // the paths of this node; none of them has failed yet
  bool has_suspicion = false;
  std::vector<FailedFlow> flows = {};
};

/// Both functions block.
Observation observe_traffic(const TrafficPlan& plan);
Round explain_failures(const TrafficPlan& plan, const Observation& observation);

}  // namespace muster::daemon::self_test
