#include "daemon/dns/zone_cache.hpp"

#include <algorithm>
#include <array>
#include <fstream>
#include <system_error>
#include <utility>

#include "base/io/large_pages.hpp"
#include "base/io/state_file.hpp"
#include "cluster/core/records.hpp"
#include "dns/core/names_file.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxCacheBytes = std::size_t{4} << 30U;
constexpr std::size_t kChecksumBytes = 8;  // the checksum at the end of a saved state

/// The file is renamed by each start that uses it.
constexpr std::array kCacheFiles{"names", "names.2", "names.3"};

std::filesystem::path cache_path(const std::filesystem::path& state, std::size_t uses = 0) {
  return state.parent_path() / kCacheFiles.at(uses);
}

void remove_caches_from(std::size_t uses, const std::filesystem::path& state) {
  std::error_code ignored;  // a leftover file does not match the state, so it is never served
  for (; uses < kCacheFiles.size(); ++uses) {
    std::filesystem::remove(cache_path(state, uses), ignored);
  }
}

std::uint64_t state_hash(std::span<const std::byte> end_of_state, std::string_view build) {
  std::vector<std::byte> text{end_of_state.begin(), end_of_state.end()};
  const auto bytes = std::as_bytes(std::span{build});
  text.insert(text.end(), bytes.begin(), bytes.end());
  return cluster::content_hash(text);
}

}  // namespace

Result<std::size_t> save_zone_cache(const std::filesystem::path& state,
                                    std::span<const std::byte> saved, const CachedZones& zones,
                                    std::string_view build) {
  if (zones.snapshot == nullptr || saved.size() < kChecksumBytes) {
    remove_caches_from(0, state);
    return std::size_t{0};
  }
  remove_caches_from(1, state);
  dns::NamesWriter writer{zones.snapshot, zones.options_hash,
                          state_hash(saved.last(kChecksumBytes), build)};
  return replace_in_pieces(cache_path(state), [&writer] { return writer.next(); });
}

std::optional<ZoneCacheFile> load_zone_cache(const std::filesystem::path& state,
                                             std::string_view build) {
  std::array<char, kChecksumBytes> end{};
  if (std::error_code ignored; !std::filesystem::is_regular_file(state, ignored)) return {};
  std::ifstream saved{state, std::ios::binary};
  saved.seekg(-static_cast<std::streamoff>(end.size()), std::ios::end);
  if (!saved.read(end.data(), end.size())) return std::nullopt;
  std::error_code error;
  std::size_t uses = 0;
  while (uses < kCacheFiles.size() && !is_regular_file(cache_path(state, uses), error)) ++uses;
  if (uses == kCacheFiles.size()) return std::nullopt;
  const auto path = cache_path(state, uses);
  const auto size = std::filesystem::file_size(path, error);
  const LargePages pages{!error && size >= LargePages::kWorthIt};
  auto file = read_file(path, kMaxCacheBytes);
  if (uses + 1 < kCacheFiles.size()) {
    std::filesystem::rename(path, cache_path(state, uses + 1), error);
  } else {
    std::filesystem::remove(path, error);
  }
  if (!file || error) return std::nullopt;
  return ZoneCacheFile{*std::move(file), state_hash(std::as_bytes(std::span{end}), build)};
}

}  // namespace muster::daemon
