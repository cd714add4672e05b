#include "host/system_resolver.hpp"

#include <algorithm>

#include "host/system_files.hpp"

namespace muster::host {

std::optional<IpAddress> resolver_address(const std::vector<Endpoint>& listen) {
  constexpr std::uint16_t kDnsPort = 53;
  const auto found = std::ranges::find_if(
      listen, [](const Endpoint& endpoint) { return endpoint.port.number() == kDnsPort; });
  if (found == listen.end()) return std::nullopt;
  if (!found->address.is_unspecified()) return found->address;
  return IpAddress::parse(found->address.is_v4() ? "127.0.0.1" : "::1");
}

bool lists_name_server(const std::string& resolv_conf, const std::string& server) {
  const auto servers = values_of(resolv_conf, "nameserver ");
  return std::ranges::find(servers, server) != servers.end();
}

bool uses_systemd_resolved(const std::filesystem::path& root) {
  std::error_code error;
  const std::filesystem::path target = std::filesystem::read_symlink(root / kResolvConf, error);
  if (!error && target.string().find("systemd/resolve") != std::string::npos) return true;
  return read_or_empty(root / kResolvConf).find("nameserver 127.0.0.53") != std::string::npos;
}

std::vector<std::string> drop_in_servers(const std::filesystem::path& root) {
  const std::string text = read_or_empty(root / kResolvedDropIn);
  return text.find(kInstallMarker) == 1 ? values_of(text, "DNS=") : std::vector<std::string>{};
}

std::string resolv_undone(const std::vector<Endpoint>& listen, const std::filesystem::path& root) {
  std::error_code ignored;
  const bool has_backup =
      std::filesystem::exists(std::filesystem::symlink_status(root / kResolvConfBackup, ignored));
  const bool has_drop_in = !drop_in_servers(root).empty();
  const auto server = resolver_address(listen);
  if (!server || (!has_backup && !has_drop_in)) return {};
  if (has_drop_in && uses_systemd_resolved(root)) return {};
  const std::filesystem::path path = root / kResolvConf;
  if (lists_name_server(read_or_empty(path), server->to_string())) return {};
  return path.string() + " was overwritten and no longer lists muster (" + server->to_string() +
         "), so cluster names do not resolve on this host; run `muster resolv install` again";
}

}  // namespace muster::host
