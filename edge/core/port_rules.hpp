#pragma once

#include <map>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "edge/core/rules.hpp"
#include "edge/core/stray_rules.hpp"

namespace muster::edge {

/// The labels of one port, keyed by the name after `HAPROXY_{n}_`.
using PortLabels = std::map<std::string_view, std::string_view>;

/// Parses the labels of port `index`. Returns nothing if the port is not enabled. After a mistake,
/// which may be one of the app's `strays`, the result is PortRules::disabled.
std::optional<PortRules> read_port(std::size_t index, const PortLabels&,
                                   std::optional<Port> service_port, bool strict,
                                   std::span<const StrayRule> strays,
                                   std::vector<LabelProblem>& problems);

}  // namespace muster::edge
