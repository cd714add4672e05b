#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "dns/core/zone_snapshot.hpp"

namespace muster::daemon {

/// The DNS zones, which are saved with the cluster state so that a restarted daemon can respond
/// before it has loaded that state.
struct CachedZones {
  std::shared_ptr<const dns::ZoneSnapshot> snapshot;  // null if there is nothing to cache
  std::uint64_t options_hash = 0;                     // dns::Server::hash_of_options()
};

/// Writes the cache next to the file `state`, whose new content is `saved`, and returns the cache's
/// size. Only the same `build` can read it. Blocks on the disk; a failure only slows the next
/// start.
Result<std::size_t> save_zone_cache(const std::filesystem::path& state,
                                    std::span<const std::byte> saved, const CachedZones& zones,
                                    std::string_view build);

struct ZoneCacheFile {
  std::vector<std::byte> bytes;
  std::uint64_t state_hash;  // the cache is valid only if it contains this value
};
/// Returns nothing if there is no cache or it cannot be renamed. A cache is used for at most three
/// starts, so that a file that crashes the daemon cannot do so forever.
std::optional<ZoneCacheFile> load_zone_cache(const std::filesystem::path& state,
                                             std::string_view build);

}  // namespace muster::daemon
