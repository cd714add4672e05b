#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"

/// Inspects the resolver settings that `muster resolv install` writes. Paths are relative to
/// `root`, which is "/" except in tests.
namespace muster::host {

inline constexpr const char* kResolvConf = "etc/resolv.conf";
inline constexpr const char* kResolvConfBackup = "etc/resolv.conf.before-muster";
inline constexpr const char* kResolvedDropIn = "etc/systemd/resolved.conf.d/muster.conf";

/// The start of each installed file, after the comment character.
inline constexpr std::string_view kInstallMarker = " Written by `muster resolv install`";

/// Returns the first address in `listen` with port 53, the only port that resolv.conf supports. An
/// unspecified address becomes loopback.
std::optional<IpAddress> resolver_address(const std::vector<Endpoint>& listen);

/// Returns true if the text of a resolv.conf lists `server`.
bool lists_name_server(const std::string& resolv_conf, const std::string& server);

/// Returns true if resolv.conf points to systemd-resolved.
bool uses_systemd_resolved(const std::filesystem::path& root);

/// Returns the servers in muster's drop-in for systemd-resolved, or none without that file.
std::vector<std::string> drop_in_servers(const std::filesystem::path& root);

/// Returns a warning with its fix if another program has undone `muster resolv install`, and
/// otherwise an empty string. Reads a few small files.
std::string resolv_undone(const std::vector<Endpoint>& listen,
                          const std::filesystem::path& root = "/");

}  // namespace muster::host
