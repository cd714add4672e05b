#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/observation.hpp"
#include "cluster/core/table.hpp"
#include "cluster/core/vip_allocator.hpp"

namespace muster::cluster {

/// Changes to static VIPs that a follower applies to its own view while no publisher works.
class StaticVipOverrides {
 public:
  explicit StaticVipOverrides(const Table& table) : table_{table} {}

  bool empty() const noexcept { return published_.empty(); }
  /// Returns the writes for `changes`, and remembers the published values that they replace.
  std::vector<RecordWrite> add(const Observation& changes, const VipOptions& vips,
                               std::chrono::system_clock::time_point wall);
  /// Returns a publisher's records without those of overridden backends, which wait for revert().
  std::vector<RecordWrite> filter_published(std::span<const RecordWrite> writes);
  /// Ends the overrides. Returns the writes that restore the published records.
  std::vector<RecordWrite> revert();
  /// Makes the overrides permanent, for a new publisher. It republishes its whole view, so this
  /// returns only the removals.
  std::vector<RecordWrite> commit();

 private:
  const Table& table_;
  /// The published value, if any, of each overridden record.
  std::map<std::pair<ShardId, RecordKey>, std::optional<std::vector<std::byte>>> published_;
};

}  // namespace muster::cluster
