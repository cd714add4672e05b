#pragma once

// An edge node that responds to requests. It evaluates only what HAProxy has: the maps and servers
// of the running process, and the rules in the files that this process has loaded.

#include <algorithm>
#include <chrono>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/fields.hpp"
#include "base/text.hpp"
#include "edge/core/host_patterns.hpp"
#include "edge/core/host_table.hpp"
#include "edge/core/lookup.hpp"
#include "edge/core/proxy.hpp"
#include "tests/unit/edge/cluster_samples.hpp"
#include "tests/unit/edge/emulated_haproxy.hpp"

namespace muster::edge::testing {

/// A server template that muster accepts, and that HAProxy rejects.
inline const std::string kRejectedTemplate =
    "server {serverName} {host_ipv4}:{port} ssl verify required ca-file /etc/haproxy/missing.pem";

inline std::string auth_of(const std::string& user) {
  return "realm:" + user + ":saHW9GdxihkGQ";
}

struct Client {
  std::string user = {};  // whose password the client sends
  std::string address = "203.0.113.9";
  bool tls = false;
};

/// Each request returns the app ports that can receive it, as in "/web:0 /canary:0", or else
/// HAProxy's status.
class EmulatedIngress {
 public:
  explicit EmulatedIngress(ReservedDomains domains = {})
      : apps{Scope{{"external"}, false, false, std::move(domains), std::chrono::minutes{5}}} {}

  /// Returns a Marathon task with unique addresses and service ports. The app is in the group
  /// "external", and the names of `labels` are relative to HAPROXY_0_ unless they start with a
  /// slash.
  Task make_task(const std::string& app, const Labels& labels, std::uint16_t ports = 1) {
    const auto number = numbers_.try_emplace(app, numbers_.size()).first->second;
    Labels kept{{"HAPROXY_GROUP", "external"}};
    for (const auto& [name, value] : labels) {
      keep_edge_label(name.starts_with('/') ? name.substr(1) : "HAPROXY_0_" + name, value, kept);
    }
    return make_task(app, static_cast<unsigned>(number), std::move(kept), ports);
  }

  /// Starts or replaces the app's task, and reloads HAProxy.
  void deploy(const std::string& app, const Labels& labels, std::uint16_t ports = 1) {
    put(make_task(app, labels, ports));
    reload();
  }
  /// Starts or replaces a task. HAProxy only gets runtime commands.
  void put(const Task& task) {
    cluster_.put(task);
    reconcile();
  }
  void end(const Task& task) {
    cluster_.erase(task);
    reconcile();
  }

  /// Excludes the sections with kRejectedTemplate, as the validation before a reload does.
  void validate() {
    reconcile();
    std::map<AppPort, ExcludedPort> rejected;
    for (const ConfigFragment& part : proxy.config_fragments(apps)) {
      if (part.text.contains("missing.pem")) rejected[part.port] = {part.backend, "no such file"};
    }
    proxy.exclude_ports(std::move(rejected));
    reconcile();
  }
  void reload() {
    validate();
    loaded_ = files_;
    haproxy_.start(loaded_);
    proxy.adopt_haproxy_state(haproxy_.found());
    reconcile();
  }
  void restart_daemon() {
    if (const auto empty = apps.consume_empty_apps()) saved_apps_ = empty_apps_text(*empty);
    apps = Apps{Scope{apps.scope()}};
    apps.apply(cluster_.all());
    apps.restore(read_empty_apps(saved_apps_));
    proxy = Proxy{settings()};
    proxy.adopt_haproxy_state(haproxy_.found());
    reconcile();
  }

  /// Follows route_lookup_lines() and route_dispatch_lines(), for a path that is not ambiguous.
  std::string get(const std::string& host, const std::string& path = "/",
                  const Client& client = {}) {
    std::string route = value_in(kHostsMap, host);
    if (route.empty() && client.tls) route = value_in(kTlsHostsMap, host);
    if (route.empty()) route = find_route(host, path);
    if (!client.tls && field(route, 1).starts_with('s')) return "301";
    const std::string guard = field(route, 2);
    const bool has_rule =
        loaded_.at(std::string{kMainFile}).contains("field(3,|) -m str " + guard + " }");
    if (has_rule && !knows_password(client, guard)) return "401";
    std::string main = send(field(route, 0), client);
    const std::string canary = send(field(route, 4), client);
    if (canary == "503" || canary == main) return main;
    return main == "503" ? canary : main + ' ' + canary;
  }
  std::string get_by_app_id(const std::string& app, const Client& client = {}) {
    return send(field(value_in(kAppsMap, app), 0), client);
  }
  /// Supports only the service ports that share a listener.
  std::string get_by_service_port(const std::string& app, unsigned index,
                                  const Client& client = {}) {
    const auto number = service_port(static_cast<unsigned>(numbers_.at(app)), index).number();
    return send(field(value_in(kPortsMap, std::to_string(number)), 0), client);
  }

