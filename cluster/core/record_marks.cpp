// Encoding of the records that exclude a task from service: InstanceRecord and DrainRecord.

#include <span>
#include <string>

#include "cluster/core/record_fields.hpp"
#include "cluster/core/record_reader.hpp"
#include "cluster/core/record_writer.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

RecordKey mark_key(RecordKind kind, const TaskKey& task) {
  return {kind, record_key(task).id};
}

std::optional<TaskKey> parse_mark_key(const RecordKey& key) {
  return parse_task_key({RecordKind::task, key.id});
}

ShardId drain_shard(const TaskKey& task) {
  const std::string id = record_key(task).id;
  return {ShardKind::drain, AgentId{std::to_string(content_hash(std::as_bytes(std::span{id})))}};
}

void fields(auto& codec, MaybeConst<InstanceRecord> auto& record) {
  codec.flag(1, record.single);
  codec.number(2, record.started_ms, Emit::unless_zero, kMaxRecordTimeMs);
  codec.flag(3, record.replaced);
}

std::vector<std::byte> encode(const InstanceRecord& record) {
  return *FieldWriter::encode(record);  // Fixed-size fields cannot exceed a limit.
}

Result<InstanceRecord, DecodeError> decode_instance(Bytes bytes) {
  return FieldReader::decode<InstanceRecord>(bytes);
}

void fields(auto& codec, MaybeConst<DrainRecord> auto& record) {
  codec.number(1, record.changed_ms, Emit::always, kMaxRecordTimeMs);
  codec.flag(2, record.drained);
}

std::vector<std::byte> encode(const DrainRecord& record) {
  return *FieldWriter::encode(record);  // Fixed-size fields cannot exceed a limit.
}

Result<DrainRecord, DecodeError> decode_drain(Bytes bytes) {
  return FieldReader::decode<DrainRecord>(bytes);
}

}  // namespace muster::cluster
