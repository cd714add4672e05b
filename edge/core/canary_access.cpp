#include "edge/core/canary_access.hpp"

#include "base/text.hpp"

namespace muster::edge {
namespace {

/// Omits the rules for the service port, which a canary does not share.
AccessRules route_access_of(const PortRules& port) {
  AccessRules rules = access_rules_of(port);
  rules.trusts_proxy_header = false;
  rules.bind_address.reset();
  rules.service_port_closed = false;
  return rules;
}

}  // namespace

std::set<CanaryAccess::HostAndPath> CanaryAccess::keys_of(const PortRules& port) {
  std::set<HostAndPath> keys;
  if (!port.canary_percent && route_access_of(port) == AccessRules{}) return keys;
  for (const std::string& host : port.hosts) {
    if (port.paths.empty()) keys.emplace(host, "/");
    for (const PathPrefix& path : port.paths) keys.emplace(host, ascii_lower(path.text));
  }
  return keys;
}

void CanaryAccess::add(const std::string& app, const AppRules& rules,
                       std::set<std::string>& stale) {
  for (const PortRules& port : rules.ports) {
    for (const HostAndPath& key : keys_of(port)) {
      Entry& entry = entries_[key];
      if (port.canary_percent) {
        entry.canaries.insert(rules.name);
      } else {
        entry.restricted.emplace(AppPort{app, port.index}, route_access_of(port));
        stale.insert(entry.canaries.begin(), entry.canaries.end());
      }
    }
  }
}

void CanaryAccess::remove(const std::string& app, const AppRules& rules,
                          std::set<std::string>& stale) {
  for (const PortRules& port : rules.ports) {
    for (const HostAndPath& key : keys_of(port)) {
      const auto found = entries_.find(key);
      if (found == entries_.end()) continue;
      Entry& entry = found->second;
      if (port.canary_percent) {
        entry.canaries.erase(rules.name);
      } else {
        entry.restricted.erase({app, port.index});
        stale.insert(entry.canaries.begin(), entry.canaries.end());
      }
      if (entry.canaries.empty() && entry.restricted.empty()) entries_.erase(found);
    }
  }
}

std::optional<std::string> CanaryAccess::find_bypassed_app(const PortRules& port) const {
  if (!port.canary_percent) return std::nullopt;
  const AccessRules own = route_access_of(port);
  for (const HostAndPath& key : keys_of(port)) {
    for (const auto& [main, access] : entries_.at(key).restricted) {
      if (access != own) return main.app;
    }
  }
  return std::nullopt;
}

}  // namespace muster::edge
