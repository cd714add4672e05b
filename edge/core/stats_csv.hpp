#pragma once

#include <map>
#include <string>
#include <string_view>

#include "edge/core/backends.hpp"
#include "edge/core/routes.hpp"

namespace muster::edge {

/// Returns marathon-lb's name for a backend, such as "shop_web_10001". `port` is the service port,
/// or the port index if the service port is unknown.
std::string marathon_lb_name(std::string_view app, std::size_t port);

/// Converts `show stat` to marathon-lb's `/haproxy?stats;csv`, which names servers by address
/// ("10_0_0_1_31000"). Omits unassigned backends and empty slots.
std::string stats_csv(std::string_view response, const std::map<std::string, std::string>& names,
                      const Backends& backends);

}  // namespace muster::edge
