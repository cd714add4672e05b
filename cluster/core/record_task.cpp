// Encoding of task records.

#include <utility>

#include "base/byte_reader.hpp"
#include "base/canary_label.hpp"
#include "cluster/core/record_fields.hpp"
#include "cluster/core/record_reader.hpp"
#include "cluster/core/record_writer.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {
namespace {

/// Early releases reject a task with more VIPs than this in field 7 of a port. They skip field 8.
constexpr std::size_t kVipsInFirstField = 64;

// Port has no default value. The reader replaces these placeholders, or fails.
VipLabel blank_vip_label() {
  return {.host = VipName{}, .port = *Port::from(1)};
}

TaskPort blank_task_port() {
  return {.name = {},
          .protocol = {},
          .number = *Port::from(1),
          .container_port = {},
          .endpoints = {},
          .vips = {}};
}

}  // namespace

void fields(auto& codec, MaybeConst<VipLabel> auto& label) {
  codec.vip_host(1, 2, label.host);
  codec.required(3, label.port);
  codec.closed_enum(4, label.protocol, Protocol::udp);
  codec.open_enum(5, label.policy.spread, VipPolicy::Spread::least_connections);
  codec.open_enum(6, label.policy.locality, VipPolicy::Locality::direct_return);
  codec.number(7, label.policy.affinity_seconds, Emit::unless_zero, VipPolicy::kMaxAffinitySeconds);
  codec.inverted_flag(8, label.policy.eject);
  codec.number(9, label.policy.slow_start_seconds, Emit::unless_zero,
               VipPolicy::kMaxSlowStartSeconds);
}

void fields(auto& codec, MaybeConst<TaskPort> auto& port) {
  codec.text(1, port.name);
  codec.text(2, port.protocol);
  codec.required(3, port.number);
  codec.inverted_flag(4, port.discovery, Validate::last);
  codec.optional(5, port.container_port);
  codec.list(6, port.endpoints, kMaxPerPort);
  // This list also uses field 8.
  codec.nested_list(7, port.vips, kMaxVipsPerPort, blank_vip_label, kVipsInFirstField);
}

void fields(auto& codec, MaybeConst<Task> auto& task) {
  codec.text(task_field::name, task.name);
  codec.text(task_field::discovery_name, task.discovery_name);
  codec.closed_enum(3, task.state, TaskState::unknown);
  codec.closed_enum(4, task.health, Health::unhealthy);
  codec.list(5, task.addresses, kMaxAddresses);
  codec.packed_ports(6, task.host_ports, kMaxHostPorts);
  codec.nested_list(7, task.ports, kMaxPorts, blank_task_port);
  codec.labels(task_field::edge_label, task.edge_labels);
}

Result<std::vector<std::byte>, DecodeError> encode(const Task& task) {
  if (!valid_id(task.id.str()) || !valid_id(task.framework_id.str()) ||
      !valid_id(task.agent_id.str())) {
    return DecodeError::bad_key;
  }
  auto record = FieldWriter::encode(task);
  if (record && record->size() > kMaxTaskBytes) {
    if (!task.edge_labels) return DecodeError::too_long;
    Task without{task};  // It keeps its VIPs and DNS names.
    // A canary without its label would receive a full share.
    Labels kept = *task.edge_labels;
    const auto is_optional = [](const auto& label) {
      return !label.first.starts_with(kCanaryKeyPrefix);
    };
    if (std::erase_if(kept, is_optional) == 0) return DecodeError::too_long;
    without.edge_labels = kept.empty() ? Shared<Labels>{} : Shared{std::move(kept)};
    return encode(without);
  }
  return record;
}

Result<Task, DecodeError> decode_task_value(Bytes bytes) {
  return FieldReader::decode<Task>(bytes);
}

Result<Task, DecodeError> decode_task(const ShardId& shard, const RecordKey& key, Bytes bytes) {
  const bool told = shard.kind == ShardKind::agent_tasks;
  if ((shard.kind != ShardKind::agent && !told) || key.kind != RecordKind::task) {
    return DecodeError::bad_kind;
  }
  auto parsed = parse_task_key(key);
  if (!parsed || !valid_id(shard.agent.str())) return DecodeError::bad_key;
  auto task = decode_task_value(bytes);
  if (!task) return task;
  task->id = std::move(parsed->task);
  task->framework_id = std::move(parsed->framework);
  task->agent_id = shard.agent;
  task->told = told;
  return task;
}

std::size_t edge_labels_at(Bytes value) noexcept {
  ByteReader reader{value.subspan(1)};
  while (reader.remaining() > 0) {
    const std::size_t at = value.size() - reader.remaining();
    if (reader.varint() >= task_field::edge_label) return at;
    (void)reader.text();
  }
  return value.size();
}

}  // namespace muster::cluster
