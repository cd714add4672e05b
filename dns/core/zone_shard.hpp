#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "dns/core/zone_node.hpp"

namespace muster::dns {

/// A shard: about 50 names with adjacent keys (their name_hash()), in one immutable allocation. It
/// holds the number of names and their sorted keys (64 bits each), the offset of each node and the
/// end of the last one (32 bits each), and the nodes.
using ShardBlock = std::shared_ptr<const std::uint64_t[]>;

class ShardView {
 public:
  explicit ShardView(const std::uint64_t* words) noexcept : words_{words} {}

  std::size_t size() const noexcept { return words_[0]; }
  std::uint64_t key(std::size_t index) const noexcept { return words_[1 + index]; }
  const std::uint64_t* key_at(std::size_t index) const noexcept { return words_ + 1 + index; }
  /// Returns a node's offset from the first node. offset(size()) is the end of the last node.
  std::uint32_t offset(std::size_t index) const noexcept {
    return read_as<std::uint32_t>(offsets() + index * sizeof(std::uint32_t));
  }
  const std::byte* nodes() const noexcept {
    return offsets() + (size() + 1) * sizeof(std::uint32_t);
  }
  const std::byte* node(std::size_t index) const noexcept { return nodes() + offset(index); }
  std::size_t words() const noexcept { return words_for(size(), offset(size())); }

  static constexpr std::size_t words_for(std::size_t names, std::size_t bytes) noexcept {
    return 1 + names + ((names + 1) * sizeof(std::uint32_t) + bytes + 7) / 8;
  }

  /// Returns the index of the first key that is not below `key`. All keys of the shard have the
  /// same `shared` leading bits, and the following bits give an estimate of the position.
  std::size_t place_of(std::uint64_t key, unsigned shared) const noexcept {
    const std::size_t names = size();
    std::size_t at = guess(key, shared);
    while (at > 0 && words_[at] >= key) --at;  // words_[at] is the key at index at - 1
    while (at < names && words_[1 + at] < key) ++at;
    return at;
  }
  std::size_t guess(std::uint64_t key, unsigned shared) const noexcept {
    return ((key << shared) >> 32) * size() >> 32;
  }
  const std::byte* find(std::uint64_t key, unsigned shared, std::string_view name) const noexcept {
    for (std::size_t at = place_of(key, shared); at < size() && words_[1 + at] == key; ++at) {
      if (NodeView{node(at)}.name() == name) return node(at);
    }
    return nullptr;
  }

 private:
  const std::byte* offsets() const noexcept {
    return reinterpret_cast<const std::byte*>(words_ + 1 + size());
  }
  const std::uint64_t* words_;
};

/// Builds a shard from nodes in key order. Reuses its buffers.
class ShardWriter {
 public:
  void begin();
  /// Copies the nodes [first, last) of another shard.
  void copy(ShardView from, std::size_t first, std::size_t last);
  void add(std::uint64_t key, std::string_view node);
  ShardBlock finish();

 private:
  std::vector<std::uint64_t> keys_;
  std::vector<std::uint32_t> offsets_;
  std::string nodes_;
};

}  // namespace muster::dns
