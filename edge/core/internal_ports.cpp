#include "edge/core/internal_ports.hpp"

#include <algorithm>
#include <limits>
#include <string>

#include "edge/core/apps.hpp"

namespace muster::edge {
namespace {

/// Returns the ports that another port's AUTH protects. Unlike Routes::overrides(), this includes
/// their canaries and standbys, and the ports of the same app.
std::set<AppPort> guarded_ports(const Routes& routes) {
  std::set<AppPort> serving;
  for (const auto& [key, route] : routes.paths()) {
    if (!route.guard) continue;
    serving.insert(route.to);
    if (route.canary) serving.insert(route.canary->to);
  }
  if (serving.empty()) return serving;
  std::set<AppPort> all = serving;
  for (const Shadowed& route : routes.shadowed()) {
    if (route.role != Shadowed::Role::outranked && serving.contains(route.winner)) {
      all.insert(route.loser);
    }
  }
  return all;
}

/// Returns the hosts on which a port with AUTH holds a route because its invalid weight counts as
/// the highest. With the intended weight, another app might serve that route behind the password.
std::set<std::string> hosts_of_unranked_guards(const Routes& routes) {
  std::set<AppPort> seen;
  std::set<std::string> hosts;
  for (const auto& [key, route] : routes.paths()) {
    for (const PortRules& rules : routes.ports_of(route.to.app)) {
      if (rules.disabled && rules.index == route.to.index && rules.dedicated.auth &&
          rules.weight == std::numeric_limits<std::int64_t>::max() &&
          seen.insert(route.to).second) {
        hosts.insert(rules.hosts.begin(), rules.hosts.end());
      }
    }
  }
  return hosts;
}

}  // namespace

Audience audience_of(const PortRules& rules) {
  const DedicatedSection& dedicated = rules.dedicated;
  if (rules.has_listener_label || dedicated.bind_address || !dedicated.certificate.empty()) {
    return Audience::anyone;
  }
  if (rules.mode == Mode::http && !rules.paths.empty()) return Audience::internal;
  return dedicated.auth ? Audience::anyone : Audience::unless_guarded;
}

std::set<AppPort> internal_ports(const Apps& apps) {
  const std::set<AppPort> guarded = guarded_ports(apps.routes());
  const std::set<std::string> hosts = hosts_of_unranked_guards(apps.routes());
  const auto is_in_doubt = [&hosts](const std::string& host) { return hosts.contains(host); };
  std::set<AppPort> out;
  for (const auto& [port, served] : apps.ports()) {
    const Audience audience = audience_of(served.rules);
    if (audience == Audience::internal ||
        (audience == Audience::unless_guarded &&
         (guarded.contains(port) || std::ranges::any_of(served.rules.hosts, is_in_doubt)))) {
      out.insert(out.end(), port);
    }
  }
  return out;
}

}  // namespace muster::edge
