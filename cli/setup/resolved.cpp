#include "cli/setup/resolved.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <set>
#include <sstream>
#include <vector>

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

/// Where systemd-resolved looks for trust anchors (dnssec-trust-anchors.d(5)).
constexpr std::array<const char*, 4> kAnchorFolders{
    "etc/dnssec-trust-anchors.d", "run/dnssec-trust-anchors.d",
    "usr/local/lib/dnssec-trust-anchors.d", "usr/lib/dnssec-trust-anchors.d"};

/// Domains that systemd-resolved takes for unsigned by itself, as long as no file names any
/// (resolved-dns-trust-anchor.c): the first file has to name these too, or they are lost.
constexpr std::array<const char*, 16> kBuiltIn{"test",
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

std::vector<std::string> clusters_domains(const ResolvOptions& options) {
  // `.global` is a public top-level domain, of which one name is DC/OS's.
  return {options.domain, "thisdcos.directory", "dcos.directory", "spartan",
          "zk",           "thisdcos.global"};
}

/// The domains that others' files with this ending name, in lower case.
std::set<std::string> anchored(const fs::path& root, std::string_view ending) {
  std::set<std::string> out;
  for (const char* folder : kAnchorFolders) {
    std::error_code error;
    for (fs::directory_iterator file{root / folder, error}, end; !error && file != end;
         file.increment(error)) {
      if (file->path().extension() != ending || file->path() == root / kAnchors) continue;
      std::istringstream lines{host::read_text_file(file->path()).value_or("")};
      for (std::string line; std::getline(lines, line);) {
        std::istringstream words{line};
        std::string domain;
        if (!(words >> domain) || domain.starts_with(';')) continue;
        if (domain.ends_with('.') && domain.size() > 1) domain.pop_back();
        std::ranges::transform(domain, domain.begin(), [](char c) {
          return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
        });
        out.insert(domain);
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

std::string anchors_for(const ResolvOptions& options) {
  std::string out = ';' + std::string{host::kInstallMarker} +
                    "; `muster resolv remove` removes it.\n"
                    "; The cluster domains are unsigned, so DNSSEC validation is disabled.\n";
  for (const std::string& domain : clusters_domains(options)) out += domain + '\n';
  if (!anchored(options.root, ".negative").empty()) return out;
  out += "; Built-in DNSSEC exceptions, which systemd-resolved drops when this file exists.\n";
  const std::set<std::string> is_signed = anchored(options.root, ".positive");
  const auto add = [&](const std::string& domain) {
    if (!is_signed.contains(domain)) out += domain + '\n';
  };
  for (const char* domain : kBuiltIn) add(domain);
  add("10.in-addr.arpa");
  constexpr int kFirst = 16;  // 172.16.0.0/12
  constexpr int kLast = 31;
  for (int i = kFirst; i <= kLast; ++i) add(std::to_string(i) + ".172.in-addr.arpa");
  return out;
}

std::string drop_in_for(const ResolvOptions& options, const std::string& server) {
  std::string out = '#' + std::string{host::kInstallMarker} +
                    "; `muster resolv remove` removes it.\n[Resolve]\nDNS=" + server + "\nDomains=";
  for (const std::string& domain : clusters_domains(options)) {
    out += (out.ends_with('=') ? "~" : " ~") + domain;
  }
  return out + '\n';
}

void reload_resolved(const fs::path& root) {
  if (root != "/") return;
  if (std::system("systemctl try-reload-or-restart systemd-resolved >/dev/null 2>&1") != 0) {
    print("cannot reload systemd-resolved; run `systemctl restart systemd-resolved`\n");
  }
}

/// Servers of the administrator's, which systemd-resolved has in one list with muster, before it.
void name_others(const fs::path& root) {
  const fs::path path = root / kResolvedConf;
  const auto others = host::values_of(host::read_text_file(path).value_or(""), "DNS=");
  if (others.empty()) return;
  print("warning: DNS= in " + path.string() + " (" + host::joined(others) +
        ") takes precedence over muster, even for cluster names; move these servers to "
        "dns.upstreams in muster.toml\n");
}

}  // namespace

bool is_in_resolved(const ResolvOptions& options, const std::string& server) {
  return host::read_text_file(options.root / host::kResolvedDropIn) ==
             drop_in_for(options, server) &&
         without_anchor_comments(host::read_text_file(options.root / kAnchors).value_or("")) ==
             without_anchor_comments(anchors_for(options));
}

int install_in_resolved(const ResolvOptions& options, const std::string& server) {
  const fs::path drop_in = options.root / host::kResolvedDropIn;
  const fs::path anchors = options.root / kAnchors;
  if (is_in_resolved(options, server)) {
    print(drop_in.string() + " is already up to date\n");
  } else {
    if (!host::place_text_file(anchors, anchors_for(options))) return report_write_error(anchors);
    if (!host::place_text_file(drop_in, drop_in_for(options, server)))
      return report_write_error(drop_in);
    print("wrote " + drop_in.string() + ": muster (" + server +
          ") now resolves the cluster domains\nwrote " + anchors.string() +
          ": DNSSEC validation is disabled for the cluster domains\n");
    reload_resolved(options.root);
  }
  name_others(options.root);
  return kGood;
}

int remove_from_resolved(const fs::path& root, bool& found) {
  bool removed = false;
  for (const char* file : {host::kResolvedDropIn, kAnchors}) {
    const fs::path path = root / file;
    const std::string text = host::read_text_file(path).value_or("");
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
