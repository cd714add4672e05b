#pragma once

// Selects the service ports that only internal clients may use. A service port forwards every
// request, so it would bypass a PATH label, and the AUTH label of another route.

#include <cstdint>
#include <set>

#include "edge/core/routes.hpp"

namespace muster::edge {

class Apps;

/// Who may use a service port, as far as the port's own labels decide that.
enum class Audience : std::uint8_t {
  anyone,          // a label configures the listener, or the port has its own AUTH
  unless_guarded,  // internal clients if another port's AUTH covers a route, otherwise anyone
  internal,
};
Audience audience_of(const PortRules& rules);

/// Returns the app ports whose service port is internal, even if its number is not known yet.
std::set<AppPort> internal_ports(const Apps& apps);

}  // namespace muster::edge
