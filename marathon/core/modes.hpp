#pragma once

#include <cstddef>
#include <optional>
#include <string_view>
#include <vector>

#include "base/app.hpp"

namespace muster::marathon {

/// The protocol and target port of a health check.
struct PortCheck {
  std::string_view protocol;              // "HTTP", "MESOS_HTTP", "TCP", …
  std::optional<std::size_t> port_index;  // unset: a fixed port; applies to all ports
};

/// Adds HAPROXY_{n}_MODE=http for ports with an HTTP check, which is marathon-lb's default. Mesos
/// does not know these checks. Apps without marathon-lb labels are unchanged.
void add_modes(const std::vector<PortCheck>& checks, MarathonApp& app);

/// Adds HAPROXY_DEPLOYMENT_SCALED_AT to apps in a deployment group. The ingress uses the time of
/// the last scaling to identify the newer app.
void add_scaling_time(std::string_view time, MarathonApp& app);

}  // namespace muster::marathon
