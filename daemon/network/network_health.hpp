#pragma once

#include <string>
#include <vector>

#include "daemon/health/health.hpp"

namespace muster::daemon {

struct OverlayState;

/// Returns the overlay's problems, one sentence each, as `muster networks` shows them.
std::vector<std::string> network_problems(const OverlayState& state);
void check_networks(const std::vector<std::string>& problems, HealthReport& report);

}  // namespace muster::daemon
