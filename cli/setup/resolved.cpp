#include "cli/setup/resolved.hpp"

#include <array>
#include <set>
#include <sstream>
#include <vector>

#include "base/io/process.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/setup/write_error.hpp"
#include "host/system_files.hpp"
#include "host/system_resolver.hpp"

namespace muster::cli {
namespace {

namespace fs = std::filesystem;

constexpr const char* kAnchors = "etc/dnssec-trust-anchors.d/muster.negative";
constexpr const char* kResolvedConf = "etc/systemd/resolved.conf";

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

std::vector<std::string> cluster_domains(const ResolvOptions& options) {
  // `.global` is a public top-level domain, so only the name that DC/OS uses is listed.
  return {options.domain, "thisdcos.directory", "dcos.directory", "spartan",
          "zk",           "thisdcos.global"};
}

/// Returns the lowercase domains in the trust anchor files with this extension, except muster's.
std::set<std::string> anchored_domains(const fs::path& root, std::string_view extension) {
  std::set<std::string> out;
  for (const char* directory : kAnchorDirectories) {
    std::error_code error;
    for (fs::directory_iterator file{root / directory, error}, end; !error && file != end;
         file.increment(error)) {
      if (file->path().extension() != extension || file->path() == root / kAnchors) continue;
      std::istringstream lines{host::read_or_empty(file->path())};
      for (std::string line; std::getline(lines, line);) {
        std::istringstream words{line};
        std::string domain;
        if (!(words >> domain) || domain.starts_with(';')) continue;
        if (domain.ends_with('.') && domain.size() > 1) domain.pop_back();
        out.insert(ascii_lower(domain));
      }
    }
  }
  return out;
}

/// Returns a trust anchor file without its comment lines, which differ between releases.
std::string without_anchor_comments(const std::string& contents) {
  std::string entries;
  std::istringstream lines{contents};
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with(';')) entries += line + '\n';
  }
  return entries;
}

std::string anchors_text(const ResolvOptions& options) {
  std::string out = ';' + std::string{host::kInstallMarker} +
                    "; `muster resolv remove` removes it.\n"
                    "; The cluster domains are unsigned, so DNSSEC validation is disabled.\n";
  for (const std::string& domain : cluster_domains(options)) out += domain + '\n';
  if (!anchored_domains(options.root, ".negative").empty()) return out;
  out += "; Built-in DNSSEC exceptions, which systemd-resolved drops when this file exists.\n";
  const std::set<std::string> signed_domains = anchored_domains(options.root, ".positive");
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

std::string drop_in_text(const ResolvOptions& options, const std::string& server) {
  std::string out = '#' + std::string{host::kInstallMarker} +
                    "; `muster resolv remove` removes it.\n[Resolve]\nDNS=" + server + "\nDomains=";
  for (const std::string& domain : cluster_domains(options)) {
    out += (out.ends_with('=') ? "~" : " ~") + domain;
  }
  return out + '\n';
}

void reload_resolved(const fs::path& root) {
  if (root != "/") return;
  constexpr std::chrono::minutes kTimeout{3};  // systemd allows 90 s each to stop and to start
  const auto reload = run_program({"systemctl", "try-reload-or-restart", "systemd-resolved"},
                                  {.timeout = kTimeout});
  if (!reload || reload->status != 0) {
    print("cannot reload systemd-resolved; run `systemctl restart systemd-resolved`\n");
  }
}

/// Warns about the servers in resolved.conf, which systemd-resolved lists before muster.
void warn_about_other_servers(const fs::path& root) {
  const fs::path path = root / kResolvedConf;
  const auto others = host::values_of(host::read_or_empty(path), "DNS=");
  if (others.empty()) return;
  print("warning: DNS= in " + path.string() + " (" + join(others) +
        ") takes precedence over muster, even for cluster names; move these servers to "
        "dns.upstreams in muster.toml\n");
}

}  // namespace

bool is_resolved_up_to_date(const ResolvOptions& options, const std::string& server) {
  return host::read_or_empty(options.root / host::kResolvedDropIn) ==
             drop_in_text(options, server) &&
         without_anchor_comments(host::read_or_empty(options.root / kAnchors)) ==
             without_anchor_comments(anchors_text(options));
}

int install_in_resolved(const ResolvOptions& options, const std::string& server) {
  const fs::path drop_in = options.root / host::kResolvedDropIn;
  const fs::path anchors = options.root / kAnchors;
  if (is_resolved_up_to_date(options, server)) {
    print(drop_in.string() + " is already up to date\n");
  } else {
    if (const auto done = host::install_public_file(anchors, anchors_text(options)); !done) {
      return report_write_error(anchors, done.error());
    }
    if (const auto done = host::install_public_file(drop_in, drop_in_text(options, server));
        !done) {
      return report_write_error(drop_in, done.error());
    }
    print("wrote " + drop_in.string() + ": muster (" + server +
          ") now resolves the cluster domains\nwrote " + anchors.string() +
          ": DNSSEC validation is disabled for the cluster domains\n");
    reload_resolved(options.root);
  }
  warn_about_other_servers(options.root);
  return kGood;
}

int remove_from_resolved(const fs::path& root, bool& found) {
  bool removed = false;
  for (const char* file : {host::kResolvedDropIn, kAnchors}) {
    const fs::path path = root / file;
    const std::string text = host::read_or_empty(path);
    if (text.find(host::kInstallMarker) != 1) continue;
    std::error_code error;
    if (!fs::remove(path, error)) {
      return complain("cannot remove " + path.string() + ": " + error.message());
    }
    print("removed " + path.string() + '\n');
    removed = true;
  }
  if (removed) reload_resolved(root);
  found = found || removed;
  return kGood;
}

}  // namespace muster::cli
