#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "base/assert.hpp"
#include "cluster/core/cluster.hpp"
#include "cluster/core/provenance.hpp"

using namespace muster;
using namespace muster::cluster;

namespace {

// What can be read can be written, and reads back the same.
template <class T, class Decode>
void round_trip(const Result<T, DecodeError>& value, Decode decode) {
  if (!value) return;
  const auto bytes = encode(*value);
  MUSTER_ASSERT(bytes.has_value());
  const auto again = decode(*bytes);
  MUSTER_ASSERT(again.has_value());
  MUSTER_ASSERT(*again == *value);
}

std::unique_ptr<const Cluster> restored(const std::vector<std::byte>& state) {
  auto cluster = std::make_unique<Cluster>();
  MUSTER_ASSERT(cluster->restore(state, TimePoint{}, {}).has_value());
  return cluster;
}

}  // namespace

// The first byte selects the input: a saved state with a corrected checksum, a node's provenance,
// or one write.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const auto bytes = std::as_bytes(std::span{data, size}).subspan(1);
  if (data[0] == 'P') {
    const auto provenance = parse_provenance({reinterpret_cast<const char*>(data) + 1, size - 1});
    MUSTER_ASSERT(!provenance || parse_provenance(to_string(*provenance)) == provenance);
    return 0;
  }
  if (data[0] == 'S') {
    ByteWriter state;
    state.raw(bytes);
    state.u64(content_hash(bytes));
    Cluster cluster;
    if (!cluster.restore(state.bytes(), TimePoint{}, {})) return 0;
    // Of a task told by its agent and by the master only the agent's word is saved. A VIP that only
    // the other names is unused from then on: so it is the second save that must stay as it is.
    const auto once = restored(cluster.save());
    MUSTER_ASSERT(restored(once->save())->save() == once->save());
    MUSTER_ASSERT(once->view().tasks().size() == cluster.view().tasks().size());
    return 0;
  }
  ByteReader reader{bytes};
  const auto write = decode_write(reader);
  if (!write) return 0;
  ByteWriter again;
  encode(again, *write);
  ByteReader second{again.bytes()};
  MUSTER_ASSERT(*decode_write(second) == *write);
  Table view;
  view.apply({&*write, 1});
  if (!write->value) return 0;
  const ShardId& shard = write->shard;
  const RecordKey& key = write->key;
  const auto& value = write->value;
  round_trip(decode_task(shard, key, *value),
             [&](const auto& b) { return decode_task(shard, key, b); });
  round_trip(decode_agent(key, *value), [&](const auto& b) { return decode_agent(key, b); });
  round_trip(decode_framework(key, *value),
             [&](const auto& b) { return decode_framework(key, b); });
  round_trip(decode_master(key, *value), [&](const auto& b) { return decode_master(key, b); });
  round_trip(decode_vip(key, *value), [&](const auto& b) { return decode_vip(key, b); });
  round_trip(decode_app_status(key, *value),
             [&](const auto& b) { return decode_app_status(key, b); });
  round_trip(decode_connection(key, *value),
             [&](const auto& b) { return decode_connection(key, b); });
  if (const auto instance = decode_instance(*value)) {
    MUSTER_ASSERT(*decode_instance(encode(*instance)) == *instance);
  }
  if (const auto drain = decode_drain(*value))
    MUSTER_ASSERT(*decode_drain(encode(*drain)) == *drain);
  round_trip(decode_watcher(key, *value), [&](const auto& b) { return decode_watcher(key, b); });
  round_trip(decode_checked(shard, key, *value),
             [&](const auto& b) { return decode_checked(shard, key, b); });
  round_trip(decode_app(key, *value), [&](const auto& b) { return decode_app(key, b); });
  return 0;
}
