#include "edge/core/proxy.hpp"

#include <algorithm>
#include <utility>

#include "edge/core/lookup.hpp"

namespace muster::edge {

std::vector<std::string_view> all_maps() {
  return {kZonesMap, kPathsMap, kHostsMap, kTlsHostsMap, kPortsMap, kAppsMap, kOwnersMap};
}

/// Ignores Slot::busy, which HAProxy reports only when queried for each backend.
bool Proxy::matches_known_state(const HaproxyState& state) const {
  const auto same = [](const Slot& a, const Slot& b) {
    return a.endpoint == b.endpoint && a.enabled == b.enabled;
  };
  return state.maps == state_.maps &&
         std::ranges::equal(state.backends, state_.backends, [&](const auto& a, const auto& b) {
           return a.first == b.first && std::ranges::equal(a.second, b.second, same);
         });
}

void Proxy::adopt_haproxy_state(HaproxyState state) {
  if (matches_known_state(state)) return;
  state_ = std::move(state);
  owners_.clear();
  for (const auto& [backend, text] : state_.maps[std::string{kOwnersMap}]) {
    if (const auto port = parse_owner(text)) owners_.emplace(backend, *port);
  }
  needs_layout_ = true;
}

std::vector<std::string> Proxy::backends_short_of_slots() const {
  std::vector<std::string> out;
  for (const auto& [backend, slots] : state_.backends) {
    const auto busy = std::ranges::count_if(slots, &Slot::busy);
    const auto serving = std::ranges::count_if(slots, &Slot::enabled);
    const auto free = std::ssize(slots) - busy - serving;
    const bool scarce = free == 0 || free < serving || !owners_.contains(backend);
    if (busy > 0 && scarce) out.push_back(backend);
  }
  return out;
}

void Proxy::release_idle_slots(const std::vector<StatsRow>& servers) {
  for (const StatsRow& row : servers) {
    const auto backend = state_.backends.find(row.backend);
    if (backend == state_.backends.end() || row.sessions > 0) continue;
    const auto slot = slot_index(row.server);
    if (!slot || *slot >= backend->second.size() || !backend->second[*slot].busy) continue;
    backend->second[*slot].busy = false;
    const auto owner = owners_.find(row.backend);
    if (owner != owners_.end()) ports_to_place_.insert(owner->second);
  }
}

void Proxy::set_settings(MainSettings settings) {
  if (settings == settings_) return;
  settings_ = std::move(settings);
  retry_excluded();
}

void Proxy::retry_excluded() {
  write_all_ = send_maps_ = true;
  pending_exclusions_.clear();
  for (const auto& [port, reason] : std::exchange(excluded_, {})) ports_to_retry_.insert(port);
}

void Proxy::set_unavailable(std::map<Bind, std::string> binds) {
  if (binds == unavailable_binds_) return;
  unavailable_binds_ = std::move(binds);
  write_all_ = send_maps_ = true;
}

/// Excludes the ports that HAProxy rejected. Returns true if there were any.
bool Proxy::apply_exclusions() {
  bool any = false;
  for (auto& [port, rejected] : std::exchange(pending_exclusions_, {})) {
    const auto demand = demands_.find(port);
    if (demand == demands_.end() || demand->second.spec.dedicated_name != rejected.backend)
      continue;
    demands_.erase(demand);
    unplaced_instances_.erase(port);
    excluded_.insert_or_assign(port, std::move(rejected));
    any = true;
  }
  return any;
}

bool Proxy::is_excluded(const AppPort& port, const BackendSpec& wanted) {
  const auto known = excluded_.find(port);
  if (known == excluded_.end()) return false;
  if (known->second.backend == wanted.dedicated_name) return true;
  excluded_.erase(known);
  return false;
}

/// Returns true if the port needs a different backend. A change of size alone affects only the
/// port's own backend, and needs no new layout.
bool Proxy::update_demand(const Apps& apps, const AppPort& port) {
  const auto served = apps.ports().find(port);
  if (served == apps.ports().end()) {
    unplaced_instances_.erase(port);
    excluded_.erase(port);
    return demands_.erase(port) > 0;
  }
  const PortRules& rules = served->second.rules;
  const BackendDemand demand{backend_spec_of(port, rules), served->second.serving.size(),
                             rules.hsts};
  if (is_excluded(port, demand.spec)) return false;
  const auto [known, fresh] = demands_.try_emplace(port, demand);
  if (known->second.hsts != demand.hsts) send_maps_ = true;
  if (fresh || known->second.spec != demand.spec) {
    known->second = demand;
    return true;
  }
  known->second = demand;
  const std::string& backend = layout_.next.at(port);
  const auto running = state_.backends.find(backend);
  const std::size_t size = running == state_.backends.end() ? 0 : running->second.size();
  layout_.sizes[backend] = backend_size_for(demand.instances, size);
  return false;
}

void Proxy::place_port(const Apps& apps, const AppPort& port, std::vector<std::string>& commands) {
  const auto place = layout_.now.find(port);
  if (place == layout_.now.end()) return;
  Slots& slots = state_.backends[place->second];
  const SlotPlan plan = edge::assign_slots(apps.ports().at(port).serving, slots);
  for (const auto& [slot, moves] : plan.changes) {
    append_slot(place->second, slot, slots[slot], moves, commands);
  }
  if (plan.missing == 0) {
    unplaced_instances_.erase(port);
  } else {
    unplaced_instances_[port] = plan.missing;
  }
}

void Proxy::drain_unassigned_backends(std::vector<std::string>& commands) {
  for (auto& [backend, slots] : state_.backends) {
    if (owners_.contains(backend)) continue;
    for (const auto& [slot, moves] : edge::assign_slots({}, slots).changes) {
      append_slot(backend, slot, slots[slot], moves, commands);
    }
  }
}

std::vector<std::string> Proxy::reconcile(Apps& apps, bool keep_ports) {
  queue_changes(apps, keep_ports);
  update_demands(apps, queued_ports_.size());
  return apply_changes(apps);
}

void Proxy::queue_changes(Apps& apps, bool keep_ports) {
  queued_ports_ = apps.consume_changed_ports();
  queued_ports_.merge(std::exchange(ports_to_retry_, {}));
  if (apply_exclusions()) needs_layout_ = true;
  if (!apps.routes().consume_changes().empty()) send_maps_ = true;
  if (std::exchange(keep_ports_, keep_ports) != keep_ports) send_maps_ = true;
}

bool Proxy::update_demands(const Apps& apps, std::size_t limit) {
  for (; limit > 0 && !queued_ports_.empty(); --limit) {
    auto port = queued_ports_.extract(queued_ports_.begin());
    if (update_demand(apps, port.value())) needs_layout_ = true;
    changed_ports_.insert(changed_ports_.end(), std::move(port));
  }
  return !queued_ports_.empty();
}

std::vector<std::string> Proxy::apply_changes(const Apps& apps) {
  std::set<AppPort> changed = std::exchange(changed_ports_, {});
  for (const AppPort& port : std::exchange(ports_to_place_, {})) {
    if (unplaced_instances_.contains(port)) changed.insert(port);
  }
  dirty_ports_.insert(changed.begin(), changed.end());
  const bool relayout = std::exchange(needs_layout_, false);
  const bool routes = std::exchange(send_maps_, false) || relayout;
  std::vector<std::string> commands;
  if (relayout) {
    layout_ = plan_layout(state_.backends, owners_, demands_);
    owners_.clear();
    for (const auto& [port, backend] : layout_.now) owners_.emplace(backend, port);
    owners_changed_ = true;
    for (const auto& [port, demand] : demands_) place_port(apps, port, commands);
    write_all_ = true;
  } else {
    for (const AppPort& port : changed) {
      if (demands_.contains(port)) place_port(apps, port, commands);
    }
  }
  if (routes) {
    const auto previous_owners = std::exchange(bind_owners_, {});
    assign_binds(apps);
    if (bind_owners_ != previous_owners) write_all_ = true;
    send_maps(apps, commands);
    write_maps_ = true;
  }
  if (relayout) drain_unassigned_backends(commands);
  return commands;
}

void Proxy::send_maps(const Apps& apps, std::vector<std::string>& commands) {
  auto maps = maps_of(apps, layout_.now);
  for (const std::string_view name : all_maps()) {
    const std::string file = settings_.directory + '/' + std::string{name};
    const auto known = state_.maps.find(name);
    if (known == state_.maps.end()) {  // HAProxy runs an older release's configuration
      maps.erase(std::string{name});
    } else {
      append_map(file, known->second, maps[std::string{name}], commands);
    }
  }
  state_.maps = std::move(maps);
}

std::map<std::string, Map, std::less<>> Proxy::maps_of(const Apps& apps,
                                                       const Assignment& places) const {
  std::map<std::string, Map, std::less<>> maps;
  // These ports are excluded or wait for a reload. Meanwhile, the next matching app gets their
  // requests.
  std::set<AppPort> absent;
  for (const auto& [port, served] : apps.ports()) {
    if (!places.contains(port)) absent.insert(absent.end(), port);
  }
  const Routes::Tables remaining =
      absent.empty() ? Routes::Tables{} : apps.routes().without(absent);
  const Routes::Tables& routes = absent.empty() ? apps.routes().tables() : remaining;
  maps[std::string{kZonesMap}] = routes.zones;
  Map& paths = maps[std::string{kPathsMap}];
  Map& hosts = maps[std::string{kHostsMap}];
  Map& tls_hosts = maps[std::string{kTlsHostsMap}];
  for (auto entry = routes.paths.begin(); entry != routes.paths.end(); ++entry) {
    const auto& [key, route] = *entry;
    const std::string& backend = places.at(route.to);
    const std::string guard = route.guard ? places.at(*route.guard) : std::string{};
    const std::string canary = route.canary ? places.at(route.canary->to) : std::string{};
    paths.emplace(key, route_text(route, backend, guard, canary));
    const std::string_view host = single_route_host(routes.paths, entry);
    if (!host.empty()) (route.to_https ? tls_hosts : hosts).emplace(host, backend);
  }
  Map& ports = maps[std::string{kPortsMap}];
  for (const auto& [bind, port] : routes.ports) {
    if (apps.ports().at(port).rules.dedicated.has_dedicated_bind()) continue;
    ports.emplace(std::to_string(bind.port.number()), places.at(port));
  }
  Map& owners = maps[std::string{kOwnersMap}];
  Map& ids = maps[std::string{kAppsMap}];
  std::map<std::string, std::optional<Port>> lowest;
  for (const auto& [port, backend] : places) {
    const auto served = apps.ports().find(port);
    const bool known = served != apps.ports().end();
    owners.emplace(backend, owner_text(port, known && served->second.rules.hsts));
    if (!known || served->second.rules.mode != Mode::http) continue;
    // The app ID routes to the app's HTTP port with the lowest service port.
    const std::string id = app_key(port.app);
    const auto [first, fresh] = lowest.try_emplace(id, served->second.rules.port);
    if (!fresh && served->second.rules.port >= first->second) continue;
    first->second = served->second.rules.port;
    ids[id] = backend;
  }
  if (!keep_ports_) return maps;
  const auto before = state_.maps.find(kPortsMap);
  if (before == state_.maps.end()) return maps;
  for (const auto& [port, backend] : before->second) {
    if (owners.contains(backend)) ports.emplace(port, backend);
  }
  return maps;
}

}  // namespace muster::edge
