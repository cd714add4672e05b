#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <tuple>
#include <vector>

#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// Keeps the final counter values of removed slots until the counters are next read. Not
/// thread-safe.
class RemovedSlots {
 public:
  /// Reached only if no client reads the counters while many backends change.
  static constexpr std::size_t kMaxEntries = 100'000;

  /// A slot that is removed several times between two reads accumulates its values.
  void add(const SlotCount& slot) {
    const Key key{slot.vip, slot.index, slot.backend};
    if (slot.connections == 0 || (counts_.size() >= kMaxEntries && !counts_.contains(key))) return;
    counts_[key] += slot.connections;
  }

  std::vector<SlotCount> take() {
    std::vector<SlotCount> slots;
    slots.reserve(counts_.size());
    for (const auto& [key, connections] : counts_) {
      const auto& [vip, index, backend] = key;
      slots.push_back({vip, index, backend, connections});
    }
    counts_.clear();
    return slots;
  }

 private:
  using Key = std::tuple<Vip, std::uint32_t, Endpoint>;
  std::map<Key, std::uint64_t> counts_;
};

}  // namespace muster::lb
