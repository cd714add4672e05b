#pragma once

#include <map>
#include <string>

#include "daemon/health/health.hpp"
#include "network/io/bgp/bgp_sessions.hpp"

namespace muster::daemon {

struct BgpHealth {
  network::BgpSessions sessions = {};
  std::string sessions_error = {};  // why `sessions` is unknown
  /// Why the node does not renew the lease of a family's VIP range.
  std::map<Family, std::string> vip_obstacles = {};
};

void check_bgp(const BgpHealth& bgp, HealthReport& report);

}  // namespace muster::daemon
