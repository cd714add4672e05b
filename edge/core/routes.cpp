#include "edge/core/routes.hpp"

#include <algorithm>
#include <iterator>
#include <limits>
#include <tuple>

#include "edge/core/host_table.hpp"
#include "edge/core/lookup.hpp"

namespace muster::edge {
namespace {

/// Returns `*.example.org` for `www.example.org`, or an empty string if no wildcard can match.
std::string wildcard_of(std::string_view host) {
  const std::size_t dot = host.find('.');
  if (dot == std::string_view::npos || host.starts_with('*')) return {};
  return '*' + std::string{host.substr(dot)};
}

/// Updates the entries of `all` that start with `prefix` from `fresh`, and removes those that
/// `fresh` does not contain. Consumes the matched entries of `fresh`.
template <class Value>
void update_prefix(std::map<std::string, Value>& all, const std::string& prefix,
                   std::map<std::string, Value>& fresh, std::set<std::string>& changed) {
  for (auto at = all.lower_bound(prefix); at != all.end() && at->first.starts_with(prefix);) {
    const auto now = fresh.find(at->first);
    if (now == fresh.end()) {
      changed.insert(at->first);
      at = all.erase(at);
      continue;
    }
    if (!(now->second == at->second)) {
      changed.insert(at->first);
      at->second = std::move(now->second);
    }
    fresh.erase(now);
    ++at;
  }
}

/// Replaces the entries of `host` with `fresh`.
template <class Value>
void replace(std::map<std::string, Value>& all, const std::string& host,
             std::map<std::string, Value> fresh, std::set<std::string>& changed) {
  update_prefix(all, host + '/', fresh, changed);
  update_prefix(all, host + '>', fresh, changed);
  for (const auto& entry : fresh) changed.insert(entry.first);
  all.merge(fresh);
}

Bind bind_of(const PortRules& rules) {
  return {*rules.port, rules.dedicated.bind_address};
}

/// Returns the port that gets a service port: the first of `ports` by name, or its successor.
/// Canaries come last. `ports` must not be empty.
AppPort service_port_owner(const std::map<std::string, std::vector<PortRules>, std::less<>>& apps,
                           const std::set<AppPort>& ports, const std::set<AppPort>& absent) {
  std::vector<Claim> claims;
  claims.reserve(ports.size());
  std::vector<const Claim*> rivals;
  for (const AppPort& port : ports) {
    const auto rules = std::ranges::find(apps.at(port.app), port.index, &PortRules::index);
    if (!rules->canary_percent) rivals.push_back(&claims.emplace_back(Claim{port, &*rules}));
  }
  return claims.empty() ? *ports.begin() : find_successor(claims.front(), rivals, absent).to;
}

}  // namespace

std::string route_name(const Bind& bind) {
  return (bind.address ? bind.address->to_string() : std::string{}) + ':' +
         std::to_string(bind.port.number());
}

bool operator<(const Claim& a, const Claim& b) {
  if (a.to.app.empty() != b.to.app.empty()) return b.to.app.empty();  // a domain's boundary
  // A canary takes over a route only if no other app has it.
  const bool canary = a.rules->canary_percent.has_value();
  if (canary != b.rules->canary_percent.has_value()) return !canary;
  if (a.rules->weight != b.rules->weight) return a.rules->weight > b.rules->weight;
  return std::tie(a.to.app, a.rules->port, a.to.index) <
         std::tie(b.to.app, b.rules->port, b.to.index);
}

void Routes::set(const AppRules& rules) {
  std::vector<PortRules> ports = rules.ports;
  ports.append_range(rules.disabled_ports);
  put(rules.name, std::move(ports));
}

void Routes::erase(std::string_view app) {
  put(std::string{app}, {});
}

std::span<const PortRules> Routes::ports_of(std::string_view app) const {
  const auto known = apps_.find(app);
  return known == apps_.end() ? std::span<const PortRules>{} : known->second;
}

void Routes::put(std::string app, std::vector<PortRules> ports) {
  const auto known = apps_.find(app);
  if (known == apps_.end() ? ports.empty() : known->second == ports) return;
  std::set<std::string> hosts;
  std::set<Bind> binds;
  const auto each = [&](const std::vector<PortRules>& all, auto claim, auto bind) {
    for (const PortRules& port : all) {
      const AppPort to{app, port.index};
      for (const std::string& host : port.hosts) {
        claim(hosts_[host].claims, Claim{to, &port});
        hosts.insert(host);
      }
      changes_.disabled_ports |= port.disabled;
      if (!port.port || port.disabled) continue;
      bind(binds_[bind_of(port)], to);
      binds.insert(bind_of(port));
    }
  };
  const auto remove = [](auto& all, const auto& one) { all.erase(one); };
  const auto add = [](auto& all, const auto& one) { all.insert(one); };
  if (known != apps_.end()) {
    each(known->second, remove, remove);
    apps_.erase(known);
  }
  if (!ports.empty()) each(apps_.emplace(app, std::move(ports)).first->second, add, add);

  stale_hosts_.merge(hosts);
  for (const Bind& bind : binds) rebuild(bind);
}

const Routes::Tables& Routes::tables() const {
  rebuild_stale_hosts();
  return tables_;
}

Routes::Changes Routes::consume_changes() {
  rebuild_stale_hosts();
  return std::exchange(changes_, {});
}

void Routes::rebuild_stale_hosts() const {
  rebuild_hosts(std::numeric_limits<std::size_t>::max());
}

bool Routes::rebuild_hosts(std::size_t limit) const {
  if (!stale_hosts_.empty()) {
    update_inheritance();
    add_hosts_below_wildcards(stale_hosts_);
    rebuild_queue_.merge(std::exchange(stale_hosts_, {}));
  }
  for (; limit > 0 && !rebuild_queue_.empty(); --limit) {
    rebuild(rebuild_queue_.extract(rebuild_queue_.begin()).value());
  }
  return !rebuild_queue_.empty();
}

/// Selects the inherited claims of each wildcard that is stale or has a stale host below it.
void Routes::update_inheritance() const {
  std::map<std::string, std::size_t> host_counts;  // by wildcard
  for (const std::string& host : stale_hosts_) {
    const std::string wildcard = host.starts_with('*') ? host : wildcard_of(host);
    if (!wildcard.empty() && hosts_.contains(wildcard)) host_counts.emplace(wildcard, 0);
  }
  if (host_counts.empty()) return;
  for (const auto& [name, host] : hosts_) {
    const auto count = host_counts.find(wildcard_of(name));
    if (count != host_counts.end() && !host.claims.empty()) ++count->second;
  }
  for (const auto& [name, count] : host_counts) {
    Host& wildcard = hosts_.at(name);
    const std::set<AppPort> before = std::exchange(wildcard.uninherited, {});
    wildcard.inherited.clear();
    std::size_t budget = kFreeInheritedPaths + kMaxPortRoutes / std::max<std::size_t>(count, 1);
    for (const Claim& claim : wildcard.claims) {
      if (!claim.rules->dedicated.auth && !claim.rules->redirect_to_https) continue;
      if (claim.rules->dedicated.tls_passthrough) continue;  // it redirects only its own requests
      if (claim.rules->paths.size() > budget) {
        wildcard.uninherited.insert(claim.to);
        continue;
      }
      budget -= claim.rules->paths.size();
      wildcard.inherited.push_back(claim);
    }
    if (wildcard.uninherited != before) stale_hosts_.insert(name);
  }
}

std::map<AppPort, std::string> Routes::uninherited() const {
  rebuild_stale_hosts();
  std::map<AppPort, std::string> out;
  for (const auto& [name, host] : hosts_) {
    for (const AppPort& port : host.uninherited) out.emplace(port, name);
  }
  return out;
}

/// Adds the hosts that the wildcards among `hosts` match, because they inherit rules.
void Routes::add_hosts_below_wildcards(std::set<std::string>& hosts) const {
  if (std::ranges::none_of(hosts, [](const auto& host) { return host.starts_with('*'); })) return;
  for (const auto& entry : hosts_) {
    if (hosts.contains(wildcard_of(entry.first))) hosts.insert(entry.first);
  }
}

HostTable Routes::table_of(const std::string& host, const std::set<AppPort>& absent) const {
  std::vector<const Claim*> claims;
  for (const Claim& claim : hosts_.at(host).claims) claims.push_back(&claim);
  const std::size_t own = claims.size();
  // The wildcard above a reserved domain is outside that domain.
  const bool inherits = own > 0 && !claims.back()->to.app.empty();
  const auto wildcard = inherits ? hosts_.find(wildcard_of(host)) : hosts_.end();
  if (wildcard != hosts_.end()) {
    for (const Claim& claim : wildcard->second.inherited) claims.push_back(&claim);
  }
  return make_host_table(host, claims, own, absent);
}

void Routes::rebuild(const std::string& host) const {
  HostTable table = table_of(host, {});
  replace(tables_.zones, host, std::move(table.zones), changes_.zones);
  replace(tables_.paths, host, std::move(table.paths), changes_.paths);
  const auto own = hosts_.find(host);
  own->second.shadowed = std::move(table.shadowed);
  own->second.overrides = std::move(table.overrides);
  own->second.blocked = std::move(table.blocked);
  if (own->second.claims.empty()) hosts_.erase(own);
}

std::set<std::string> Routes::hosts_affected_by(const std::set<AppPort>& ports) const {
  std::set<std::string> hosts;
  for (const AppPort& port : ports) {
    for (const PortRules& rules : ports_of(port.app)) {
      if (rules.index == port.index) hosts.insert(rules.hosts.begin(), rules.hosts.end());
    }
  }
  add_hosts_below_wildcards(hosts);
  return hosts;
}

Routes::Tables Routes::without_instances(const std::set<AppPort>& absent) const {
  rebuild_stale_hosts();
  std::set<Bind> binds;
  for (const AppPort& port : absent) {
    for (const PortRules& rules : ports_of(port.app)) {
      if (rules.index == port.index && rules.port && !rules.disabled) binds.insert(bind_of(rules));
    }
  }
  Tables out = tables_;
  std::set<std::string> changed;  // unused
  for (const std::string& host : hosts_affected_by(absent)) {
    HostTable table = table_of(host, absent);
    replace(out.zones, host, std::move(table.zones), changed);
    replace(out.paths, host, std::move(table.paths), changed);
  }
  for (const Bind& bind : binds) {
    out.ports.insert_or_assign(bind, service_port_owner(apps_, binds_.at(bind), absent));
  }
  return out;
}

void Routes::rebuild(const Bind& bind) {
  const auto claims = binds_.find(bind);
  const auto known = tables_.ports.find(bind);
  if (claims->second.empty()) {
    binds_.erase(claims);
    changes_.ports.insert(bind);
    tables_.ports.erase(known);
    return;
  }
  const AppPort owner = service_port_owner(apps_, claims->second, {});
  if (known != tables_.ports.end() && known->second == owner) return;
  tables_.ports.insert_or_assign(bind, owner);
  changes_.ports.insert(bind);
}

const Route* Routes::find(std::string_view host, std::string_view path) const {
  const Route* const route = look_up(tables(), host, path, true).route;
  return route == nullptr || route->to.app.empty() ? nullptr : route;
}

std::set<Override> Routes::overrides() const {
  rebuild_stale_hosts();
  std::set<Override> out;
  for (const auto& [name, host] : hosts_) out.insert(host.overrides.begin(), host.overrides.end());
  return out;
}

std::map<AppPort, AppPort> Routes::blocked(const std::set<AppPort>& absent) const {
  rebuild_stale_hosts();
  std::set<AppPort> guards;
  for (const AppPort& port : absent) {
    for (const PortRules& rules : ports_of(port.app)) {
      if (rules.index == port.index && rules.dedicated.auth) guards.insert(port);
    }
  }
  const std::set<std::string> affected = hosts_affected_by(guards);
  std::map<AppPort, AppPort> out;
  for (const auto& [name, host] : hosts_) {
    if (affected.contains(name)) {
      out.merge(table_of(name, absent).blocked);
    } else {
      out.insert(host.blocked.begin(), host.blocked.end());
    }
  }
  return out;
}

std::vector<Shadowed> Routes::shadowed() const {
  rebuild_stale_hosts();
  std::vector<Shadowed> out;
  for (const auto& [name, host] : hosts_) {
    out.insert(out.end(), host.shadowed.begin(), host.shadowed.end());
  }
  for (const auto& [bind, claims] : binds_) {
    if (claims.size() > 1) std::ranges::move(shadowed(bind), std::back_inserter(out));
  }
  return out;
}

std::vector<Shadowed> Routes::shadowed(const Bind& bind) const {
  const auto claim_of = [this](const AppPort& port) {
    return Claim{port, &*std::ranges::find(apps_.at(port.app), port.index, &PortRules::index)};
  };
  const std::set<AppPort>& ports = binds_.at(bind);
  const Claim owner = claim_of(service_port_owner(apps_, ports, ports));  // all equally available
  const Claim winner = claim_of(tables_.ports.at(bind));
  std::vector<Shadowed> out;
  for (const AppPort& port : ports) {
    if (port != winner.to)
      out.push_back(describe_rivalry(claim_of(port), owner, winner, route_name(bind)));
  }
  return out;
}

}  // namespace muster::edge
