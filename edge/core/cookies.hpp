#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "edge/core/routes.hpp"

namespace muster::edge {

/// The routes of a port with session affinity.
struct StickyRoutes {
  std::vector<std::string> hosts;
  bool has_paths = false;
  bool canary = false;
  friend bool operator==(const StickyRoutes&, const StickyRoutes&) = default;
};

/// Returns the ports that need a separate cookie name, because a browser would otherwise use one
/// cookie for two ports. The main app of each host keeps marathon-lb's name.
std::set<AppPort> ports_with_separate_cookie(const std::map<AppPort, StickyRoutes>& ports);

}  // namespace muster::edge
