#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"

namespace muster::daemon {

/// The host on which the saved node ID was last used. It is in the file `host` of the state
/// directory, because the format of `node` is fixed.
struct SavedHost {
  std::string boot_id;
  std::vector<IpAddress> addresses;
};

/// Returns nothing if the file is missing or invalid.
std::optional<SavedHost> load_host(const std::filesystem::path& directory);
/// Keeps the previous file while the boot ID or the addresses are unknown. Blocks on the disk.
Result<void> store_host(const std::filesystem::path& directory, const SavedHost& host);

/// Returns true if this host has booted since `saved`, and has none of the saved addresses. Returns
/// false until it has an address, because a late DHCP lease may still provide the saved one.
bool is_another_host(const SavedHost& saved, const SavedHost& current);

}  // namespace muster::daemon
