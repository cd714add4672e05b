#pragma once

// Finds the ports that correspond to each other in two versions of an app. A release can add,
// remove, reorder and rename ports, so an index is meaningful only within one version.

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "edge/core/rules.hpp"

namespace muster::edge {

/// The ports of one version of an app.
struct VersionPorts {
  const std::vector<PortRules>& exposed;
  const std::vector<std::string>& names;  // of all ports, by index; empty if unnamed or unknown
  std::vector<Port> service_ports{};      // by index; empty if unknown
  /// The ports that have the same service port and label names in the other version.
  std::set<std::size_t> stable_indexes{};
};

/// Maps port indexes of one version to those of another.
using PortMap = std::map<std::size_t, std::size_t>;

/// Returns the port of `own` that serves each port of `wanted`, if there is one. It is always an
/// exposed port. Ports match by route, by name, by service port, and then by position.
PortMap match_ports(const VersionPorts& wanted, const VersionPorts& own);

}  // namespace muster::edge
