// Generates the files that the next HAProxy process reads.

#include <algorithm>
#include <utility>

#include "edge/core/listeners.hpp"
#include "edge/core/proxy.hpp"
#include "edge/core/sections.hpp"

namespace muster::edge {

/// Assigns the port's listener to it, or returns why the service port stays closed.
std::string Proxy::claim_bind(const Apps& apps, const AppPort& port, const PortRules& rules) {
  const Bind bind{*rules.port, rules.dedicated.bind_address};
  if (std::string reason = reservation_reason(bind, settings_); !reason.empty()) return reason;
  const std::string& certificate = rules.dedicated.certificate;
  if (!certificate.empty() && !settings_.certificate_files.contains(certificate)) {
    return "its SSL_CERT label refers to " + certificate +
           ", which is missing from /etc/muster/certs or invalid";
  }
  wanted_binds_.insert(bind);
  const auto unavailable = unavailable_binds_.find(bind);
  if (unavailable != unavailable_binds_.end()) return unavailable->second;
  for (auto other = bind_owners_.lower_bound({bind.port, {}});
       other != bind_owners_.end() && other->first.port == bind.port; ++other) {
    if (!binds_overlap(bind, other->first, settings_)) continue;
    // The shared frontend falls back to this app while the owner has no healthy instance.
    const auto route = apps.routes().ports().find(bind);
    const bool shared = !rules.dedicated.has_dedicated_bind() &&
                        !apps.ports().at(other->second).rules.dedicated.has_dedicated_bind();
    if (shared && route != apps.routes().ports().end() && route->second == port) return {};
    return "it belongs to the app " + other->second.app + "; use a different port";
  }
  bind_owners_.emplace(bind, port);
  return {};
}

/// An app keeps its service port while it has no healthy instance, which avoids a reload.
/// Overlapping listeners would share connections, so the first app by name wins. Canaries come
/// last.
void Proxy::assign_binds(const Apps& apps) {
  wanted_binds_.clear();
  closed_ports_.clear();
  bool needs_https = !settings_.crt_list.empty();
  for (const bool canaries : {false, true}) {
    for (const auto& [port, served] : apps.ports()) {
      if (served.rules.canary_percent.has_value() != canaries || excluded_.contains(port)) continue;
      needs_https = needs_https || served.rules.dedicated.tls_passthrough;
      if (!served.rules.port) continue;
      std::string reason = claim_bind(apps, port, served.rules);
      if (!reason.empty()) closed_ports_.emplace(port, std::move(reason));
    }
  }
  for (std::size_t number = settings_.ports.first; number <= settings_.ports.last; ++number) {
    const auto port = Port::from(number);
    if (port && reservation_reason({*port, {}}, settings_).empty())
      wanted_binds_.insert({*port, {}});
  }
  const std::uint16_t https = needs_https ? settings_.https : 0;
  for (const std::uint16_t number : {settings_.http, https, settings_.app_ids}) {
    if (const auto port = Port::from(number)) wanted_binds_.insert({*port, {}});
  }
}

std::set<Port> Proxy::open_ports() const {
  std::set<Port> ports;
  for (const Bind& bind : wanted_binds_) {
    if (!unavailable_binds_.contains(bind)) ports.insert(ports.end(), bind.port);
  }
  return ports;
}

ServicePorts Proxy::service_ports(const Apps& apps) const {
  ServicePorts out;
  for (const auto& [bind, reason] : unavailable_binds_) out.unavailable.insert(bind);
  std::string dedicated;
  for (const auto& [bind, port] : bind_owners_) {
    const auto served = apps.ports().find(port);
    if (served == apps.ports().end()) continue;
    const bool in_range = settings_.ports.contains(bind.port);
    const bool own = served->second.rules.dedicated.has_dedicated_bind();
    if (own) dedicated += layout_.next.at(port);
    if (own && in_range) out.excluded.insert(bind.port);
    if (!own && !in_range) out.extra.insert(bind.port);
  }
  if (!dedicated.empty()) out.dedicated = digest(dedicated);
  for (std::size_t number = settings_.ports.first; number <= settings_.ports.last; ++number) {
    const auto port = Port::from(number);
    if (!port) continue;
    const Bind bind{*port, {}};
    if (!wanted_binds_.contains(bind) || out.unavailable.contains(bind)) out.excluded.insert(*port);
  }
  return out;
}

bool Proxy::owns_listener(const AppPort& port, const PortRules& rules) const {
  if (!rules.port) return false;
  const auto owner = bind_owners_.find({*rules.port, rules.dedicated.bind_address});
  return owner != bind_owners_.end() && owner->second == port;
}

std::string Proxy::main_file(const Apps& apps) const {
  std::string frontend_rules;
  for (const ConfigFragment& part : config_fragments(apps)) frontend_rules += part.frontend_rules;
  return main_config_text(settings_, service_ports(apps), frontend_rules);
}

std::string Proxy::port_text(const AppPort& port, const PortRules& rules,
                             const std::string& backend, std::size_t size,
                             const std::set<Endpoint>& instances) const {
  static const Slots none;
  const auto current = layout_.now.find(port);
  const bool running = current != layout_.now.end() && !instances.empty();
  const Slots& slots = running ? state_.backends.at(current->second) : none;
  if (!rules.dedicated.has_dedicated_bind() || owns_listener(port, rules)) {
    return backend_text(backend, size, instances, &rules, settings_, slots);
  }
  PortRules closed = rules;
  closed.port.reset();
  return backend_text(backend, size, instances, &closed, settings_, slots);
}

std::string Proxy::backend_file(const Apps& apps, const std::string& backend,
                                const AppPort* port) const {
  const std::size_t size = layout_.sizes.at(backend);
  if (port == nullptr) return backend_text(backend, size, {}, nullptr, settings_);
  const ServedPort& served = apps.ports().at(*port);
  return port_text(*port, served.rules, backend, size, served.serving);
}

std::vector<ConfigFragment> Proxy::config_fragments(const Apps& apps) const {
  std::vector<ConfigFragment> parts;
  for (const auto& [port, backend] : layout_.next) {
    if (!is_dedicated_backend(backend)) continue;
    const PortRules& rules = apps.ports().at(port).rules;
    parts.push_back({port, backend, section_text(rules, backend).frontend,
                     port_text(port, rules, backend, 1, {})});
  }
  return parts;
}

FileUpdates Proxy::collect_file_updates(const Apps& apps) {
  FileUpdates files = render_files(apps);
  mark_written(files);
  return files;
}

void Proxy::mark_written(const FileUpdates& files) {
  write_all_ = write_maps_ = false;
  dirty_ports_.clear();
  const auto main = files.texts.find(std::string{kMainFile});
  if (main != files.texts.end()) config_digest_ = config_digest_of(main->second);
}

FileUpdates Proxy::render_files(const Apps& apps) const {
  FileUpdates files;
  const auto put_backend = [&](const std::string& backend, const AppPort* port) {
    files.texts.emplace(std::string{kBackendsDirectory} + '/' + backend + ".cfg",
                        backend_file(apps, backend, port));
  };
  files.all = write_all_;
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
  if (write_maps_ || files.all) {
    for (const auto& [name, map] : maps_of(apps, layout_.next)) {
      files.texts.emplace(name, map_text(map));
    }
    files.texts.emplace(kMainFile, main_file(apps));
  }
  return files;
}

std::string_view Proxy::reload_reason(std::string_view running_digest) const {
  const auto serves = [this](const AppPort& port) { return demands_.at(port).instances > 0; };
  if (std::ranges::any_of(layout_.waiting, serves)) return "apps";
  if (!config_digest_.empty() && running_digest != config_digest_) return "settings";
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

Proxy::Placement Proxy::placement_of(const AppPort& port) const {
  const auto now = layout_.now.find(port);
  const auto missing = unplaced_instances_.find(port);
  return {now == layout_.now.end() ? std::string{} : now->second, layout_.waiting.contains(port),
          missing == unplaced_instances_.end() ? 0 : missing->second};
}

}  // namespace muster::edge
