#pragma once

#include <functional>
#include <string>
#include <vector>

#include "edge/core/marathon_lb_config.hpp"

namespace muster::edge {

/// A route that muster and marathon-lb handle differently.
struct Difference {
  std::string route;                   // "www.example.org/api", ":10001"
  std::string marathon_lb_backend;     // marathon-lb's backend ("shop_web_10001"), or empty
  std::string muster_backend;          // muster's target, in the same notation
  bool marathon_lb_redirects = false;  // redirects to HTTPS
  bool muster_redirects = false;
  friend auto operator<=>(const Difference&, const Difference&) = default;
};

/// Returns true if muster does not serve the app port: on its service port, or on its hosts.
using ClosedTest = std::function<bool(const AppPort&, bool service_port)>;

/// Returns the requests that muster and marathon-lb route or redirect differently, with one entry
/// per path prefix. A target that `is_closed` is followed by ", closed".
std::vector<Difference> compare(const MarathonLbConfig& marathon_lb, const Routes& local,
                                const ClosedTest& is_closed = {});

}  // namespace muster::edge
