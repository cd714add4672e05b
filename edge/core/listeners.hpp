#pragma once

// Detects conflicts between listeners. HAProxy binds with SO_REUSEPORT, so the kernel would accept
// two of its listeners on one address and split the connections between them.

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/config_text.hpp"

namespace muster::edge {

/// Returns true if two service ports would accept connections for the same address and port.
bool binds_overlap(const Bind& a, const Bind& b, const MainSettings& settings);

/// Returns why no app may listen on `bind`, or an empty string if the port is not reserved.
std::string reservation_reason(const Bind& bind, const MainSettings& settings);

/// Parses the TCP listeners of the `bind` lines in HAProxy configuration. Skips addresses that are
/// not literal, such as host names, variables and Unix sockets.
std::vector<NodeListener> read_listeners(std::string_view text, const std::string& owner);

/// Returns the ports of those listeners.
std::set<Port> bound_ports(std::string_view text);

/// Returns why a file in edge.d conflicts with a listener or backend of muster, or an empty string.
std::string find_file_conflict(std::string_view text, const MainSettings& settings);

}  // namespace muster::edge
