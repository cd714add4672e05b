#include "edge/core/access_rules.hpp"

#include <algorithm>
#include <utility>

#include "edge/core/label_syntax.hpp"

namespace muster::edge {

AccessRules access_rules_of(const PortRules& port) {
  const DedicatedSection& dedicated = port.dedicated;
  const bool trusts_proxy_header =
      !dedicated.allowed.empty() && is_one_of(dedicated.bind_options, "accept-proxy");
  AccessRules rules{dedicated.auth,         dedicated.allowed,          trusts_proxy_header,
                    dedicated.bind_address, dedicated.closed_frontends, port.service_port_closed};
  std::ranges::sort(rules.allowed);
  std::ranges::sort(rules.closed_frontends);
  return rules;
}

std::map<std::size_t, AccessRules> access_rules_of(const AppRules& app) {
  std::map<std::size_t, AccessRules> ports;
  for (const PortRules& port : app.ports) {
    AccessRules rules = access_rules_of(port);
    if (rules != AccessRules{}) ports.emplace(port.index, std::move(rules));
  }
  return ports;
}

}  // namespace muster::edge
