#pragma once

#include <set>
#include <vector>

#include "base/endpoint.hpp"
#include "daemon/self_test/results.hpp"

namespace muster::daemon::self_test {

struct IngressPlan {
  std::set<Port> open_ports = {};    // HAProxy must listen on these
  std::set<Port> routed_ports = {};  // these have the reserved route; others would reach an app
  /// The routed ports that get a request in every round. The others get one only if they have more
  /// listeners than `addresses`.
  std::set<Port> sampled_ports = {};
  std::uint16_t https_port = 0;
  std::vector<IpAddress> addresses = {};  // the IPv4 listen addresses
  bool is_at_connection_limit = false;
};

/// Checks the kernel's list of listeners, and sends requests to the reserved route. Blocks.
Check check_ingress(const IngressPlan& plan);

}  // namespace muster::daemon::self_test
