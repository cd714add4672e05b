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

constexpr std::size_t kMaxNamesFile = std::size_t{4} << 30U;
constexpr std::size_t kMarkOctets = 8;  // of a saved state: its checksum, at the end

/// A file's name says how many starts have taken it.
constexpr std::array kFiles{"names", "names.2", "names.3"};

std::filesystem::path file_beside(const std::filesystem::path& state, std::size_t taken = 0) {
  return state.parent_path() / kFiles.at(taken);
}

void drop_from(std::size_t taken, const std::filesystem::path& state) {
  std::error_code ignored;  // what is there is of another state, and never served for this one's
  for (; taken < kFiles.size(); ++taken) {
    std::filesystem::remove(file_beside(state, taken), ignored);
  }
}

std::uint64_t mark_of(std::span<const std::byte> end_of_state, std::string_view build) {
  std::vector<std::byte> text{end_of_state.begin(), end_of_state.end()};
  const auto octets = std::as_bytes(std::span{build});
  text.insert(text.end(), octets.begin(), octets.end());
  return cluster::content_hash(text);
}

}  // namespace

Result<std::size_t> keep_names(const std::filesystem::path& state, std::span<const std::byte> saved,
                               const NamesToKeep& names, std::string_view build) {
  if (names.names == nullptr || saved.size() < kMarkOctets) {
    drop_from(0, state);
    return std::size_t{0};
  }
  drop_from(1, state);
  dns::NamesWriter writer{names.names, names.options, mark_of(saved.last(kMarkOctets), build)};
  return replace_in_pieces(file_beside(state), [&writer] { return writer.next(); });
}

std::optional<KeptNames> take_names(const std::filesystem::path& state, std::string_view build) {
  std::array<char, kMarkOctets> end{};
  if (std::error_code unknown; !std::filesystem::is_regular_file(state, unknown)) return {};
  std::ifstream saved{state, std::ios::binary};
  saved.seekg(-static_cast<std::streamoff>(end.size()), std::ios::end);
  if (!saved.read(end.data(), end.size())) return std::nullopt;
  std::error_code failed;
  std::size_t taken = 0;
  while (taken < kFiles.size() && !is_regular_file(file_beside(state, taken), failed)) ++taken;
  if (taken == kFiles.size()) return std::nullopt;
  const auto path = file_beside(state, taken);
  const auto size = std::filesystem::file_size(path, failed);
  const LargePages pages{!failed && size >= LargePages::kWorthIt};
  auto file = read_file(path, kMaxNamesFile);
  if (taken + 1 < kFiles.size()) {
    std::filesystem::rename(path, file_beside(state, taken + 1), failed);
  } else {
    std::filesystem::remove(path, failed);
  }
  if (!file || failed) return std::nullopt;
  return KeptNames{*std::move(file), mark_of(std::as_bytes(std::span{end}), build)};
}

}  // namespace muster::daemon
