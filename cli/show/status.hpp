#pragma once

// The parts of the output of `muster status` that other code uses or tests.

#include <string>

#include "api/status.hpp"

namespace muster::cli {

/// Returns one line for each problem of the node, in the daemon's order (the most severe first).
std::string show_problems(const api::Status& status);

/// Describes the load balancer's driver and counts its VIPs and backends.
std::string balancer_line(const api::LoadBalancerStatus& lb);

}  // namespace muster::cli
