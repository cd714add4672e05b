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

bool is_at_least_as_strict(const PortRules& port, const PortRules& other) {
  const AccessRules own = access_rules_of(port);
  const AccessRules required = access_rules_of(other);
  const auto is_allowed = [&required](const Prefix& network) {
    return std::ranges::any_of(required.allowed, [&network](const Prefix& allowed) {
      return allowed.length <= network.length && allowed.contains(network.address);
    });
  };
  const bool keeps_password =
      !required.auth || (own.auth && own.auth->user == required.auth->user &&
                         own.auth->password == required.auth->password);
  const bool keeps_allowlist =
      required.allowed.empty() ||
      (!own.allowed.empty() && std::ranges::all_of(own.allowed, is_allowed) &&
       (required.trusts_proxy_header || !own.trusts_proxy_header));
  return keeps_password && keeps_allowlist &&
         std::ranges::includes(own.closed_frontends, required.closed_frontends);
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
