#pragma once

#include <string>
#include <vector>

#include "dns/io/server.hpp"
#include "host/host_files.hpp"

/// The registration with systemd-resolved.
///
/// systemd-resolved keeps servers, domains and TLS settings per network interface. muster therefore
/// gets a dedicated interface, and all other names keep their servers and their encryption.
namespace muster::host {

/// Enables the unit. Without this file, the registration has no effect.
inline constexpr const char* kResolvedDropIn = "etc/systemd/resolved.conf.d/muster.conf";
inline constexpr const char* kResolvedUnit = "etc/systemd/system/muster-resolved.service";
inline constexpr const char* kResolvedUnitLink =
    "etc/systemd/system/systemd-resolved.service.wants/muster-resolved.service";
inline constexpr const char* kDaemonDropIn = "etc/systemd/system/muster.service.d/resolved.conf";
/// Lists the servers that receive the names outside all routing domains.
inline constexpr const char* kResolvedServerList = "run/systemd/resolve/resolv.conf";
inline constexpr const char* kResolvedInterface = "muster-dns";

/// Returns true for the addresses on which systemd-resolved serves the host's programs.
bool is_resolved_stub(std::string_view address);

/// Returns the search domains of systemd-resolved that lie inside the cluster domains, such as
/// `marathon.mesos`. The longest match wins, so muster's interface must list them as well.
std::vector<std::string> cluster_search_domains(const HostFiles& files, const std::string& domain);

/// Routes the cluster domains, `dns.zones` and, with `dns.upstreams`, all other names to `server`.
void register_with_resolved(HostFiles& files, const std::string& server,
                            const dns::ServerOptions& dns);

/// Rewrites the unit of release 0.5.0 or 0.6.0 with the same server and domains. With those units,
/// programs took the interface's address for the host's.
void upgrade_resolved_unit(HostFiles& files);

/// Returns the global servers that muster's drop-in replaces, as ADDRESS[:PORT][%INTERFACE].
std::vector<std::string> replaced_resolved_servers(const HostFiles& files);

/// Returns the reason and a fix if the registration cannot apply `dns`, or would send encrypted
/// queries in plaintext. Otherwise returns an empty string.
std::string resolved_conflict(const HostFiles& files, const dns::ServerOptions& dns);

/// Returns a warning if a search or routing domain sends names of `dns.zones` or `dns.upstreams` to
/// other servers as well. Otherwise returns an empty string.
std::string competing_resolved_domain(const HostFiles& files, const dns::ServerOptions& dns);

/// Returns true if the daemon (`own`) must forward to systemd-resolved instead of to its servers,
/// because systemd-resolved uses TLS or routing domains, or resolvectl fails.
bool must_forward_to_resolved(const std::vector<Endpoint>& own,
                              const HostFiles& files = HostFiles{"/"});

}  // namespace muster::host
