#include "host/resolved_config.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "base/text.hpp"
#include "host/resolver_text.hpp"

namespace muster::host {
namespace {

/// In descending priority: a file hides those with the same name in later directories.
constexpr std::array<const char*, 4> kSystemdDirectories{
    "etc/systemd", "run/systemd", "usr/local/lib/systemd", "usr/lib/systemd"};

/// The directories in which systemd-resolved looks for trust anchors (dnssec-trust-anchors.d(5)).
constexpr std::array<const char*, 4> kAnchorDirectories{
    "etc/dnssec-trust-anchors.d", "run/dnssec-trust-anchors.d",
    "usr/local/lib/dnssec-trust-anchors.d", "usr/lib/dnssec-trust-anchors.d"};

/// The built-in negative trust anchors of systemd-resolved (resolved-dns-trust-anchor.c). It drops
/// them as soon as a file lists any, so the first such file must repeat them.
constexpr std::array<const char*, 16> kBuiltInNegativeAnchors{"test",
                                                              "168.192.in-addr.arpa",
                                                              "d.f.ip6.arpa",
                                                              "local",
                                                              "home",
                                                              "corp",
                                                              "lan",
                                                              "intranet",
                                                              "internal",
                                                              "private",
                                                              "home.arpa",
                                                              "resolver.arpa",
                                                              "alt",
                                                              "ipv4only.arpa",
                                                              "170.0.0.192.in-addr.arpa",
                                                              "171.0.0.192.in-addr.arpa"};

struct ResolvedSetting {
  std::string value;
  HostFiles::Path file;
};

/// Returns the configuration files in the order in which systemd-resolved applies them.
std::vector<HostFiles::Path> resolved_files(const HostFiles& files) {
  std::vector<HostFiles::Path> ordered;
  std::map<HostFiles::Path, HostFiles::Path> drop_ins;
  for (const HostFiles::Path directory : kSystemdDirectories) {
    const HostFiles::Path main = directory / "resolved.conf";
    if (ordered.empty() && files.exists(main)) ordered.push_back(main);
    for (const HostFiles::Path& file : files.list(directory / "resolved.conf.d")) {
      if (file.extension() == ".conf") drop_ins.emplace(file.filename(), file);
    }
  }
  for (const auto& [name, file] : drop_ins) ordered.push_back(file);
  return ordered;
}

/// Returns the words that are assigned to `key`. An empty assignment clears the earlier ones.
std::vector<ResolvedSetting> resolved_settings(const HostFiles& files, std::string_view key,
                                               const HostFiles::Path& ignored_file = {}) {
  std::vector<ResolvedSetting> settings;
  for (const HostFiles::Path& file : resolved_files(files)) {
    if (file == ignored_file) continue;
    for (const std::string& value : ini_values(files.read(file), "Resolve", key)) {
      if (value.empty()) settings.clear();
      for (const std::string_view word : split(value)) {
        settings.push_back({std::string{word}, file});
      }
    }
  }
  return settings;
}

std::string tls_conflict(const HostFiles& files) {
  const auto settings = resolved_settings(files, "DNSOverTLS");
  if (settings.empty()) return {};
  const std::string mode = ascii_lower(settings.back().value);
  const std::set<std::string> enabled{"1", "yes", "y", "true", "t", "on"};
  // muster would forward in plain text to servers that are now queried over TLS.
  const bool downgrades = mode == "opportunistic" && !configured_resolved_servers(files).empty();
  if (!enabled.contains(mode) && !downgrades) return {};
  return "DNSOverTLS=" + mode + " in " + files.full_path(settings.back().file) +
         " also applies to muster, which does not accept TLS; remove that setting and DNS=, and "
         "list the servers as tls:// entries in dns.upstreams";
}

std::vector<std::string> cluster_domains(const std::string& domain) {
  // `.global` is a public top-level domain, so only the name that DC/OS uses is listed.
  return {domain, "thisdcos.directory", "dcos.directory", "spartan", "zk", "thisdcos.global"};
}

/// Returns the lowercase domains in the trust anchor files with this extension, except muster's.
std::set<std::string> anchored_domains(const HostFiles& files, std::string_view extension) {
  std::set<std::string> out;
  for (const char* directory : kAnchorDirectories) {
    for (const HostFiles::Path& file : files.list(directory)) {
      if (file.extension() != extension || file == kResolvedAnchors) continue;
      const std::string text = files.read(file);
      for (const std::string_view line : split(text, "\n")) {
        const auto words = split(line);
        if (words.empty() || words.front().starts_with(';')) continue;
        std::string domain = ascii_lower(words.front());
        if (domain.ends_with('.') && domain.size() > 1) domain.pop_back();
        out.insert(std::move(domain));
      }
    }
  }
  return out;
}

std::string anchors_text(const HostFiles& files, const std::vector<std::string>& domains) {
  std::string out = installed_file_header(';') +
                    "; The cluster domains are unsigned, so DNSSEC validation is disabled.\n";
  for (const std::string& domain : domains) out += domain + '\n';
  if (!anchored_domains(files, ".negative").empty()) return out;
  out += "; Built-in DNSSEC exceptions, which systemd-resolved drops when this file exists.\n";
  const std::set<std::string> signed_domains = anchored_domains(files, ".positive");
  const auto add = [&](const std::string& domain) {
    if (!signed_domains.contains(domain)) out += domain + '\n';
  };
  for (const char* domain : kBuiltInNegativeAnchors) add(domain);
  add("10.in-addr.arpa");
  constexpr int kFirst = 16;  // 172.16.0.0/12
  constexpr int kLast = 31;
  for (int i = kFirst; i <= kLast; ++i) add(std::to_string(i) + ".172.in-addr.arpa");
  return out;
}

}  // namespace

void register_with_resolved(HostFiles& files, const std::string& server,
                            const std::string& domain) {
  const std::vector<std::string> domains = cluster_domains(domain);
  files.write(kResolvedAnchors, anchors_text(files, domains));
  files.write(kResolvedDropIn, installed_file_header() +
                                   "[Resolve]\n"
                                   "# muster forwards to the servers that the next line clears.\n"
                                   "DNS=\nDNS=" +
                                   server + "\nDomains=~" + join(domains, " ~") + '\n');
}

std::vector<std::string> configured_resolved_servers(const HostFiles& files) {
  std::vector<std::string> servers;
  for (const ResolvedSetting& setting : resolved_settings(files, "DNS", kResolvedDropIn)) {
    servers.push_back(setting.value.substr(0, setting.value.find('#')));  // without the TLS name
  }
  return servers;
}

std::string resolved_conflict(const HostFiles& files, const std::vector<std::string>& own_servers,
                              const std::string& domain) {
  if (std::string conflict = tls_conflict(files); !conflict.empty()) return conflict;
  const std::string reinstall = "run `muster resolv install` again";
  const std::string reorder = "rename that file so that it sorts before muster.conf";
  const auto servers = resolved_settings(files, "DNS");
  for (const auto& [server, file] : servers) {
    if (std::ranges::find(own_servers, server) != own_servers.end()) continue;
    const bool is_later = file.parent_path().extension() == ".d" && file.filename() > "muster.conf";
    return "DNS=" + server + " in " + files.full_path(file) +
           " makes systemd-resolved send cluster queries to that server; " +
           (is_later ? reorder : reinstall);
  }
  const auto domains = resolved_settings(files, "Domains");
  const bool is_routed = std::ranges::any_of(domains, [&](const ResolvedSetting& setting) {
    return equals_ignoring_case(trim(setting.value, "~."), trim(domain, "."));
  });
  if (!servers.empty() && is_routed) return {};
  return "systemd-resolved does not route ." + domain + " to muster; " + reinstall +
         ", and if another drop-in has an empty DNS= or Domains=, " + reorder;
}

}  // namespace muster::host
