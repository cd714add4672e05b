// Encoding of the records in Marathon shards.

#include <utility>

#include "cluster/core/record_fields.hpp"
#include "cluster/core/record_reader.hpp"
#include "cluster/core/record_writer.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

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

void fields(auto& codec, MaybeConst<WatcherRecord> auto& record) {
  codec.text(1, record.node);
  codec.number(2, record.epoch, Emit::always);
}

Result<std::vector<std::byte>, DecodeError> encode(const WatcherRecord& record) {
  return FieldWriter::encode(record);
}

Result<WatcherRecord, DecodeError> decode_watcher(const RecordKey& key, Bytes bytes) {
  if (key != watcher_key()) return DecodeError::bad_key;
  return FieldReader::decode<WatcherRecord>(bytes);
}

void fields(auto& codec, MaybeConst<CheckedTask> auto& task) {
  codec.open_enum(1, task.health, Health::unhealthy, Emit::always);
  codec.number(2, task.since_seconds, Emit::always);
  codec.text(3, task.cause);
}

Result<std::vector<std::byte>, DecodeError> encode(const CheckedTask& task) {
  if (!valid_id(task.key.task.str())) return DecodeError::bad_key;
  return FieldWriter::encode(task);
}

Result<CheckedTask, DecodeError> decode_checked(const ShardId& shard, const RecordKey& key,
                                                Bytes bytes) {
  if (key.kind != RecordKind::checked_task || !valid_id(key.id)) return DecodeError::bad_key;
  CheckedTask task;
  task.key = {FrameworkId{shard.agent.str()}, TaskId{key.id}};
  task.health = Health::unchecked;
  return FieldReader::decode(bytes, std::move(task));
}

void fields(auto& codec, MaybeConst<MarathonApp> auto& app) {
  codec.packed_ports(1, app.service_ports, kMaxPorts, Validate::last);
  codec.labels(2, app.labels);
}

Result<std::vector<std::byte>, DecodeError> encode(const MarathonApp& app) {
  if (!valid_id(app.id)) return DecodeError::bad_key;
  if (app.labels.size() > kMaxAppLabels) return DecodeError::too_long;
  return FieldWriter::encode(app);
}

Result<MarathonApp, DecodeError> decode_app(const RecordKey& key, Bytes bytes) {
  if (key.kind != RecordKind::marathon_app || !valid_id(key.id)) return DecodeError::bad_key;
  MarathonApp app;
  app.id = key.id;
  return FieldReader::decode(bytes, std::move(app));
}

void fields(auto& codec, MaybeConst<MarathonAppStatus> auto& status) {
  codec.number(1, status.instances);
  codec.boolean(2, status.has_checks);
}

Result<std::vector<std::byte>, DecodeError> encode(const MarathonAppStatus& status) {
  if (!valid_id(status.id)) return DecodeError::bad_key;
  return FieldWriter::encode(status);
}

Result<MarathonAppStatus, DecodeError> decode_app_status(const RecordKey& key, Bytes bytes) {
  if (key.kind != RecordKind::marathon_app_status || !valid_id(key.id)) return DecodeError::bad_key;
  return FieldReader::decode(bytes, MarathonAppStatus{.id = key.id});
}

void fields(auto& codec, MaybeConst<ConnectionRecord> auto& record) {
  codec.text(1, record.watcher.node);
  codec.number(2, record.watcher.epoch, Emit::always);
  codec.boolean(3, record.connection.connected);
  codec.truncated_text(4, record.connection.polling_reason);
}

Result<std::vector<std::byte>, DecodeError> encode(const ConnectionRecord& record) {
  return FieldWriter::encode(record);
}

Result<ConnectionRecord, DecodeError> decode_connection(const RecordKey& key, Bytes bytes) {
  if (key != connection_key()) return DecodeError::bad_key;
  return FieldReader::decode<ConnectionRecord>(bytes);
}

}  // namespace muster::cluster
