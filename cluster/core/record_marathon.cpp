#include <limits>
#include <utility>

#include "cluster/core/record_fields.hpp"
#include "cluster/core/record_reader.hpp"
#include "cluster/core/record_writer.hpp"
#include "cluster/core/records.hpp"

// Encoding of the records in Marathon shards.
namespace muster::cluster {
namespace {

std::optional<std::uint32_t> read_u32(Bytes bytes) {
  const auto value = read_u64(bytes);
  if (!value || *value > std::numeric_limits<std::uint32_t>::max()) return std::nullopt;
  return static_cast<std::uint32_t>(*value);
}

Failure read_ports(Bytes bytes, std::vector<Port>& ports) {
  if (bytes.size() % 2 != 0) return DecodeError::bad_value;
  for (; !bytes.empty(); bytes = bytes.subspan(2)) {
    const auto failure = store_next(read_port(bytes.first(2)), ports, kMaxPorts);
    if (failure) return failure;
  }
  return std::nullopt;
}

}  // namespace

ShardId marathon_shard(const FrameworkId& framework) {
  return {ShardKind::marathon, AgentId{framework.str()}};
}

RecordKey watcher_key() {
  return {RecordKind::watcher, "watcher"};
}

RecordKey checked_key(const TaskId& task) {
  return {RecordKind::checked_task, task.str()};
}

RecordKey app_key(const MarathonApp& app) {
  return {RecordKind::marathon_app, app.id};
}

RecordKey app_status_key(const std::string& app_id) {
  return {RecordKind::marathon_app_status, app_id};
}

RecordKey connection_key() {
  return {RecordKind::marathon_connection, "connection"};
}

Result<std::vector<std::byte>, DecodeError> encode(const WatcherRecord& record) {
  FieldWriter out;
  out.text(watcher_field::node, record.node);
  out.u64(watcher_field::epoch, record.epoch);
  return std::move(out).finish();
}

Result<std::vector<std::byte>, DecodeError> encode(const CheckedTask& task) {
  if (!valid_id(task.key.task.str())) return DecodeError::bad_key;
  FieldWriter out;
  out.u8(checked_field::health, static_cast<std::uint8_t>(task.health));
  out.u64(checked_field::since_seconds, static_cast<std::uint64_t>(task.since_seconds));
  out.text(checked_field::cause, task.cause);
  return std::move(out).finish();
}

Result<std::vector<std::byte>, DecodeError> encode(const MarathonApp& app) {
  if (!valid_id(app.id)) return DecodeError::bad_key;
  FieldWriter out;
  out.limit(app.service_ports, kMaxPorts);
  if (!app.service_ports.empty()) out.ports(app_field::service_ports, app.service_ports);
  out.limit(app.labels, kMaxAppLabels);
  for (const auto& label : app.labels) write_label(out, app_field::label, label);
  return std::move(out).finish();
}

Result<WatcherRecord, DecodeError> decode_watcher(const RecordKey& key, Bytes bytes) {
  if (key != watcher_key()) return DecodeError::bad_key;
  const auto fields = open_record(bytes);
  if (!fields) return fields.error();
  WatcherRecord record;
  const auto failure = read_fields(*fields, watcher_field::epoch, 0,
                                   [&](std::uint64_t number, Bytes value) -> Failure {
                                     if (number == watcher_field::node) {
                                       return read_text(value, record.node);
                                     }
                                     return store(read_u32(value), record.epoch);
                                   });
  if (failure) return *failure;
  return record;
}

Result<CheckedTask, DecodeError> decode_checked(const ShardId& shard, const RecordKey& key,
                                                Bytes bytes) {
  if (key.kind != RecordKind::checked_task || !valid_id(key.id)) return DecodeError::bad_key;
  const auto fields = open_record(bytes);
  if (!fields) return fields.error();
  CheckedTask task;
  task.key = {FrameworkId{shard.agent.str()}, TaskId{key.id}};
  task.health = Health::unchecked;
  std::uint64_t since = 0;
  const auto failure = read_fields(*fields, checked_field::cause, 0,
                                   [&](std::uint64_t number, Bytes value) -> Failure {
                                     if (number == checked_field::health)
                                       return read_choice(value, Health::unhealthy, task.health);
                                     if (number == checked_field::cause)
                                       return read_text(value, task.cause);
                                     return store(read_u64(value), since);
                                   });
  if (failure) return *failure;
  task.since_seconds = static_cast<std::int64_t>(since);
  return task;
}

Result<MarathonApp, DecodeError> decode_app(const RecordKey& key, Bytes bytes) {
  if (key.kind != RecordKind::marathon_app || !valid_id(key.id)) return DecodeError::bad_key;
  const auto fields = open_record(bytes);
  if (!fields) return fields.error();
  MarathonApp app;
  app.id = key.id;
  const auto failure = read_fields(*fields, app_field::label, bit(app_field::label),
                                   [&](std::uint64_t number, Bytes value) -> Failure {
                                     if (number == app_field::label)
                                       return read_label(value, app.labels);
                                     return read_ports(value, app.service_ports);
                                   });
  if (failure) return *failure;
  return app;
}

Result<std::vector<std::byte>, DecodeError> encode(const MarathonAppStatus& status) {
  if (!valid_id(status.id)) return DecodeError::bad_key;
  FieldWriter out;
  if (status.instances) out.u64(app_status_field::instances, *status.instances);
  out.u8(app_status_field::has_checks, status.has_checks ? 1 : 0);
  return std::move(out).finish();
}

Result<MarathonAppStatus, DecodeError> decode_app_status(const RecordKey& key, Bytes bytes) {
  if (key.kind != RecordKind::marathon_app_status || !valid_id(key.id)) return DecodeError::bad_key;
  const auto fields = open_record(bytes);
  if (!fields) return fields.error();
  MarathonAppStatus status{.id = key.id};
  const auto failure = read_fields(*fields, app_status_field::has_checks, 0,
                                   [&](std::uint64_t number, Bytes value) -> Failure {
                                     if (number == app_status_field::instances)
                                       return store(read_u32(value), status.instances);
                                     return store(read_u8(value), status.has_checks);
                                   });
  if (failure) return *failure;
  return status;
}

Result<std::vector<std::byte>, DecodeError> encode(const ConnectionRecord& record) {
  FieldWriter out;
  out.text(connection_field::node, record.watcher.node);
  out.u64(connection_field::epoch, record.watcher.epoch);
  out.u8(connection_field::connected, record.connection.connected ? 1 : 0);
  out.text(connection_field::polling_reason,
           cut_text(record.connection.polling_reason, kMaxTextBytes));
  return std::move(out).finish();
}

Result<ConnectionRecord, DecodeError> decode_connection(const RecordKey& key, Bytes bytes) {
  if (key != connection_key()) return DecodeError::bad_key;
  const auto fields = open_record(bytes);
  if (!fields) return fields.error();
  ConnectionRecord record;
  const auto failure = read_fields(*fields, connection_field::polling_reason, 0,
                                   [&](std::uint64_t number, Bytes value) -> Failure {
                                     if (number == connection_field::node)
                                       return read_text(value, record.watcher.node);
                                     if (number == connection_field::epoch)
                                       return store(read_u32(value), record.watcher.epoch);
                                     if (number == connection_field::connected)
                                       return store(read_u8(value), record.connection.connected);
                                     return read_text(value, record.connection.polling_reason);
                                   });
  if (failure) return *failure;
  return record;
}

}  // namespace muster::cluster
