#include "dns/core/zone_shard.hpp"

#include <algorithm>
#include <cstring>

#include "base/assert.hpp"

namespace muster::dns {
namespace {

// The allocator packs blocks of 2.5 to 4 KB into slabs of several pages. A growing zone passes
// through these sizes, and the few shards that stay small would keep all the slabs in memory. A
// block of about one page does not share its slab.
std::size_t allocated_words(std::size_t words) {
  constexpr std::size_t kSmallestRounded = 2'560 / sizeof(std::uint64_t);
  constexpr std::size_t kOnePage = 4'000 / sizeof(std::uint64_t);  // leaves room for the use count
  return words < kSmallestRounded ? words : std::max(words, kOnePage);
}

}  // namespace

void ShardWriter::begin() {
  keys_.clear();
  offsets_.clear();
  nodes_.clear();
}

void ShardWriter::copy(ShardView from, std::size_t first, std::size_t last) {
  if (first == last) return;
  const std::uint32_t start = from.offset(first);
  const auto here = static_cast<std::uint32_t>(nodes_.size());
  keys_.insert(keys_.end(), from.key_at(first), from.key_at(last));
  offsets_.resize(keys_.size());
  std::uint32_t* copied = offsets_.data() + offsets_.size() - (last - first);
  for (std::size_t i = first; i < last; ++i) *copied++ = from.offset(i) - start + here;
  nodes_.append(reinterpret_cast<const char*>(from.nodes()) + start, from.offset(last) - start);
}

void ShardWriter::add(std::uint64_t key, std::string_view node) {
  keys_.push_back(key);
  offsets_.push_back(static_cast<std::uint32_t>(nodes_.size()));
  nodes_ += node;
}

ShardBlock ShardWriter::finish() {
  MUSTER_ASSERT(nodes_.size() <= UINT32_MAX);
  offsets_.push_back(static_cast<std::uint32_t>(nodes_.size()));
  const std::size_t words = ShardView::words_for(keys_.size(), nodes_.size());
  auto block = std::make_shared_for_overwrite<std::uint64_t[]>(allocated_words(words));
  std::uint64_t* const at = block.get();
  at[words - 1] = 0;  // zero the padding, so that equal shards have equal bytes
  at[0] = keys_.size();
  std::copy(keys_.begin(), keys_.end(), at + 1);
  auto* const rest = reinterpret_cast<std::byte*>(at + 1 + keys_.size());
  const std::size_t offsets = offsets_.size() * sizeof offsets_[0];
  std::memcpy(rest, offsets_.data(), offsets);
  std::memcpy(rest + offsets, nodes_.data(), nodes_.size());
  return block;
}

}  // namespace muster::dns
