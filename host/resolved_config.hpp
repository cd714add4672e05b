#pragma once

#include <string>
#include <vector>

#include "host/host_files.hpp"

/// The configuration of systemd-resolved: resolved.conf(5) and dnssec-trust-anchors.d(5).
///
/// systemd-resolved treats its global servers as equivalent, and stays with any that responds.
/// muster's drop-in therefore replaces the global servers, and the daemon forwards to them. The
/// servers of the network links are not affected.
namespace muster::host {

inline constexpr const char* kResolvedDropIn = "etc/systemd/resolved.conf.d/muster.conf";
inline constexpr const char* kResolvedAnchors = "etc/dnssec-trust-anchors.d/muster.negative";
/// Lists the global servers and the servers of all links.
inline constexpr const char* kResolvedServerList = "run/systemd/resolve/resolv.conf";

/// Writes a drop-in that routes the cluster domains to `server`, and negative trust anchors that
/// exempt them from DNSSEC validation.
void register_with_resolved(HostFiles& files, const std::string& server, const std::string& domain);

/// Returns the global servers that the other files configure, as ADDRESS[:PORT][%INTERFACE].
std::vector<std::string> configured_resolved_servers(const HostFiles& files);

/// Returns the setting that keeps systemd-resolved from using muster, with a fix, or an empty
/// string. `own_servers` are muster's addresses.
std::string resolved_conflict(const HostFiles& files, const std::vector<std::string>& own_servers,
                              const std::string& domain);

}  // namespace muster::host
