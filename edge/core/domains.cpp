#include "edge/core/domains.hpp"

#include <algorithm>

#include "edge/core/host_patterns.hpp"

namespace muster::edge {
namespace {

bool is_in_group(std::string_view app, std::string_view group) {
  return app.starts_with(group) &&
         (app.size() == group.size() || group.ends_with('/') || app[group.size()] == '/');
}

/// Returns why the app may not have this host, or an empty string if it may.
std::string refusal_of(std::string_view app, const std::string& host, const PortRules& port,
                       const ReservedDomains& domains) {
  if (const auto* const reservation = find_reservation(host, domains)) {
    const auto& [domain, group] = *reservation;
    if (is_in_group(app, group)) return {};
    return "edge.domains reserves " + domain + " for the group " + group +
           "; use another host, or move the app into that group";
  }
  const auto is_acme = [](const PathPrefix& path) { return path.text == kAcmePath; };
  if (host != kAnyHost || std::ranges::none_of(port.paths, is_acme)) return {};
  return "the app would receive the ACME challenges of reserved domains; reserve \"*\" for its "
         "group in edge.domains";
}

}  // namespace

const ReservedDomains::value_type* find_reservation(std::string_view host,
                                                    const ReservedDomains& domains) {
  for (;;) {
    if (const auto found = domains.find(host); found != domains.end()) return &*found;
    const std::size_t dot = host.find('.');
    if (dot == std::string_view::npos) return nullptr;
    host.remove_prefix(dot + 1);
  }
}

std::vector<std::string> reserved_groups_of(std::string_view app, const ReservedDomains& domains) {
  std::vector<std::string> groups;
  for (const auto& [domain, group] : domains) {
    if (is_in_group(app, group)) groups.push_back(group);
  }
  return groups;
}

void enforce_reservations(std::string_view app, const ReservedDomains& domains, AppRules& rules) {
  if (domains.empty()) return;
  const auto enforce = [&](PortRules& port) {
    std::erase_if(port.hosts, [&](const std::string& host) {
      const std::string refusal = refusal_of(app, host, port, domains);
      if (refusal.empty()) return false;
      rules.problems.push_back({"HAPROXY_" + std::to_string(port.index) + "_VHOST",
                                "has no effect for " + host + ": " + refusal,
                                {host}});
      return true;
    });
  };
  std::ranges::for_each(rules.ports, enforce);
  std::ranges::for_each(rules.disabled_ports, enforce);
}

AppRules domain_boundaries(const ReservedDomains& domains) {
  PortRules boundary;
  for (const auto& [domain, group] : domains) {
    if (domain == kAnyHost) continue;
    for (const char* prefix : {"", "*.", "**."}) boundary.hosts.push_back(prefix + domain);
  }
  if (boundary.hosts.empty()) return {};
  return {.name = {}, .deployment = {}, .ports = {std::move(boundary)}, .problems = {}};
}

}  // namespace muster::edge
