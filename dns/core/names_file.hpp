#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "dns/core/catalog.hpp"
#include "dns/core/zone_snapshot.hpp"

namespace muster::dns {

/// The zone cache file: a snapshot in its in-memory format (zone_node.hpp). After a restart, the
/// daemon serves it until the zones are rebuilt. It is valid only for the same build, configuration
/// and saved state. It consists of 64-bit words:
///
/// - a header: magic, hash_of_options(), state ID, hash seed, number of names, bits | serial << 32
/// - the offset of each shard, in words from the start of the file, and the end of the last shard
/// - the shards
/// - a checksum of all preceding words

/// Returns a hash of all options that affect the records.
std::uint64_t hash_of_options(const CatalogOptions& options);

/// Serializes the file in chunks of about 1 MiB, because it can be large.
class NamesWriter {
 public:
  /// `state` identifies the saved state from which the snapshot was built.
  NamesWriter(std::shared_ptr<const ZoneSnapshot> names, std::uint64_t options,
              std::uint64_t state);

  /// Returns the next chunk, valid until the next call, or an empty span at the end.
  std::span<const std::byte> next();

 private:
  void put(std::span<const std::uint64_t> words);

  std::shared_ptr<const ZoneSnapshot> names_;
  std::vector<std::uint64_t> piece_;
  std::uint64_t checksum_ = 0;
  std::size_t shard_ = 0;
  bool ended_ = false;
};

/// Returns null if the file is corrupt, or `options` or `state` differ. The snapshot refers to
/// `file` without copying it.
std::shared_ptr<const ZoneSnapshot> read_names(std::shared_ptr<const std::vector<std::byte>> file,
                                               std::shared_ptr<const ZoneTable> table,
                                               std::uint64_t options, std::uint64_t state);

}  // namespace muster::dns
