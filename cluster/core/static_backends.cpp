#include "cluster/core/static_backends.hpp"

#include <algorithm>
#include <string_view>
#include <tuple>
#include <utility>

#include "base/fields.hpp"
#include "base/hash.hpp"

namespace muster::cluster {
namespace {

const FrameworkId& framework_id_of(Origin origin) {
  static const FrameworkId of_static{std::string{kStaticVipFrameworkId}};
  static const FrameworkId of_joined{std::string{kJoinedVipFrameworkId}};
  return origin == Origin::static_vip ? of_static : of_joined;
}

/// Returns "db.external:5432-tcp-", the common prefix of the task IDs of a VIP.
std::string static_id_prefix(const VipLabel& vip) {
  return static_vip_text(vip) + '-' + std::string{to_string(vip.protocol)} + '-';
}

auto configured_backends(const StaticBackends& backends) {
  std::set<std::tuple<std::string_view, std::optional<IpAddress>, std::optional<Port>, VipPolicy,
                      Shared<Labels>>>
      configured;
  for (const auto& [endpoint, backend] : backends) {
    const auto address = backend.source.empty() ? std::optional{endpoint.address} : std::nullopt;
    const auto port =
        backend.source.starts_with(kSrvPrefix) ? std::nullopt : std::optional{endpoint.port};
    configured.emplace(backend.source, address, port, backend.policy, backend.labels);
  }
  return configured;
}

}  // namespace

Agent static_agent() {
  return {AgentId{std::string{kExternalAgentId}}, std::string{kExternal}, {}, {}};
}

Framework static_framework(Origin origin) {
  return {framework_id_of(origin), std::string{kExternal}, {}, {}};
}

std::string static_vip_text(const VipLabel& vip) {
  return to_string(vip);
}

TaskKey static_task_key(const StaticBackendKey& key) {
  return {framework_id_of(entry_origin(key.vip)),
          TaskId{static_id_prefix(key.vip) + to_string(key.endpoint)}};
}

std::optional<StaticBackendKey> parse_static_task_key(const TaskKey& key) {
  if (is_from_mesos(key.framework)) return std::nullopt;
  std::string_view rest = key.task.str();
  const std::string_view name = take_field(rest, ':');
  const auto port = Port::parse(take_field(rest, '-'));
  const Protocol protocol = take_field(rest, '-') == "udp" ? Protocol::udp : Protocol::tcp;
  const auto endpoint = Endpoint::parse(rest);
  if (name.empty() || name.starts_with('.') || !port || !endpoint) return std::nullopt;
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
  TaskKey task_key = static_task_key(key);
  task.id = std::move(task_key.task);
  task.framework_id = std::move(task_key.framework);
  task.agent_id = agent;
  task.framework_name = kExternal;
  task.name = origin_of(task) == Origin::static_vip ? name.substr(0, name.rfind('.')) : name;
  task.state = backend.is_last_resort ? TaskState::killing : TaskState::running;
  task.edge_labels = backend.labels;
  task.addresses = {key.endpoint.address};
  task.ports = {
      {.name = backend.source + std::string{backend.is_last_resort ? kNoRecordsSuffix : ""},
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
  return StaticBackend{std::string{source_of(task)}, policy, task.state == TaskState::killing,
                       task.edge_labels};
}

StaticBackends static_backends(const ExternalVip& declared) {
  StaticBackends backends;
  for (const Endpoint& endpoint : declared.backends) {
    backends.emplace(endpoint, StaticBackend{{}, declared.vip.policy, false, declared.labels});
  }
  for (const BackendSource& source : declared.sources) {
    const StaticBackend backend{source.name, declared.vip.policy, source.has_no_records,
                                declared.labels};
    for (const Endpoint& endpoint : source.endpoints) {
      // An address can move from a name that is now empty to another name.
      StaticBackend& known = backends.try_emplace(endpoint, backend).first->second;
      if (known.is_last_resort && !backend.is_last_resort) known = backend;
    }
  }
  return backends;
}

bool is_same_declaration(const StaticBackends& a, const StaticBackends& b) {
  return a == b || configured_backends(a) == configured_backends(b);
}

std::string entry_hash(const ExternalVip& declared) {
  const VipPolicy& policy = declared.vip.policy;
  std::uint64_t hash = 0;
  for (const std::uint32_t value :
       {static_cast<std::uint32_t>(policy.spread), static_cast<std::uint32_t>(policy.locality),
        policy.affinity_seconds, policy.eject ? 1U : 0U, policy.slow_start_seconds}) {
    hash = muster::mix(hash, value);
  }
  for (const Endpoint& endpoint : declared.backends)
    hash = muster::mix(hash, fnv1a64(to_string(endpoint)));
  for (const BackendSource& source : declared.sources) {
    hash = muster::mix(muster::mix(hash, fnv1a64(source.name)),
                       source.port ? source.port->number() : 0U);
  }
  for (const auto& [name, value] : *declared.labels) {
    hash = muster::mix(muster::mix(hash, fnv1a64(name)), fnv1a64(value));
  }
  return std::to_string(hash);
}

StaticBackends served_backends(const Table& view, const VipLabel& vip) {
  StaticBackends backends;
  const std::string prefix = static_id_prefix(vip);
  const auto& rows = view.rows();
  for (auto row = rows.lower_bound({framework_id_of(entry_origin(vip)), TaskId{prefix}});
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
  for (const Origin origin : kEntryOrigins) {
    const FrameworkId& framework = framework_id_of(origin);
    for (auto row = rows.lower_bound({framework, {}});
         row != rows.end() && row->first.framework == framework; ++row) {
      if (const auto key = parse_static_task_key(row->first)) vips.insert(key->vip);
    }
  }
  return vips;
}

bool has_tasks_of(const Table& view, const FrameworkId& framework) {
  const auto first = view.rows().lower_bound({framework, {}});
  return first != view.rows().end() && first->first.framework == framework;
}

}  // namespace muster::cluster
