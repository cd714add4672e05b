#include "dns/core/zone_snapshot.hpp"

#include <algorithm>
#include <bit>
#include <utility>

#include "dns/core/name_hash.hpp"

namespace muster::dns {
namespace {

constexpr std::size_t kCacheLine = 64;
constexpr std::size_t kMaxPrefetch = 512;  // bytes of a node: enough for several SRV records

}  // namespace

ZoneSnapshot::ZoneSnapshot(std::shared_ptr<const ZoneTable> table, std::uint64_t hash_seed,
                           std::uint32_t serial)
    : table_{std::move(table)}, seed_{hash_seed}, serial_{serial} {
  ShardWriter none;
  auto page = std::make_shared<Page>();
  page->shards.fill(none.finish());
  pages_.push_back(std::move(page));
}

std::uint64_t ZoneSnapshot::key(const char* padded_name, std::size_t size) const noexcept {
  const std::uint64_t key = name_hash(seed_, padded_name, size);
  const std::size_t index = key >> (64 - bits_);
  __builtin_prefetch(&pages_[index / kPage]->shards[index % kPage]);
  return key;
}

void ZoneSnapshot::expect(std::span<const std::uint64_t> keys) const noexcept {
  for (const std::uint64_t key : keys) __builtin_prefetch(shard_of(key).key_at(0) - 1);
  for (const std::uint64_t key : keys) {
    const ShardView shard = shard_of(key);
    const std::size_t about = shard.guess(key, bits_);
    __builtin_prefetch(shard.key_at(about));
    __builtin_prefetch(shard.nodes() - (shard.size() + 1 - about) * sizeof(std::uint32_t));
  }
  for (const std::uint64_t key : keys) {
    const ShardView shard = shard_of(key);
    const std::size_t at = shard.place_of(key, bits_);
    if (at == shard.size() || shard.key(at) != key) continue;
    const std::byte* const node = shard.node(at);
    const std::size_t size =
        std::min<std::size_t>(shard.offset(at + 1) - shard.offset(at), kMaxPrefetch);
    for (std::size_t ahead = 0; ahead < size; ahead += kCacheLine) __builtin_prefetch(node + ahead);
    __builtin_prefetch(node + size - 1);  // nodes are not aligned to cache lines
  }
}

const std::byte* ZoneSnapshot::find(const char* padded_name, std::size_t size) const noexcept {
  const std::uint64_t key = name_hash(seed_, padded_name, size);
  return shard_of(key).find(key, bits_, {padded_name, size});
}

unsigned ZoneSnapshot::bits_for(std::size_t names) noexcept {
  const auto shards = static_cast<unsigned>(std::bit_width(names / kMeanPerShard));
  return std::clamp(shards, static_cast<unsigned>(kPageBits), kMaxBits);
}

}  // namespace muster::dns
