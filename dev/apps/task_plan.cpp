#include "dev/apps/task_plan.hpp"

#include <algorithm>
#include <set>
#include <tuple>

#include "base/assert.hpp"
#include "base/marathon_id.hpp"
#include "dev/apps/label_order.hpp"
#include "dev/cluster/network_plan.hpp"

namespace muster::dev {

namespace {

// Marathon draws any that nothing else in the container uses; each container has its own.
constexpr std::uint16_t kFirstChosenPort = 20000;

const std::string& network_of(const App& app, const AppPort& port) {
  const auto further = std::ranges::find(app.further_networks, port.network_name);
  return further == app.further_networks.end() ? app.network_name : *further;
}

/// A pod's endpoint can name any protocol, such as "http". All but UDP count as TCP.
std::vector<std::string> transports(const AppPort& port) {
  std::vector<std::string> out;
  for (const std::string& protocol : port.protocols) {
    const std::string transport = protocol == "udp" ? "udp" : "tcp";
    if (std::ranges::find(out, transport) == out.end()) out.push_back(transport);
  }
  return out;
}

std::vector<PortForward> forwards(const App& app, const Placement& at, const std::string& network) {
  const std::vector<std::uint16_t> inner = inner_ports(app, at);
  std::vector<PortForward> out;
  for (std::size_t i = 0; i < app.ports.size(); ++i) {
    // On the node's bridge, the first network stands in for all of them.
    const bool elsewhere = at.container_host == 0 && network_of(app, app.ports[i]) != network;
    if (!at.host_ports[i] || elsewhere) continue;
    for (const std::string& protocol : transports(app.ports[i])) {
      out.push_back(
          {.host_port = *at.host_ports[i], .container_port = inner[i], .protocol = protocol});
    }
  }
  return out;
}

std::vector<MesosPort> discovery_ports(const App& app, const Placement& at) {
  std::vector<MesosPort> out;
  for (std::size_t i = 0; i < app.ports.size(); ++i) {
    const AppPort& port = app.ports[i];
    if (!port.in_discovery) continue;
    std::vector<Label> labels = port.labels;
    if (app.network != NetworkMode::host) {
      labels.push_back({.key = "network-scope", .value = at.host_ports[i] ? "host" : "container"});
      if (!at.host_ports[i] && app.network == NetworkMode::container) {
        labels.push_back({.key = "network-name", .value = network_of(app, port)});
      }
    }
    for (const std::string& protocol : port.protocols) {
      out.push_back({.number = at.host_ports[i].value_or(port.container_port.value_or(0)),
                     .name = port.name,
                     .protocol = protocol,
                     .labels = in_marathon_order(labels)});
    }
  }
  return out;
}

MesosContainer mesos_container(const App& app, const Placement& at) {
  MesosContainer out;
  out.docker = app.container && app.container->docker;
  if (app.container) out.image = app.container->image;
  if (out.docker) {
    out.docker_network = app.network == NetworkMode::host     ? "HOST"
                         : app.network == NetworkMode::bridge ? "BRIDGE"
                                                              : "USER";
  }
  if (app.network == NetworkMode::host) return out;
  out.forwards = forwards(app, at, app.network_name);
  if (out.docker) {
    // Marathon passes only the name of a Docker network, and not its labels.
    if (app.network == NetworkMode::container) out.network_name = app.network_name;
    return out;
  }
  out.network_name = app.network_name;
  out.network_labels = app.network_labels;
  if (at.container_host != 0) return out;
  for (const std::string& name : app.further_networks) {
    out.further_networks.push_back({{}, name, forwards(app, at, name)});
  }
  return out;
}

/// Returns the reservation of a resident app's instance. Volumes take the UUID of the instance.
MesosReservation reservation(const App& app, const std::string& task_id) {
  MesosReservation out{.instance_id = task_id.substr(0, task_id.rfind("._app."))};
  const TaskId id{task_id};
  const auto parts = parse_marathon_id(id);
  if (!parts) return out;
  for (const PersistentVolume& volume : app.volumes) {
    out.volumes.push_back({.id = std::string{parts->path} + '#' + volume.container_path + '#' +
                                 std::string{parts->uuid},
                           .container_path = volume.container_path,
                           .size = volume.size});
  }
  return out;
}

}  // namespace

std::optional<std::vector<std::optional<std::uint16_t>>> take_ports(const App& app,
                                                                    PortPool& pool) {
  std::vector<std::optional<std::uint16_t>> out(app.ports.size());
  bool all = true;
  // The fixed ones first, so that a free choice does not take one of them.
  for (std::size_t i = 0; i < app.ports.size() && all; ++i) {
    if (!app.ports[i].wants_host_port || !app.ports[i].fixed_host_port) continue;
    // Two entries may share one, such as 53/tcp and 53/udp.
    const bool ours = std::ranges::find(out, app.ports[i].fixed_host_port) != out.end();
    all = ours || pool.reserve(*app.ports[i].fixed_host_port);
    if (all) out[i] = app.ports[i].fixed_host_port;
  }
  for (std::size_t i = 0; i < app.ports.size() && all; ++i) {
    if (!app.ports[i].wants_host_port || app.ports[i].fixed_host_port) continue;
    out[i] = pool.take();
    all = out[i].has_value();
  }
  if (all) return out;
  give_back_ports(out, pool);
  return std::nullopt;
}

std::vector<std::uint16_t> inner_ports(const App& app, const Placement& at) {
  std::vector<std::uint16_t> out;
  std::set<std::uint16_t> used;
  for (std::size_t i = 0; i < app.ports.size(); ++i) {
    const std::uint16_t declared = app.ports[i].container_port.value_or(0);
    used.insert(out.emplace_back(declared != 0 ? declared : at.host_ports[i].value_or(0)));
  }
  std::uint16_t next = kFirstChosenPort;
  for (std::uint16_t& port : out) {
    while (port == 0 && !used.insert(next).second) ++next;
    if (port == 0) port = next;
  }
  return out;
}

void give_back_ports(const std::vector<std::optional<std::uint16_t>>& ports, PortPool& pool) {
  for (const auto& port : ports) {
    if (port) pool.give_back(*port);
  }
}

unsigned choose_node(const std::vector<NodeLoad>& loads) {
  MUSTER_ASSERT(!loads.empty());
  return std::min_element(loads.begin(), loads.end(),
                          [](const NodeLoad& a, const NodeLoad& b) {
                            return std::tie(a.of_this_app, a.of_all, a.node) <
                                   std::tie(b.of_this_app, b.of_all, b.node);
                          })
      ->node;
}

std::string task_id(const std::string& app_id, const std::string& instance_uuid,
                    unsigned incarnation) {
  std::string safe = app_id.substr(app_id.starts_with('/') ? 1 : 0);
  std::replace(safe.begin(), safe.end(), '/', '_');
  return safe + ".instance-" + instance_uuid + "._app." + std::to_string(incarnation);
}

MesosHealthCheck mesos_health_check(const App& app, const AppHealthCheck& check,
                                    const Placement& at) {
  return {.kind = check.kind,
          .tls = check.tls,
          .delay_seconds = check.delay_seconds,
          .interval_seconds = check.interval_seconds,
          .timeout_seconds = check.timeout_seconds,
          .grace_period_seconds = check.grace_period_seconds,
          .consecutive_failures = check.max_consecutive_failures,
          .port = checked_port(app, check, at).value_or(0),
          .path = check.path,
          .command = check.command};
}

MesosTask mesos_task(const App& app, const Placement& at, std::string task_id,
                     std::string agent_id) {
  MesosTask out;
  out.id = std::move(task_id);
  out.name = out.discovery_name = marathon_name(app.id);
  out.agent_id = std::move(agent_id);
  out.cpus = app.cpus;
  out.mem = app.mem;
  out.disk = app.disk;
  for (const auto& port : at.host_ports) {
    const bool known = std::ranges::find(out.ports, port) != out.ports.end();
    if (port && !known) out.ports.push_back(*port);
  }
  out.labels = app.labels;
  out.discovery_ports = discovery_ports(app, at);
  out.role = app.role;
  if (app.resident) out.reservation = reservation(app, out.id);
  if (app.container || app.network != NetworkMode::host) out.container = mesos_container(app, at);
  if (const AppHealthCheck* check = mesos_check(app)) {
    out.health_check = mesos_health_check(app, *check, at);
  }
  if (app.general_check) out.general_check = app.general_check->kind;
  if (app.has_kill_grace) out.kill_grace_seconds = app.kill_grace_seconds;
  return out;
}

std::string own_address(const Placement& at) {
  if (!at.v4.empty()) return at.v4;
  return at.container_host == 0 ? std::string{} : container_address(at.node, at.container_host);
}

std::vector<MesosNetwork> mesos_networks(const App& app, const Placement& at, bool running) {
  const bool docker = app.container && app.container->docker;
  if (app.network == NetworkMode::host || (docker && !running)) {
    return {{.addresses = {node_address(at.node)}, .name = "", .forwards = {}}};
  }
  std::vector<std::string> addresses{own_address(at)};
  if (docker) {
    const std::string name = app.network == NetworkMode::container ? app.network_name : "";
    return {{.addresses = std::move(addresses), .name = name, .forwards = {}}};
  }
  if (at.v4.empty()) {
    addresses.push_back(container_address6(at.node, at.container_host) + "/64");
  } else if (!at.v6.empty()) {
    addresses.push_back(at.v6);
  }
  std::vector<MesosNetwork> networks{
      {std::move(addresses), app.network_name, forwards(app, at, app.network_name)}};
  for (std::size_t i = 0; i < at.further_addresses.size(); ++i) {
    const std::string& name = app.further_networks[i];
    networks.push_back({at.further_addresses[i], name, forwards(app, at, name)});
  }
  for (MesosNetwork& network : networks) {
    const auto labels = app.network_labels.find(network.name);
    network.labels = labels == app.network_labels.end() ? std::vector<Label>{} : labels->second;
  }
  return networks;
}

std::vector<std::string> task_argv(const App& app, const Placement& at) {
  if (!app.stand_in) {
    return app.cmd.empty() ? app.args : std::vector<std::string>{"/bin/sh", "-c", app.cmd};
  }
  const std::vector<std::uint16_t> ports = inner_ports(app, at);
  std::set<std::uint16_t> tcp;
  std::set<std::uint16_t> udp;
  for (std::size_t i = 0; i < ports.size(); ++i) {
    for (const std::string& protocol : app.ports[i].protocols) {
      (protocol == "udp" ? udp : tcp).insert(ports[i]);
    }
  }
  for (const AppHealthCheck& check : app.checks) {
    if (const auto port = checked_port(app, check, at)) tcp.insert(*port);
  }
  if (tcp.empty() && udp.empty()) return {"sleep", "infinity"};
  std::vector<std::string> out{"muster-dev", "serve"};
  for (const std::uint16_t port : tcp) out.insert(out.end(), {"--http", std::to_string(port)});
  for (const std::uint16_t port : udp) out.insert(out.end(), {"--udp", std::to_string(port)});
  return out;
}

std::optional<std::uint16_t> checked_port(const App& app, const AppHealthCheck& check,
                                          const Placement& at) {
  if (check.kind == HealthKind::command) return std::nullopt;
  if (check.port) return check.port;
  const std::size_t index = check.port_index.value_or(0);
  if (index >= app.ports.size()) return std::nullopt;
  return inner_ports(app, at)[index];
}

CheckTarget outer_target(const App& app, const AppHealthCheck& check, const Placement& at) {
  const std::uint16_t inner = checked_port(app, check, at).value_or(0);
  const std::string own = own_address(at);
  if (check.port) {
    const bool on_host = std::ranges::find(at.host_ports, check.port) != at.host_ports.end();
    if (on_host || own.empty()) return {.address = node_address(at.node), .port = inner};
  } else if (const std::size_t index = check.port_index.value_or(0);
             index < at.host_ports.size() && at.host_ports[index]) {
    return {.address = node_address(at.node), .port = *at.host_ports[index]};
  }
  return {.address = own.empty() ? node_address(at.node) : own, .port = inner};
}

}  // namespace muster::dev
