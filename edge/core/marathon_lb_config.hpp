#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/routes.hpp"

namespace muster::edge {

/// The routing of a running marathon-lb. AppPort::app holds the backend name; see
/// marathon_lb_backend_name().
struct MarathonLbConfig {
  Routes routes;
  /// Backends whose rules come from a custom template and cannot be parsed.
  std::vector<std::string> unparsed_backends;
  /// The ports of the frontends that serve several apps, by name, such as "marathon_http_in".
  std::map<std::string, Port> shared_frontends;
};

/// Parses the responses to /_haproxy_getconfig (`config`) and /_haproxy_getvhostmap (`hosts`). The
/// latter is empty unless marathon-lb runs with --haproxy-map.
MarathonLbConfig parse_marathon_lb_config(std::string_view config, std::string_view hosts);

/// Returns marathon-lb's backend name: `shop_web_10001` for /shop/web on service port 10001.
std::string marathon_lb_backend_name(std::string_view app, Port service_port);

}  // namespace muster::edge
