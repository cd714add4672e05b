#include "host/system_resolver.hpp"

#include <algorithm>
#include <fnmatch.h>

#include "base/io/process.hpp"
#include "base/io/random.hpp"
#include "base/resolv_conf.hpp"
#include "base/text.hpp"
#include "dns/core/loop_probe.hpp"
#include "host/resolved_config.hpp"
#include "host/resolver_text.hpp"
#include "host/system_files.hpp"

namespace muster::host {
namespace {

bool has_word(const std::vector<std::string>& words, std::string_view word) {
  return std::ranges::find(words, word) != words.end();
}

/// Both implementations install a program named resolvconf, but their helpers differ.
bool has_resolvconf_helper(const HostFiles& files, const char* name) {
  const auto has_helper = [&](const HostFiles::Path& directory) {
    return files.exists(directory / "resolvconf" / name);
  };
  return has_helper("lib") || has_helper("usr/lib") || has_helper("usr/libexec");
}

bool network_manager_writes_resolv_conf(const HostFiles& files) {
  const auto settings = files.output_of({"usr/sbin/NetworkManager", "--print-config"}).value_or("");
  // The program reads the disk, where muster's own drop-in may set rc-manager.
  const bool is_registered = !read_or_empty(files.full_path(kNetworkManagerDropIn)).empty();
  return !has_word(values_of(settings, "dns="), "none") &&
         (is_registered || !has_word(values_of(settings, "rc-manager="), "unmanaged"));
}

bool uses_network_manager(const HostFiles& files) {
  // The signature also remains in a file that the operator has taken over.
  return files.read(kResolvConf).contains(kNetworkManagerSignature) &&
         files.exists(kNetworkManagerResolvConf) && network_manager_writes_resolv_conf(files);
}

bool uses_systemd_resolved(const HostFiles& files) {
  return files.follow_links(kResolvConf).string().contains("systemd/resolve") ||
         is_resolved_stub(first_name_server(files));
}

/// Runs a `getent` command with a new probe name in each zone. Returns nothing if it cannot run.
std::optional<bool> look_up_probes(std::vector<std::string> command,
                                   const std::vector<std::string>& zones) {
  constexpr Duration kTimeout{3'000};  // a working resolver needs milliseconds
  std::uint64_t nonce = 0;
  fill_random(&nonce, sizeof nonce);
  for (const std::string& zone : zones) {
    // The nonce defeats caches, and the trailing dot skips the search domains.
    command.push_back(std::string{dns::LoopProbe::kLookupPrefix} + std::to_string(++nonce) + '.' +
                      zone + '.');
  }
  const auto output = run_program(std::move(command), {.timeout = kTimeout});
  if (!output) return std::nullopt;
  return output->status == 0 && std::ranges::all_of(split(output->text, "\n"), [](auto line) {
           const auto address = IpAddress::parse(line.substr(0, line.find(' ')));
           return address == IpAddress{dns::LoopProbe::kLookupV4} ||
                  address == IpAddress{dns::LoopProbe::kLookupV6};
         });
}

}  // namespace

bool expects_network_manager(const HostFiles& files) {
  return !files.exists("run/systemd/system") &&
         files.exists("etc/systemd/system/multi-user.target.wants/NetworkManager.service") &&
         network_manager_writes_resolv_conf(files);
}

bool has_systemd_resolved(const HostFiles& files) {
  return files.exists(kResolvedServerList) ||
         files.exists("etc/systemd/system/dbus-org.freedesktop.resolve1.service");
}

std::vector<std::string> host_name_sources(const HostFiles& files) {
  std::vector<std::string> words = values_of(files.read("etc/nsswitch.conf"), "hosts:");
  const auto is_comment = [](const std::string& word) { return word.starts_with('#'); };
  words.erase(std::ranges::find_if(words, is_comment), words.end());
  return words;
}

std::string first_name_server(const HostFiles& files) {
  const auto servers = name_server_addresses(files.read(kResolvConf));
  return servers.empty() ? std::string{} : servers.front();
}

ResolverManager detect_resolver_manager(const HostFiles& files) {
  if (uses_systemd_resolved(files)) return ResolverManager::systemd_resolved;
  const bool links_to_resolvconf = files.follow_links(kResolvConf).string().contains("resolvconf/");
  if (links_to_resolvconf && has_resolvconf_helper(files, "list-records")) {
    return ResolverManager::resolvconf;
  }
  if (uses_network_manager(files)) return ResolverManager::network_manager;
  return has_resolvconf_helper(files, "libc") ? ResolverManager::openresolv : ResolverManager::file;
}

std::vector<HostFiles::Path> resolvconf_records(const HostFiles& files) {
  std::vector<HostFiles::Path> records = files.list("run/resolvconf/interface");
  if (records.empty()) return files.list("run/resolvconf/interfaces");  // openresolv
  const std::string order = files.read("etc/resolvconf/interface-order");
  auto unordered = records.begin();
  for (const std::string_view line : split(order, "\n")) {
    const auto words = split(line);
    if (words.empty()) continue;
    const std::string pattern{words.front()};
    unordered = std::stable_partition(unordered, records.end(), [&](const HostFiles::Path& record) {
      return ::fnmatch(pattern.c_str(), record.filename().c_str(), FNM_EXTMATCH) == 0;
    });
  }
  return records;
}

std::optional<IpAddress> resolver_address(const std::vector<Endpoint>& listen) {
  constexpr std::uint16_t kDnsPort = 53;
  const auto found = std::ranges::find_if(
      listen, [](const Endpoint& endpoint) { return endpoint.port.number() == kDnsPort; });
  if (found == listen.end()) return std::nullopt;
  if (!found->address.is_unspecified()) return found->address;
  return IpAddress::parse(found->address.is_v4() ? "127.0.0.1" : "::1");
}

bool is_resolver_installed(const HostFiles& files) {
  const auto is_marked = [&](const char* path) {
    return files.read(path).contains(kInstallMarker);
  };
  return files.exists(kResolvConfBackup) || is_marked(kResolvedDropIn) ||
         is_marked(kResolvconfHead) || is_marked(kOpenresolvHead);
}

std::string overwritten_stub_reason(const HostFiles& files) {
  const HostFiles::Path target = files.follow_links(kResolvConf);
  const std::string first = first_name_server(files);
  // Without its stub listener, systemd-resolved makes the stub file a link to its server list.
  if (target.filename() != "stub-resolv.conf" || first.empty() || is_resolved_stub(first)) {
    return {};
  }
  return files.full_path(target) + " lists " + first +
         " because another program, such as dhclient, overwrites this file of systemd-resolved; "
         "configure the interface with systemd-networkd or NetworkManager, or replace the link " +
         files.full_path(kResolvConf) + " with a regular file";
}

std::optional<bool> probe_system_resolver(const std::string& domain) {
  const HostFiles files{"/"};
  std::vector<std::string> zones = cluster_search_domains(files, domain);
  // Four lookups, because `options rotate` uses up to three servers in turn.
  const std::string own{trim(domain, ".")};
  zones.insert(zones.end(), {own, "thisdcos.directory", own, "thisdcos.directory"});
  const auto result = look_up_probes({"getent", "ahosts"}, zones);
  if (result != true || !has_word(host_name_sources(files), "resolve")) return result;
  // nss-resolve ignores resolv.conf, on which musl, Go and containers still depend.
  return look_up_probes({"getent", "-s", "hosts:dns", "ahosts"}, zones);
}

std::string probe_failure_cause(const HostFiles& files, const dns::ServerOptions& dns) {
  const auto sources = host_name_sources(files);
  if (!sources.empty() && !has_word(sources, "dns") && !has_word(sources, "resolve")) {
    return "the hosts line of /etc/nsswitch.conf does not use DNS; add `dns` to it";
  }
  if (!is_resolver_installed(files)) {
    return "the host's name server does not forward the cluster domains to muster; check that "
           "server, or run `muster resolv install`";
  }
  const auto own = resolver_address(dns.listen);
  if (!own) return "dns.listen has no address with port 53; add one, or run `muster resolv remove`";
  if (std::string reason = overwritten_stub_reason(files); !reason.empty()) return reason;
  const std::string first = first_name_server(files);
  if (first != own->to_string() && !uses_systemd_resolved(files)) {
    return "/etc/resolv.conf lists " + (first.empty() ? "no server" : first + " first") +
           ", but muster listens on " + own->to_string() +
           "; run `muster resolv install` again, and stop other programs from overwriting the file";
  }
  if (uses_systemd_resolved(files) ||
      (has_word(sources, "resolve") && has_systemd_resolved(files))) {
    return "systemd-resolved does not query muster at " + own->to_string() +
           "; run `muster resolv install` again, and check "
           "`resolvectl status` and `journalctl -u muster-resolved`";
  }
  if (has_resolver_option(files.read(kResolvConf), "rotate")) {
    return "/etc/resolv.conf has `options rotate`; remove it from the file or its manager";
  }
  return "muster's responses do not reach programs; check the firewall, /etc/nsswitch.conf, and "
         "whether another server uses " +
         first;
}

}  // namespace muster::host
