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

/// The next snapshot while it is made. Costs the shards in which something changes, each once for
/// all that changes in it: so many changes at a time are cheaper than few. One thread.
class ZoneDraft {
 public:
  /// Begins without a name, and never has more than `max_names`.
  ZoneDraft(const ZoneSnapshot& empty, std::size_t max_names);

  NodeEditor& editor() noexcept { return editor_; }

  /// Works the changes in. What is left in them then follows from these, as names come and go above
  /// others, and wants to be merged too.
  void merge(ZoneChanges& changes);

  /// Names with records that lead each client to itself are looked at anew with the next merge().
  void reconsider_local(ZoneChanges& changes) const;

  /// Whether merging that many changes may put every name into a larger table.
  bool may_grow(std::size_t changes) const noexcept;
  /// Something has changed since the last finish().
  bool changed() const noexcept { return changed_; }
  std::size_t names() const noexcept { return next_.size_; }
  std::size_t records() const noexcept { return records_; }

  /// A name was left out since the last call.
  bool take_full() noexcept { return std::exchange(full_, false); }
  /// Names that have outgrown a reply since the last call: wire form.
  std::vector<std::string> take_outgrown() noexcept { return std::exchange(outgrown_, {}); }

  /// The draft then goes on from there.
  std::shared_ptr<const ZoneSnapshot> finish(std::uint32_t serial, bool complete);

 private:
  using Page = ZoneSnapshot::Page;
  using Changes = std::span<const ZoneChange>;
  struct HashName {
    using is_avalanching = void;
    std::uint64_t seed;
    std::size_t operator()(std::string_view name) const noexcept;
  };
  using Parents = boost::unordered_flat_map<std::string_view, int, HashName>;  // how many more

  static void sort(ZoneChanges::Part& part);
  void leave_out(ZoneChanges& changes);
  void merge_shard(std::size_t index, Changes changes, const ZoneChanges::Part& of);
  void note(std::string_view name, std::uint8_t zone, int by);
  std::optional<std::uint8_t> zone_of(std::string_view wire) const noexcept;
  void put(std::size_t index, ShardBlock shard);
  void grow(unsigned bits);

  ZoneSnapshot next_;
  std::vector<Page*> own_;  // of next_'s pages those that no snapshot shares; else null
  std::size_t max_names_;
  std::array<std::vector<const Apex*>, Name::kMaxWireSize + 1> apexes_;  // by size; no aliases
  NodeEditor editor_;
  ShardWriter writer_;
  Parents parents_;  // of names that came or went in this merge
  std::vector<std::string> outgrown_;
  std::size_t records_ = 0;
  std::size_t local_records_ = 0;
  bool changed_ = false;
  bool full_ = false;
};

}  // namespace muster::dns
