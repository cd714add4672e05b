#pragma once

#include <filesystem>
#include <string>
#include <vector>

/// Records the `lb.namespace_folders` of earlier runs in the state directory, because the rules in
/// those network namespaces remain until they are removed. `state` may be empty.
namespace muster::host {

/// The default of `lb.namespace_folders`.
inline constexpr const char* kDefaultNamespaceDirectory = "/var/run/dcos/cni/l4lb";

/// Returns the recorded directories that are not in `current`. The default directory always counts
/// as recorded, because a run without a state directory may have used it.
std::vector<std::string> former_namespace_directories(const std::filesystem::path& state,
                                                      const std::vector<std::string>& current);

/// Adds `current` to the record. Blocks on the disk, and ignores write errors.
void record_namespace_directories(const std::filesystem::path& state,
                                  const std::vector<std::string>& current);

/// Deletes the record. Call it after cleaning up all namespaces.
void forget_namespace_directories(const std::filesystem::path& state);

}  // namespace muster::host
