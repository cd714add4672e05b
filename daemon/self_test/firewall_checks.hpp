#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "daemon/self_test/results.hpp"
#include "lb/io/balancer.hpp"

/// The checks that evaluate other programs' firewall rules. Real packets cannot test these paths:
/// the daemon may not enter a container, and must not connect to apps. A check fails only if the
/// rules certainly block the traffic.
namespace muster::daemon::self_test {

struct FirewallInput {
  std::string driver;
  std::vector<IpAddress> sources = {};  // this node's address in each family that has VIPs
  std::vector<lb::Balancer::VipSample> vips = {};
};

/// Checks Path::backends, and Path::container_vip if the node has containers.
Round check_firewall_paths(const FirewallInput& input);

/// Returns the cause and the fix if the kernel has no usable route to `address`.
std::optional<std::string> find_routing_obstacle(const IpAddress& address);

/// Returns the likely cause and the fix for a failed probe of a local listener.
std::string explain_local_failure(const Endpoint& listener);

/// Diagnoses a failure of the reserved VIP `probe`, whose backend is reachable. The detail of a
/// failure is its likely cause and the fix. A firewall that may pass only the apps' ports makes the
/// result `not_tested`.
Check judge_vip_failure(const Vip& probe, const Endpoint& backend, const FirewallInput& input);

}  // namespace muster::daemon::self_test
