#include "cluster/core/static_backends.hpp"

#include <algorithm>
#include <string_view>
#include <tuple>
#include <utility>

#include "base/fields.hpp"
#include "base/task_origin.hpp"

namespace muster::cluster {
namespace {

const FrameworkId& static_framework_id() {
  static const FrameworkId id{std::string{kStaticVipFrameworkId}};
  return id;
}

/// Returns "db.external:5432-tcp-", the common prefix of the task IDs of a VIP.
std::string static_id_prefix(const VipLabel& vip) {
  return static_vip_text(vip) + '-' + std::string{to_string(vip.protocol)} + '-';
}

auto configured_backends(const StaticBackends& backends) {
  std::set<std::tuple<std::string_view, std::optional<IpAddress>, Port, VipPolicy>> configured;
  for (const auto& [endpoint, backend] : backends) {
    const auto address = backend.host.empty() ? std::optional{endpoint.address} : std::nullopt;
    configured.emplace(backend.host, address, endpoint.port, backend.policy);
  }
  return configured;
}

}  // namespace

Agent static_agent() {
  return {AgentId{std::string{kExternalAgentId}}, std::string{kExternal}, {}, {}};
}

Framework static_framework() {
  return {static_framework_id(), std::string{kExternal}, {}, {}};
}

std::string static_vip_text(const VipLabel& vip) {
  return to_string(vip);
}

TaskKey static_task_key(const StaticBackendKey& key) {
  return {static_framework_id(), TaskId{static_id_prefix(key.vip) + to_string(key.endpoint)}};
}

std::optional<StaticBackendKey> parse_static_task_key(const TaskKey& key) {
  if (key.framework != static_framework_id()) return std::nullopt;
  std::string_view rest = key.task.str();
  const std::string_view name = take_field(rest, ':');
  const auto port = Port::parse(take_field(rest, '-'));
  const Protocol protocol = take_field(rest, '-') == "udp" ? Protocol::udp : Protocol::tcp;
  const auto endpoint = Endpoint::parse(rest);
  const bool has_suffix =
      name.size() > kExternal.size() + 1 && name.ends_with('.' + std::string{kExternal});
  if (!has_suffix || !port || !endpoint) return std::nullopt;
  StaticBackendKey parsed{{VipName{std::string{name}}, *port, protocol}, *endpoint};
  if (static_task_key(parsed) != key) return std::nullopt;
  return parsed;
}

Task static_task(const StaticBackendKey& key, const StaticBackend& backend) {
  static const AgentId agent = static_agent().id;
  const std::string& name = std::get<VipName>(key.vip.host).str();
  VipLabel vip = key.vip;
  vip.policy = backend.policy;
  Task task;
  task.id = static_task_key(key).task;
  task.framework_id = static_framework_id();
  task.agent_id = agent;
  task.framework_name = kExternal;
  task.name = name.substr(0, name.size() - kExternal.size() - 1);
  task.state = TaskState::running;
  task.addresses = {key.endpoint.address};
  task.ports = {{.name = backend.host,
                 .protocol = std::string{to_string(vip.protocol)},
                 .number = key.endpoint.port,
                 .container_port = {},
                 .endpoints = {key.endpoint},
                 .vips = {vip}}};
  return task;
}

std::optional<StaticBackend> parse_static_task(const StaticBackendKey& key, const Task& task) {
  if (task.ports.size() != 1) return std::nullopt;
  const TaskPort& port = task.ports.front();
  if (port.vips.size() != 1 || port.endpoints != std::vector{key.endpoint}) return std::nullopt;
  VipLabel vip = port.vips.front();
  const VipPolicy policy = std::exchange(vip.policy, {});
  if (vip != key.vip) return std::nullopt;
  return StaticBackend{port.name, policy};
}

StaticBackends static_backends(const ExternalVip& declared) {
  StaticBackends backends;
  for (const Endpoint& endpoint : declared.backends) {
    backends.emplace(endpoint, StaticBackend{{}, declared.vip.policy});
  }
  for (const auto& [host, port, addresses] : declared.hosts) {
    for (const IpAddress& address : addresses) {
      backends.emplace(Endpoint{address, port}, StaticBackend{host, declared.vip.policy});
    }
  }
  return backends;
}

bool is_same_declaration(const StaticBackends& a, const StaticBackends& b) {
  return a == b || configured_backends(a) == configured_backends(b);
}

StaticBackends served_backends(const Table& view, const VipLabel& vip) {
  StaticBackends backends;
  const std::string prefix = static_id_prefix(vip);
  const auto& rows = view.rows();
  for (auto row = rows.lower_bound({static_framework_id(), TaskId{prefix}});
       row != rows.end() && row->first.task.str().starts_with(prefix); ++row) {
    const auto key = parse_static_task_key(row->first);
    auto backend = key ? parse_static_task(*key, row->second.value->task()) : std::nullopt;
    if (backend) backends.emplace(key->endpoint, std::move(*backend));
  }
  return backends;
}

std::set<VipLabel> served_static_vips(const Table& view) {
  std::set<VipLabel> vips;
  const auto& rows = view.rows();
  for (auto row = rows.lower_bound({static_framework_id(), {}});
       row != rows.end() && row->first.framework == static_framework_id(); ++row) {
    if (const auto key = parse_static_task_key(row->first)) vips.insert(key->vip);
  }
  return vips;
}

bool has_static_backends(const Table& view) {
  const auto first = view.rows().lower_bound({static_framework_id(), {}});
  return first != view.rows().end() && first->first.framework == static_framework_id();
}

}  // namespace muster::cluster
