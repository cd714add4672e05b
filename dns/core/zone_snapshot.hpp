#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "dns/core/zone_shard.hpp"

namespace muster::dns {

struct Zone {
  std::string apex;   // wire form
  std::string label;  // for metrics: "mesos"
  /// Answers do not depend on the cluster's state: misses are NXDOMAIN from the start.
  bool fixed = false;
  /// Only what is here is ours (reverse zones): everything else in it is forwarded.
  bool partial = false;
  /// The world is never asked for what is here, but upstreams of its own are, where it has some:
  /// AnswerOptions::forwarded.
  bool special = false;
  /// Names that it does not have are answered from `*` below its apex. Not in the zones that hold
  /// what runs: a miss there would cost another look.
  bool wildcard = false;
  /// Its names lead to VIPs: AnswerOptions::vips_served.
  bool vips = false;
  /// The SOA record from its TYPE field on, with the serial left zero; it starts 20 octets
  /// before the end. `negative` differs in the TTL only (RFC 2308 §3).
  std::string soa;
  std::string negative_soa;
};

/// A suffix under which names are looked up; an alias stands for another zone's apex.
struct Apex {
  std::string wire;
  std::uint8_t zone;
  bool alias;
  /// SRV targets get this alias too, because other clusters can resolve them only under it.
  bool keeps_alias = false;
};

/// What does not change while the process runs.
struct ZoneTable {
  static constexpr std::size_t kMaxZones = 64;
  std::vector<Zone> zones;
  std::vector<Apex> apexes;  // longest first, so that the first match is the best
  std::uint32_t ttl_seconds = 0;
};

/// All that is served, immutable: handed to the workers whole. Shares every shard that did not
/// change with its predecessor. Any thread may read it.
class ZoneSnapshot {
 public:
  /// Without a name.
  ZoneSnapshot(std::shared_ptr<const ZoneTable> table, std::uint64_t hash_seed,
               std::uint32_t serial);

  /// Null if there is no such name; else see NodeView. `name` is lower-cased wire form followed by
  /// kPadding zeros.
  const std::byte* find(const char* padded_name, std::size_t size) const noexcept;

  /// For who has several names to find: what find() waits for longest, memory that no cache
  /// holds, is fetched side by side. key() of each, expect() of all, then find() each.
  std::uint64_t key(const char* padded_name, std::size_t size) const noexcept;
  void expect(std::span<const std::uint64_t> keys) const noexcept;

  const ZoneTable& table() const noexcept { return *table_; }
  const std::shared_ptr<const ZoneTable>& shared_table() const noexcept { return table_; }
  std::uint64_t hash_seed() const noexcept { return seed_; }
  std::uint32_t serial() const noexcept { return serial_; }
  bool complete() const noexcept { return complete_; }
  std::size_t size() const noexcept { return size_; }

  /// The nodes in parts, so that a long walk can be done in steps; see for_each().
  std::size_t parts() const noexcept { return pages_.size() * kPage; }
  template <class Visit>
  void for_each_in(std::size_t part, Visit visit) const {
    const ShardView names = shard(part);
    for (std::size_t i = 0; i < names.size(); ++i) visit(NodeView{names.node(i)});
  }

  /// Returns true if `part` is the same object in `other`, which must have as many parts.
  bool shares_part(const ZoneSnapshot& other, std::size_t part) const noexcept {
    const auto& own = pages_[part / kPage];
    const auto& theirs = other.pages_[part / kPage];
    return own == theirs || own->shards[part % kPage] == theirs->shards[part % kPage];
  }

  /// Every node, in no particular order.
  template <class Visit>
  void for_each(Visit visit) const {
    for (std::size_t part = 0; part < parts(); ++part) for_each_in(part, visit);
  }

 private:
  friend class ZoneDraft;
  friend class NamesWriter;
  friend std::shared_ptr<const ZoneSnapshot> read_names(
      std::shared_ptr<const std::vector<std::byte>> file, std::shared_ptr<const ZoneTable> table,
      std::uint64_t options, std::uint64_t state);
  static constexpr std::size_t kPageBits = 6;
  static constexpr std::size_t kPage = std::size_t{1} << kPageBits;
  static constexpr std::size_t kMeanPerShard = 64;  // doubles the shards when passed
  static constexpr unsigned kMaxBits = 16;

  /// Shards hang in pages, so that a snapshot costs a pointer for every four thousand names.
  struct Page {
    std::array<ShardBlock, kPage> shards;
  };

  static unsigned bits_for(std::size_t names) noexcept;
  ShardView shard(std::size_t index) const noexcept {
    return ShardView{pages_[index / kPage]->shards[index % kPage].get()};
  }
  ShardView shard_of(std::uint64_t key) const noexcept { return shard(key >> (64 - bits_)); }

  std::shared_ptr<const ZoneTable> table_;
  std::vector<std::shared_ptr<const Page>> pages_;  // a power of two
  unsigned bits_ = kPageBits;                       // the first ones of a key, which say its shard
  std::uint64_t seed_;
  std::size_t size_ = 0;
  std::uint32_t serial_;
  bool complete_ = false;
};

}  // namespace muster::dns
