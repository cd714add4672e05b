#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "cli/commands.hpp"

namespace muster::cli {

struct NetworkOptions {
  std::vector<std::string> names;  // of the configured networks
  bool v6 = false;                 // at least one network has IPv6
  /// The daemon's `state.directory`.
  std::filesystem::path state = "/var/lib/muster";
  /// The Mesos agent's CNI configuration directory.
  std::filesystem::path cni_directory = "/etc/muster/cni";
  /// The directory of muster-cni. If empty, it is derived from this binary's path.
  std::filesystem::path plugins = {};
  std::filesystem::path root = "/";  // for tests
  bool dry_run = false;
};

/// Writes each network's CNI configuration, enables IP forwarding persistently, and prints the
/// Mesos agent's options. Idempotent. Returns kGood, kFailed, or kUsage if no network is
/// configured.
SetupResult network_install(const NetworkOptions& options);

/// Reverts network_install(). Running containers stay connected.
SetupResult network_remove(const NetworkOptions& options);

}  // namespace muster::cli
