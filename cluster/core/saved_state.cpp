#include "cluster/core/saved_state.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/byte_reader.hpp"
#include "base/byte_writer.hpp"
#include "cluster/core/cluster.hpp"

namespace muster::cluster {
namespace {

// A saved state: the magic, a version, flags, how many records, each record behind its length,
// and a checksum of all that.
constexpr std::string_view kMagic = "MUSTERST";
constexpr std::uint8_t kStateVersion = 1;
constexpr std::uint8_t kFlagComplete = 1;
constexpr std::size_t kChecksumBytes = 8;

template <class Map>
void copy_values(const Map& map, std::vector<typename Map::mapped_type>& values) {
  values.reserve(values.size() + map.size());
  for (const auto& [key, value] : map) values.push_back(value);
}

std::size_t text_size(std::size_t octets) {
  std::size_t size = octets + 1;
  for (std::size_t rest = octets >> 7; rest > 0; rest >>= 7) ++size;
  return size;
}

/// Returns the size of a task's encoded record, without the length prefix.
std::size_t task_record_size(const TaskKey& key, const ShardId& shard, const StoredTask& task) {
  constexpr std::size_t kFixedBytes = 3;  // the shard kind, the record kind and the value flag
  return kFixedBytes + text_size(shard.agent.str().size()) +
         text_size(key.framework.str().size() + 1 + key.task.str().size()) +
         text_size(task.head().size() + task.rest().size());
}

/// What encode() writes of this record, behind its length: without a copy in between.
void put_task(ByteWriter& out, const TaskKey& key, const ShardId& shard, const StoredTask& word) {
  const std::string& agent = shard.agent.str();
  const std::string& framework = key.framework.str();
  const std::string& task = key.task.str();
  const std::size_t id = framework.size() + 1 + task.size();
  const std::size_t value = word.head().size() + word.rest().size();
  out.varint(task_record_size(key, shard, word));
  out.u8(static_cast<std::uint8_t>(shard.kind));
  out.text(agent);
  out.u8(static_cast<std::uint8_t>(RecordKind::task));
  out.varint(id);
  out.raw(std::as_bytes(std::span{framework}));
  out.u8(0);
  out.raw(std::as_bytes(std::span{task}));
  out.u8(1);
  out.varint(value);
  out.raw(word.head());
  out.raw(word.rest());
}

void put(ByteWriter& out, std::uint64_t& count, ShardId shard, RecordKey key,
         Result<std::vector<std::byte>, DecodeError> value) {
  if (!value) return;  // it came out of a record, so it fits one
  ByteWriter record;
  encode(record, {std::move(shard), std::move(key), std::move(*value)});
  out.varint(record.size());
  out.raw(record.bytes());
  ++count;
}

/// Writes the header and `records`, and reserves memory for `more_bytes` of further records. The
/// state of a large cluster is too big to be copied.
ByteWriter begin_state(bool complete, std::uint64_t count, const ByteWriter& records,
                       std::size_t more_bytes) {
  ByteWriter state;
  state.raw(std::as_bytes(std::span{kMagic}));
  state.u8(kStateVersion);
  state.u8(complete ? kFlagComplete : 0);
  state.u64(count);
  state.reserve(state.size() + records.size() + more_bytes + kChecksumBytes);
  state.raw(records.bytes());
  return state;
}

std::vector<std::byte> finish_state(ByteWriter state) {
  state.u64(content_hash(state.bytes()));
  return std::move(state).release();
}

}  // namespace

Result<StateReader, DecodeError> StateReader::open(std::span<const std::byte> bytes) {
  if (bytes.size() > kMaxStateBytes) return DecodeError::too_long;
  if (bytes.size() < kMagic.size() + kChecksumBytes) return DecodeError::truncated;
  const auto content = bytes.first(bytes.size() - kChecksumBytes);
  ByteReader reader{content};
  const auto magic = reader.take(kMagic.size());
  if (std::string_view{reinterpret_cast<const char*>(magic.data()), magic.size()} != kMagic) {
    return DecodeError::bad_kind;
  }
  if (ByteReader{bytes.last(kChecksumBytes)}.u64() != content_hash(content)) {
    return DecodeError::bad_checksum;
  }
  if (reader.u8() != kStateVersion) return DecodeError::unsupported_version;
  const bool complete = (reader.u8() & kFlagComplete) != 0;
  const std::uint64_t count = reader.u64();
  const ByteReader records = reader;
  for (std::uint64_t i = 0; i < count && reader.ok(); ++i) (void)reader.text();
  if (!reader.ok()) return DecodeError::truncated;
  if (reader.remaining() > 0) return DecodeError::trailing_bytes;
  return StateReader{records, count, complete};
}

std::vector<RecordWrite> StateReader::next(std::size_t records) {
  records = std::min(records, remaining_);
  remaining_ -= records;
  std::vector<RecordWrite> writes;
  for (; records > 0; --records) {
    const std::string_view bytes = records_.text();
    ByteReader record{std::as_bytes(std::span{bytes})};
    auto write = decode_write(record);
    if (write && record.remaining() == 0) {
      writes.push_back(std::move(*write));
    } else {
      ++unreadable_;
    }
  }
  return writes;
}

bool SaveJob::collect(const Cluster& cluster, std::size_t tasks) {
  const Table& table = cluster.view();
  const auto& rows = table.rows();
  auto task = from_ ? rows.lower_bound(*from_) : rows.begin();
  for (; task != rows.end() && tasks > 0; ++task, --tasks) {
    const auto& [key, row] = *task;
    tasks_.push_back({key, row.shard_of(*row.value), row.value});
    // Of what the publisher says of told tasks, only that they have ended.
    if (!row.overridden_has_ended()) continue;
    tasks_.push_back({key, row.shard_of(*row.overridden), row.overridden});
  }
  from_.reset();
  if (task != rows.end()) {
    from_ = task->first;
    return false;
  }
  // After the tasks, all at once: so none of these lacks its agent for long.
  copy_values(table.agents(), agents_);
  copy_values(table.frameworks(), frameworks_);
  copy_values(table.masters(), masters_);
  for (const auto& [name, record] : table.vip_records()) vips_.push_back(record);
  for (const auto& [key, row] : table.instances()) {
    marks_.push_back(table.read_instance(key, row.agent));
  }
  for (const auto& [key, record] : table.drains()) marks_.push_back(table.read_drain(key));
  complete_ = cluster.status({}).complete;
  return true;
}

std::vector<std::byte> SaveJob::write() {
  ByteWriter records;
  std::uint64_t count = tasks_.size();
  const ShardId frameworks{ShardKind::frameworks, {}};
  const ShardId masters{ShardKind::masters, {}};
  const ShardId vips{ShardKind::vips, {}};
  // These come first, so that a restored task is excluded from the moment it appears.
  for (const RecordWrite& mark : marks_) put(records, count, mark.shard, mark.key, *mark.value);
  for (const auto& one : frameworks_) {
    put(records, count, frameworks, record_key(one->id), encode(*one));
  }
  for (const auto& one : agents_) {
    put(records, count, shard_of(*one), record_key(one->id), encode(*one));
  }
  for (const auto& one : masters_) {
    put(records, count, masters, record_key(one->endpoint), encode(*one));
  }
  for (const VipRecord& one : vips_) {
    put(records, count, vips, record_key(one.allocation.name), encode(one));
  }
  std::size_t task_bytes = 0;
  for (const auto& [key, shard, value] : tasks_) {
    task_bytes += text_size(task_record_size(key, shard, *value));
  }
  ByteWriter state = begin_state(complete_, count, records, task_bytes);
  for (const auto& [key, shard, value] : tasks_) put_task(state, key, shard, *value);
  tasks_.clear();
  return finish_state(std::move(state));
}

std::vector<std::byte> write_state(std::span<const RecordWrite> writes) {
  ByteWriter records;
  std::uint64_t count = 0;
  for (const RecordWrite& write : writes) {
    if (write.value) put(records, count, write.shard, write.key, *write.value);
  }
  return finish_state(begin_state(true, count, records, 0));
}

}  // namespace muster::cluster
