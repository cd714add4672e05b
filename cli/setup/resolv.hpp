#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "cli/commands.hpp"
#include "dns/io/server.hpp"
#include "host/host_files.hpp"

/// `muster resolv`. Each command prints its result and returns the exit status.
namespace muster::cli {

struct ResolvOptions {
  /// The `[dns]` section. The resolver is given the first `listen` address with port 53.
  dns::ServerOptions dns = {};
  bool skip_verification = false;
  bool dry_run = false;
  bool is_upgrade = false;  // selects resolv_upgrade()

  // Tests replace the host with these. Under another root, no real program or lookup is run.
  std::filesystem::path root = "/";
  /// Replaces host::probe_system_resolver(), and the test for a running daemon.
  std::function<bool()> probe = {};
  /// Runs a resolver manager's command, and returns true if it succeeded.
  std::function<bool(const std::vector<std::string>&)> run = {};
  /// The time for a manager to apply its settings, and for a starting daemon to respond.
  Duration verification_timeout{10'000};
};

/// Prints one line for each file that a setup command changes. A dry run adds the changed lines.
void print_file_changes(const std::vector<host::FileChange>& changes, bool dry_run);

/// Registers muster with the resolver's manager. Then verifies that the host has kept its servers
/// and, if the daemon runs, that cluster names resolve; otherwise restores the previous settings
/// and returns kFailed. Returns kUsage if muster does not listen on port 53.
SetupResult resolv_install(const ResolvOptions& options);

/// Repairs the registration of an earlier release; the package runs it. Like resolv_remove(), it
/// uses no option that comes from the configuration.
SetupResult resolv_upgrade(const ResolvOptions& options);

/// Undoes resolv_install() of any release. Uses no option that comes from the configuration.
SetupResult resolv_remove(const ResolvOptions& options);

/// Returns kTrouble if the system resolver does not resolve a name that only muster knows.
int resolv_check(const ResolvOptions& options);

}  // namespace muster::cli
