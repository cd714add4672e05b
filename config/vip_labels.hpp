#pragma once

#include <optional>
#include <string>

#include "base/app.hpp"
#include "config/section.hpp"

namespace muster::config {

/// Reads the table `labels` of a `[[vip]]` entry. Any label that the ingress would report is a
/// ConfigError. `canary_percent` is set if the entry joins a framework's VIP.
Labels read_vip_labels(Section& vip, const std::string& protocol,
                       std::optional<int> canary_percent);

}  // namespace muster::config
