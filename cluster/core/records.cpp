#include "cluster/core/records.hpp"

#include <utility>

#include "base/hash.hpp"
#include "cluster/core/record_fields.hpp"

namespace muster::cluster {
namespace {

constexpr ShardKind kLastShardKind = ShardKind::drain;

/// Kinds of which there are many shards, told apart by a name.
bool is_named(ShardKind kind) {
  return kind == ShardKind::agent || kind == ShardKind::agent_tasks || kind == ShardKind::claims ||
         kind == ShardKind::marathon || kind == ShardKind::external ||
         kind == ShardKind::networks || kind == ShardKind::drain;
}

}  // namespace

std::string_view to_string(DecodeError error) noexcept {
  switch (error) {
    case DecodeError::truncated:
      return "the data is truncated";
    case DecodeError::trailing_bytes:
      return "the data has unexpected trailing bytes";
    case DecodeError::unsupported_version:
      return "this release of muster does not support the format version";
    case DecodeError::bad_kind:
      return "the cluster state record has an unknown or unexpected type";
    case DecodeError::bad_key:
      return "the record key is invalid";
    case DecodeError::bad_order:
      return "the fields are out of order";
    case DecodeError::missing_field:
      return "a required field is missing";
    case DecodeError::bad_value:
      return "a field has an invalid value";
    case DecodeError::too_long:
      return "the data exceeds the size limit";
    case DecodeError::bad_checksum:
      return "the checksum does not match";
  }
  return "the data is invalid";
}

ShardId shard_of(const Task& task) {
  return {task.told ? ShardKind::agent_tasks : ShardKind::agent, task.agent_id};
}

ShardId shard_of(const Agent& agent) {
  return {ShardKind::agent, agent.id};
}

bool is_in_place(const RecordWrite& write) {
  switch (write.key.kind) {
    case RecordKind::agent:
    case RecordKind::reported_agent:
      return write.shard == ShardId{ShardKind::agent, AgentId{write.key.id}};
    case RecordKind::framework:
      return write.shard.kind == ShardKind::frameworks;
    case RecordKind::master:
    case RecordKind::complete:
      return write.shard.kind == ShardKind::masters;
    case RecordKind::vip:
      return write.shard.kind == ShardKind::vips;
    case RecordKind::node_address:
    case RecordKind::app_fact:
      return write.shard.kind == ShardKind::external;
    case RecordKind::speaker:
      return write.shard.kind == ShardKind::agent_tasks;
    case RecordKind::watcher:
    case RecordKind::marathon_connection:
    case RecordKind::marathon_app_status:
    case RecordKind::marathon_unlisted_task:
    case RecordKind::checked_task:
    case RecordKind::marathon_app:
      return write.shard.kind == ShardKind::marathon;
    case RecordKind::subnet:
      return write.shard.kind == ShardKind::networks;
    case RecordKind::instance:
      return write.shard.kind == ShardKind::agent;
    case RecordKind::drain:
      return write.shard.kind == ShardKind::drain;
    case RecordKind::task:
      break;
  }
  return true;
}

RecordKey record_key(const TaskKey& key) {
  std::string id;
  id.reserve(key.framework.str().size() + 1 + key.task.str().size());
  id.append(key.framework.str()).append(1, '\0').append(key.task.str());
  return {RecordKind::task, std::move(id)};
}

RecordKey record_key(const AgentId& id) {
  return {RecordKind::agent, id.str()};
}

RecordKey record_key(const FrameworkId& id) {
  return {RecordKind::framework, id.str()};
}

RecordKey record_key(const Endpoint& master) {
  return {RecordKind::master, to_string(master)};
}

RecordKey record_key(const VipName& name) {
  return {RecordKind::vip, name.str()};
}

RecordKey complete_key() {
  return {RecordKind::complete, "complete"};
}

RecordKey speaker_key() {
  return {RecordKind::speaker, "speaker"};
}

std::optional<TaskKey> parse_task_key(const RecordKey& key) {
  const std::size_t nul = key.id.find('\0');
  if (key.kind != RecordKind::task || nul == std::string::npos) return std::nullopt;
  TaskKey parsed{FrameworkId{key.id.substr(0, nul)}, TaskId{key.id.substr(nul + 1)}};
  if (!valid_id(parsed.framework.str()) || !valid_id(parsed.task.str())) return std::nullopt;
  return parsed;
}

void encode(ByteWriter& out, const RecordWrite& write) {
  out.u8(static_cast<std::uint8_t>(write.shard.kind));
  if (is_named(write.shard.kind)) out.text(write.shard.agent.str());
  out.u8(static_cast<std::uint8_t>(write.key.kind));
  out.text(write.key.id);
  out.u8(write.value ? 1 : 0);
  if (!write.value) return;
  out.varint(write.value->size());
  out.raw(*write.value);
}

Result<RecordWrite, DecodeError> decode_write(ByteReader& in) {
  RecordWrite write;
  const std::uint8_t shard = in.u8();
  if (in.ok() && (shard < 1 || shard > static_cast<std::uint8_t>(kLastShardKind))) {
    return DecodeError::bad_kind;
  }
  write.shard.kind = static_cast<ShardKind>(shard);
  if (is_named(write.shard.kind)) {
    const std::string_view agent = in.text();
    if (in.ok() && !valid_id(agent)) return DecodeError::bad_key;
    write.shard.agent = AgentId{std::string{agent}};
  }
  write.key.kind = static_cast<RecordKind>(in.u8());
  const std::string_view id = in.text();
  if (id.size() > kMaxKeyBytes) return DecodeError::bad_key;
  write.key.id = std::string{id};
  const std::uint8_t has_value = in.u8();
  if (has_value > 1) return DecodeError::bad_value;
  if (has_value == 1) {
    const std::uint64_t size = in.varint();
    if (in.ok() && size > kMaxRecordBytes) return DecodeError::too_long;
    const auto value = in.take(static_cast<std::size_t>(size));
    write.value.emplace(value.begin(), value.end());
  }
  if (!in.ok()) return DecodeError::truncated;
  return write;
}

std::string to_octets(const ShardId& shard) {
  return static_cast<char>(shard.kind) + shard.agent.str();
}

std::string to_octets(const RecordKey& key) {
  return static_cast<char>(key.kind) + key.id;
}

std::vector<std::string> published_prefixes() {
  std::vector<std::string> prefixes;
  for (const auto kind : {ShardKind::frameworks, ShardKind::masters, ShardKind::vips,
                          ShardKind::agent, ShardKind::claims}) {
    prefixes.push_back(to_octets(ShardId{kind, {}}));
  }
  return prefixes;
}

Result<ShardId, DecodeError> parse_shard(std::string_view octets) {
  if (octets.empty() || octets[0] < 1 || octets[0] > static_cast<char>(kLastShardKind)) {
    return DecodeError::bad_kind;
  }
  ShardId shard{static_cast<ShardKind>(octets[0]), {}};
  octets.remove_prefix(1);
  if (is_named(shard.kind) ? !valid_id(octets) : !octets.empty()) return DecodeError::bad_key;
  shard.agent = AgentId{std::string{octets}};
  return shard;
}

Result<RecordWrite, DecodeError> parse_write(std::string_view shard, std::string_view key,
                                             std::optional<std::vector<std::byte>> value) {
  auto parsed = parse_shard(shard);
  if (!parsed) return parsed.error();
  RecordWrite write;
  write.shard = std::move(*parsed);
  if (key.size() < 2 || key.size() > kMaxKeyBytes + 1) return DecodeError::bad_key;
  write.key = {static_cast<RecordKind>(key[0]), std::string{key.substr(1)}};
  if (value && value->size() > kMaxRecordBytes) return DecodeError::too_long;
  write.value = std::move(value);
  return write;
}

std::uint64_t content_hash(std::span<const std::byte> bytes) noexcept {
  return fnv1a64(bytes);
}

}  // namespace muster::cluster
