#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "dns/io/server.hpp"
#include "host/host_files.hpp"

/// Plans the changes of `muster resolv install` and `muster resolv remove`.
///
/// muster registers in the persistent configuration of the resolver's manager, so the registration
/// needs no step at boot and does not depend on the daemon:
///
/// - resolvconf and openresolv copy muster's block from their head file. A record added with
///   `resolvconf -a` would be lost at boot, and its loopback address would hide all other servers.
/// - dhclient runs hooks, and dhcpcd reads a head file.
/// - NetworkManager has neither, so a dispatcher script combines the block with its runtime file.
/// - systemd-resolved gets an interface for muster (resolved_config.hpp).
namespace muster::host {

struct ResolverPlan {
  std::vector<FileChange> changes;
  /// Commands that make the managers read their settings, after the changes or their rollback.
  std::vector<std::vector<std::string>> reloads;
  std::string warning = {};
};

/// Replaces any earlier registration, including those of releases 0.1.0 to 0.4.0. The plan is empty
/// if the registration is up to date. The error is a message.
Result<ResolverPlan, std::string> plan_resolver_install(const std::filesystem::path& root,
                                                        const std::string& server,
                                                        const dns::ServerOptions& dns);

/// Updates the files of an earlier release that need it, without a change to their settings.
Result<ResolverPlan, std::string> plan_resolver_upgrade(const std::filesystem::path& root);

/// Removes the registration of any release, and keeps the changes made by others since.
Result<ResolverPlan, std::string> plan_resolver_removal(const std::filesystem::path& root);

}  // namespace muster::host
