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

/// Names that go with the next saved state, so that a restart answers before it has read that.
struct NamesToKeep {
  std::shared_ptr<const dns::ZoneSnapshot> names;  // null: not all are known
  std::uint64_t options = 0;                       // dns::Server::hash_of_options()
};

/// Writes them beside `state`, which has just been written with this content. Blocks on the disk.
/// `build` says which program this is: another may lay names out otherwise. Returns the octets
/// written. Errors: the file is left out, and the next start takes longer.
Result<std::size_t> keep_names(const std::filesystem::path& state, std::span<const std::byte> saved,
                               const NamesToKeep& names, std::string_view build);

struct KeptNames {
  std::vector<std::byte> file;
  std::uint64_t state;  // that they have to be of
};
/// What was kept with the state that is there. Three starts can take it, if none of them lives to
/// keep its own: they may have been killed, but should the file itself ever end a daemon, the
/// fourth goes without. Nothing: there is none, or it cannot be renamed.
std::optional<KeptNames> take_names(const std::filesystem::path& state, std::string_view build);

}  // namespace muster::daemon
