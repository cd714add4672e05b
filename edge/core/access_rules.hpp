#pragma once

#include <compare>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "edge/core/rules.hpp"

namespace muster::edge {

/// The settings that determine which clients can reach a port. An app's instances are never served
/// under another app's access rules.
struct AccessRules {
  std::optional<BasicAuth> auth;
  std::vector<Prefix> allowed;
  bool trusts_proxy_header = false;  // clients can choose the address that `allowed` checks
  std::optional<IpAddress> bind_address;
  std::vector<std::string> closed_frontends;
  bool service_port_closed = false;
  friend auto operator<=>(const AccessRules&, const AccessRules&) = default;
};

AccessRules access_rules_of(const PortRules& port);

/// Returns true if `port` admits no client that `other` rejects.
bool is_at_least_as_strict(const PortRules& port, const PortRules& other);

/// Returns the access rules of the ports that have any, by port index.
std::map<std::size_t, AccessRules> access_rules_of(const AppRules& app);

}  // namespace muster::edge
