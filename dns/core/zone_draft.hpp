#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/unordered/unordered_flat_map.hpp>

#include "dns/core/node_editor.hpp"
#include "dns/core/zone_changes.hpp"
#include "dns/core/zone_snapshot.hpp"

namespace muster::dns {

/// The next snapshot, under construction. A merge rewrites each affected shard once, so large
/// batches are cheaper per change. Not thread-safe.
class ZoneDraft {
 public:
  /// Starts empty, and never holds more than `max_names` names.
  ZoneDraft(const ZoneSnapshot& empty, std::size_t max_names);

  NodeEditor& editor() noexcept { return editor_; }

  /// Applies `changes`, and replaces them with the resulting changes to parent names. Call it until
  /// `changes` is empty.
  void merge(ZoneChanges& changes);

  /// Adds changes that make the next merge() reevaluate all names with local records.
  void reconsider_local(ZoneChanges& changes) const;

  /// Returns true if merging this many changes may rehash all names into more shards.
  bool may_grow(std::size_t changes) const noexcept;
  /// Returns true if anything changed since the last finish().
  bool changed() const noexcept { return changed_; }
  std::size_t names() const noexcept { return next_.size_; }
  std::size_t records() const noexcept { return records_; }

  /// Returns true if the limit caused a name to be dropped since the last call.
  bool take_full() noexcept { return std::exchange(full_, false); }
  /// Returns the names, in wire format, that became too large for a reply since the last call.
  std::vector<std::string> take_outgrown() noexcept { return std::exchange(outgrown_, {}); }

  /// Returns an immutable snapshot. The draft remains usable for further changes.
  std::shared_ptr<const ZoneSnapshot> finish(std::uint32_t serial, bool complete);

 private:
  using Page = ZoneSnapshot::Page;
  using Changes = std::span<const ZoneChange>;
  struct HashName {
    using is_avalanching = void;
    std::uint64_t seed;
    std::size_t operator()(std::string_view name) const noexcept;
  };
  /// The change in each name's child count.
  using Parents = boost::unordered_flat_map<std::string_view, int, HashName>;

  static void sort(ZoneChanges::Part& part);
  void drop_excess_names(ZoneChanges& changes);
  void merge_shard(std::size_t index, Changes changes, const ZoneChanges::Part& part);
  void note(std::string_view name, std::uint8_t zone, int difference);
  std::optional<std::uint8_t> zone_of(std::string_view wire) const noexcept;
  void put(std::size_t index, ShardBlock shard);
  void grow(unsigned bits);

  ZoneSnapshot next_;
  std::vector<Page*> own_;  // next_'s pages that no snapshot shares; null for shared ones
  std::size_t max_names_;
  /// Indexed by length; without aliases.
  std::array<std::vector<const Apex*>, Name::kMaxWireSize + 1> apexes_;
  NodeEditor editor_;
  ShardWriter writer_;
  Parents parents_;  // the parents of names added or removed in this merge
  std::vector<std::string> outgrown_;
  std::size_t records_ = 0;
  std::size_t local_records_ = 0;
  bool changed_ = false;
  bool full_ = false;
};

}  // namespace muster::dns