  Apps apps;
  Proxy proxy{settings()};

 private:
  static MainSettings settings() {
    MainSettings out;
    out.directory = "/edge";
    out.addresses = {IpAddress{IpAddress::V4{}}};
    out.ports = {10000, 10040};
    return out;
  }

  static Port service_port(unsigned app_number, unsigned index) {
    return port(static_cast<std::uint16_t>(10000 + (2 * app_number) + index));
  }

  static std::string field(std::string_view value, std::size_t index) {
    for (; index > 0; --index) take_field(value, '|');
    return std::string{take_field(value, '|')};
  }

  Task make_task(const std::string& app, unsigned number, Labels labels, std::uint16_t ports) {
    Task task = task_of(app, number, labels);
    MarathonApp definition{app, {}, std::move(labels)};
    task.ports.clear();
    for (std::uint16_t index = 0; index < ports; ++index) {
      const auto host_port = static_cast<std::uint16_t>(31000 + index);
      task.ports.push_back(task_port(host_port));
      task.ports.back().endpoints = {at(number + 1, host_port)};
      names_[at(number + 1, host_port)] = app + ':' + std::to_string(index);
      definition.service_ports.push_back(service_port(number, index));
    }
    task.app = Shared{std::move(definition)};
    return task;
  }

  void reconcile() {
    apps.apply(cluster_.take());
    haproxy_.execute(proxy.reconcile(apps, false));
    FileUpdates updates = proxy.collect_file_updates(apps);
    if (updates.all) files_.clear();
    for (auto& [name, text] : updates.texts) files_[name] = std::move(text);
  }

  const Map& map(std::string_view name) { return haproxy_.state().maps.at(std::string{name}); }

  std::string value_in(std::string_view name, const std::string& key) {
    return map(name).contains(key) ? map(name).at(key) : "";
  }

  std::string find_route(const std::string& host, const std::string& path) {
    const Map& zones = map(kZonesMap);
    const Map& paths = map(kPathsMap);
    auto route = find_longest(paths, host + path);
    for (const std::string& name : matching_hosts(host)) {
      if (route != paths.end()) break;
      const auto zone = find_longest(zones, name + ascii_lower(path));
      if (zone != zones.end()) route = find_longest(paths, zone->second + path);
    }
    return route == paths.end() ? "" : route->second;
  }

  const std::string& section(const std::string& backend) const {
    return loaded_.at(std::string{kBackendsDirectory} + '/' + backend + ".cfg");
  }

  bool knows_password(const Client& client, const std::string& backend) const {
    return section(backend).contains("  user " + client.user + " password ");
  }

  static bool is_allowed(const Client& client, std::string_view section) {
    constexpr std::string_view kAcl = "acl allowed src ";
    if (!section.contains(" unless allowed\n")) return true;
    section.remove_prefix(section.find(kAcl) + kAcl.size());
    return std::ranges::any_of(split(section.substr(0, section.find('\n'))), [&](auto network) {
      return Prefix::parse(network)->contains(*IpAddress::parse(client.address));
    });
  }

  std::string send(const std::string& backend, const Client& client) {
    if (!haproxy_.state().backends.contains(backend)) return "503";
    if (!is_allowed(client, section(backend))) return "403";
    if (section(backend).contains("http_auth(") && !knows_password(client, backend)) return "401";
    const std::set<Endpoint> servers = haproxy_.serving(backend);
    if (servers.empty()) return "503";
    return join(servers, " ", [this](const Endpoint& server) { return names_.at(server); });
  }

  Cluster cluster_;
  EmulatedHaproxy haproxy_;
  std::map<std::string, std::string> files_;
  std::map<std::string, std::string> loaded_;
  std::string saved_apps_;
  std::map<std::string, std::size_t> numbers_;  // by app
  std::map<Endpoint, std::string> names_;
};

}  // namespace muster::edge::testing
