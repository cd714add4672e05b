// Generates the files that the next HAProxy process reads.

#include <algorithm>
#include <utility>

#include "edge/core/proxy.hpp"
#include "edge/core/sections.hpp"

namespace muster::edge {

/// An app keeps its service port while it has no healthy instance, which avoids a reload. Listeners
/// on the same address would share connections, so the first app by name wins.
void Proxy::assign_binds(const Apps& apps) {
  bind_owners_.clear();
  wanted_binds_.clear();
  for (const auto& [port, served] : apps.ports()) {
    const auto number = served.rules.port;
    if (!number || settings_.has(*number) || excluded_.contains(port)) continue;
    const Bind bind{*number, served.rules.own.bind_address};
    bind_owners_.emplace(bind, port);
    if (!settings_.ports.contains(*number)) wanted_binds_.insert(bind);
  }
  for (std::size_t number = settings_.ports.first; number <= settings_.ports.last; ++number) {
    if (const auto port = Port::from(number)) wanted_binds_.insert({*port, {}});
  }
  const std::uint16_t https = settings_.crt_list.empty() ? 0 : settings_.https;
  for (const std::uint16_t number : {settings_.http, https, settings_.app_ids}) {
    if (const auto port = Port::from(number)) wanted_binds_.insert({*port, {}});
  }
}

ServicePorts Proxy::service_ports(const Apps& apps) const {
  ServicePorts out{{}, {}, unavailable_binds_};
  for (const auto& [bind, port] : bind_owners_) {
    const auto served = apps.ports().find(port);
    if (served == apps.ports().end() || unavailable_binds_.contains(bind) || bind.address) continue;
    const bool in_range = settings_.ports.contains(bind.port);
    const bool own = served->second.rules.own.has_own_bind();
    if (own && in_range) out.apart.insert(bind.port);
    if (!own && !in_range) out.more.insert(bind.port);
  }
  for (const Bind& bind : unavailable_binds_) {
    if (!bind.address && settings_.ports.contains(bind.port)) out.apart.insert(bind.port);
  }
  return out;
}

bool Proxy::opens_own_port(const AppPort& port, const PortRules& rules) const {
  if (!rules.port) return false;
  const Bind bind{*rules.port, rules.own.bind_address};
  const auto first = bind_owners_.find(bind);
  return first != bind_owners_.end() && first->second == port && !unavailable_binds_.contains(bind);
}

std::string Proxy::main_file(const Apps& apps) const {
  std::string guards;
  for (const OwnPart& part : own_parts(apps)) guards += part.guard;
  return main_text(settings_, service_ports(apps), guards);
}

std::string Proxy::backend_file(const Apps& apps, const std::string& backend,
                                const AppPort* port) const {
  const std::size_t size = layout_.sizes.at(backend);
  if (port == nullptr) return backend_text(backend, size, {}, nullptr, settings_);
  const ServedPort& served = apps.ports().at(*port);
  if (!served.rules.own.has_own_bind() || opens_own_port(*port, served.rules)) {
    return backend_text(backend, size, served.serving, &served.rules, settings_);
  }
  PortRules closed = served.rules;
  closed.port.reset();
  return backend_text(backend, size, served.serving, &closed, settings_);
}

std::vector<OwnPart> Proxy::own_parts(const Apps& apps) const {
  std::vector<OwnPart> parts;
  for (const auto& [port, backend] : layout_.next) {
    if (!is_own_name(backend)) continue;
    const PortRules& rules = apps.ports().at(port).rules;
    parts.push_back(
        {port, backend, section_text(rules, backend).frontend, backend_file(apps, backend, &port)});
  }
  return parts;
}

Files Proxy::take_files(const Apps& apps) {
  Files files;
  const auto put_backend = [&](const std::string& backend, const AppPort* port) {
    files.texts.emplace(std::string{kBackendsFolder} + '/' + backend + ".cfg",
                        backend_file(apps, backend, port));
  };
  files.all = std::exchange(write_all_, false);
  if (files.all) {
    std::map<std::string, const AppPort*> owners;
    for (const auto& [port, backend] : layout_.next) owners.emplace(backend, &port);
    for (const auto& [backend, size] : layout_.sizes) {
      const auto owner = owners.find(backend);
      put_backend(backend, owner == owners.end() ? nullptr : owner->second);
    }
  } else {
    for (const AppPort& port : dirty_ports_) {
      const auto place = layout_.next.find(port);
      if (place != layout_.next.end()) put_backend(place->second, &port);
    }
  }
  dirty_ports_.clear();
  if (std::exchange(write_maps_, false) || files.all) {
    for (const auto& [name, map] : maps_of(apps, layout_.next)) {
      files.texts.emplace(name, map_text(map));
    }
    std::string& main = files.texts[std::string{kMainFile}];
    main = main_file(apps);
    config_digest_ = mark_of(main);
  }
  return files;
}

std::string_view Proxy::reload_reason(std::string_view mark) const {
  const auto serves = [this](const AppPort& port) { return needs_.at(port).instances > 0; };
  if (std::ranges::any_of(layout_.waiting, serves)) return "apps";
  if (!config_digest_.empty() && mark != config_digest_) return "settings";
  if (!unplaced_instances_.empty()) return "slots";
  return {};
}

std::vector<std::string> Proxy::backends_waiting_for_slots() const {
  std::vector<std::string> out;
  for (const auto& [port, missing] : unplaced_instances_) {
    const std::string& backend = layout_.now.at(port);
    const Slots& slots = state_.backends.at(backend);
    if (std::ranges::any_of(slots, &Slot::busy)) out.push_back(backend);
  }
  return out;
}

Proxy::Place Proxy::place_of(const AppPort& port) const {
  const auto now = layout_.now.find(port);
  const auto missing = unplaced_instances_.find(port);
  return {now == layout_.now.end() ? std::string{} : now->second, layout_.waiting.contains(port),
          missing == unplaced_instances_.end() ? 0 : missing->second};
}

}  // namespace muster::edge
