// Encoding of the records that exclude a task from service: InstanceRecord and DrainRecord.

#include <span>
#include <string>
#include <utility>

#include "cluster/core/record_fields.hpp"
#include "cluster/core/record_reader.hpp"
#include "cluster/core/record_writer.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {
namespace {

Failure read_mark_flag(Bytes bytes, bool& flag) {
  const auto value = read_u8(bytes);
  if (!value || *value > 1) return DecodeError::bad_value;
  flag = *value == 1;
  return std::nullopt;
}

Failure read_mark_time(Bytes bytes, std::int64_t& time_ms) {
  const auto value = read_u64(bytes);
  if (!value || *value > static_cast<std::uint64_t>(kMaxRecordTimeMs)) {
    return DecodeError::bad_value;
  }
  time_ms = static_cast<std::int64_t>(*value);
  return std::nullopt;
}

}  // namespace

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

std::vector<std::byte> encode(const InstanceRecord& record) {
  FieldWriter out;
  if (record.single) out.u8(instance_field::single, 1);
  if (record.started_ms != 0) {
    out.u64(instance_field::started_ms, static_cast<std::uint64_t>(record.started_ms));
  }
  if (record.replaced) out.u8(instance_field::replaced, 1);
  return *std::move(out).finish();  // Fixed-size fields cannot exceed a limit.
}

std::vector<std::byte> encode(const DrainRecord& record) {
  FieldWriter out;
  out.u64(drain_field::changed_ms, static_cast<std::uint64_t>(record.changed_ms));
  if (record.drained) out.u8(drain_field::drained, 1);
  return *std::move(out).finish();
}

Result<InstanceRecord, DecodeError> decode_instance(Bytes bytes) {
  const auto fields = open_record(bytes);
  if (!fields) return fields.error();
  InstanceRecord record;
  const auto failure =
      read_fields(*fields, instance_field::replaced, 0, [&](std::uint64_t number, Bytes value) {
        if (number == instance_field::started_ms) return read_mark_time(value, record.started_ms);
        return read_mark_flag(value,
                              number == instance_field::single ? record.single : record.replaced);
      });
  if (failure) return *failure;
  return record;
}

Result<DrainRecord, DecodeError> decode_drain(Bytes bytes) {
  const auto fields = open_record(bytes);
  if (!fields) return fields.error();
  DrainRecord record;
  const auto failure =
      read_fields(*fields, drain_field::drained, 0, [&](std::uint64_t number, Bytes value) {
        return number == drain_field::changed_ms ? read_mark_time(value, record.changed_ms)
                                                 : read_mark_flag(value, record.drained);
      });
  if (failure) return *failure;
  return record;
}

}  // namespace muster::cluster
