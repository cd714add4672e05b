#include "cli/setup/resolv.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <iterator>
#include <optional>
#include <sstream>
#include <sys/stat.h>
#include <vector>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/setup/resolved.hpp"
#include "cli/setup/write_error.hpp"
#include "cli/trace/probe.hpp"
#include "host/system_files.hpp"
#include "host/system_resolver.hpp"

namespace muster::cli {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kMark = "# Written by `muster resolv install`";
constexpr const char* kLeaseHook = "etc/dhcp/dhclient-enter-hooks.d/muster";
constexpr std::size_t kMaxServers = 3;  // MAXNS of glibc
constexpr const char* kProbeName = "thisnode.thisdcos.directory";
constexpr const char* kNoName = "nobody-has-this-name.thisdcos.directory.";

std::string without(const std::string& resolv_conf, const std::string& server) {
  std::string out;
  std::istringstream lines{resolv_conf};
  for (std::string line; std::getline(lines, line);) {
    if (line != "nameserver " + server) out += line + '\n';
  }
  return out;
}

// For dhclient-script(8), which reads it before it writes a resolv.conf of what a lease says. No
// servers in a lease means that those of resolv.conf stay: then there is nothing to add to. It
// compares old with new for DHCPv6.
std::string lease_hook(const std::string& server) {
  std::string out = std::string{kMark} +
                    "; `muster resolv remove` removes it.\n"
                    "# Keeps muster first in resolv.conf after each DHCP lease.\n"
                    "muster_server=" +
                    server + "\nif [ -e /" + host::kResolvConfBackup + " ]; then\n";
  for (const std::string name :
       {"new_domain_name_servers", "new_dhcp6_name_servers", "old_dhcp6_name_servers"}) {
    out += "  " + name + "=${" + name + ":+$muster_server $" + name + "}\n";
  }
  return out + "fi\n";
}

// The server that the hook has dhclient write; empty: there is no hook of ours.
std::string hooked_server(const fs::path& root) {
  const std::string hook = host::read_or_empty(root / kLeaseHook);
  const auto servers = host::values_of(hook, "muster_server=");
  return hook.starts_with(kMark) && !servers.empty() ? servers.front() : "";
}

// Who else writes resolv.conf, and would undo it.
int keep_first(const fs::path& root, const std::string& server) {
  std::error_code ignored;
  const fs::path hook = root / kLeaseHook;
  if (fs::is_directory(hook.parent_path(), ignored) &&
      host::read_or_empty(hook) != lease_hook(server)) {
    if (const auto done = host::write_public_file(hook, lease_hook(server)); !done) {
      return report_write_error(hook, done.error());
    }
    print("wrote " + hook.string() +
          ": muster remains the first name server after DHCP renewals\n");
  }
  if (fs::exists(root / "run/NetworkManager", ignored)) {
    print(
        "warning: NetworkManager overwrites resolv.conf on every connection; to prevent that, add "
        "a file with the lines [main] and dns=none to /etc/NetworkManager/conf.d\n");
  }
  return kGood;
}

}  // namespace

std::string resolv_conf_with(const std::string& former, const IpAddress& server) {
  std::string out = std::string{kMark} +
                    "; `muster resolv remove` puts the former one back.\nnameserver " +
                    server.to_string() + '\n';
  std::string settings;
  std::string kept;
  std::size_t servers = 1;
  std::istringstream lines{former};
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words{line};
    std::string key;
    std::string word;
    words >> key;
    if (key == "nameserver") {
      words >> word;
      if (word == server.to_string() || servers >= kMaxServers) continue;
      ++servers;
      out += "nameserver " + word + '\n';
    } else if (key == "search" || key == "domain" || key == "sortlist") {
      settings += line + '\n';
    } else if (key == "options") {
      while (words >> word) {
        const bool ours =
            word.starts_with("timeout:") || word.starts_with("attempts:") || word == "rotate";
        if (!ours) kept += ' ' + word;
      }
    }
  }
  return out + settings + "options timeout:1 attempts:3" + kept + '\n';
}

int resolv_install(const ResolvOptions& options) {
  const auto address = host::resolver_address(options.listen);
  if (!address) {
    return complain(options.listen.empty() ? "cannot configure the resolver: dns.enabled is false"
                                           : "cannot configure the resolver: it can only use port "
                                             "53; add an address with port 53 to dns.listen",
                    kUsage);
  }
  const std::string server = address->to_string();
  if (host::uses_systemd_resolved(options.root)) return install_in_resolved(options, server);
  const fs::path path = options.root / host::kResolvConf;
  const fs::path backup = options.root / host::kResolvConfBackup;
  const std::string hooked = hooked_server(options.root);
  std::string former = host::read_or_empty(path);
  const bool installed = former.starts_with(kMark) || !hooked.empty();
  if (installed && host::lists_name_server(former, server)) {
    print(path.string() + " already uses muster\n");
    return keep_first(options.root, server);
  }
  std::error_code error;
  if (former.starts_with(kMark)) {  // muster listened elsewhere
    former = host::read_or_empty(backup);
  } else {
    if (!hooked.empty()) former = without(former, hooked);
    std::error_code ignored;  // there may be neither
    fs::remove(backup, ignored);
    if (fs::is_symlink(fs::symlink_status(path, ignored))) {
      fs::copy_symlink(path, backup, error);
    } else if (const auto done = host::write_public_file(backup, former); !done) {
      return report_write_error(backup, done.error());
    }
    if (error) return complain("cannot write " + backup.string() + ": " + error.message());
  }
  if (const auto done = host::write_public_file(path, resolv_conf_with(former, *address)); !done) {
    return report_write_error(path, done.error());
  }
  print("wrote " + path.string() + ": muster (" + server +
        ") is now the first name server; the previous file is saved as " + backup.string() + '\n');
  return keep_first(options.root, server);
}

int resolv_remove(const ResolvOptions& options) {
  bool found = false;
  std::error_code error;
  const std::string hooked = hooked_server(options.root);
  if (const int done = remove_from_resolved(options.root, found); done != kGood) return done;
  const fs::path hook = options.root / kLeaseHook;
  if (host::read_or_empty(hook).starts_with(kMark)) {
    found = true;
    if (!fs::remove(hook, error)) {
      return complain("cannot remove " + hook.string() + ": " + error.message());
    }
    print("removed " + hook.string() + '\n');
  }
  const fs::path path = options.root / host::kResolvConf;
  const fs::path backup = options.root / host::kResolvConfBackup;
  if (!fs::exists(fs::symlink_status(backup, error))) {
    if (!found) print("nothing to remove\n");
    return kGood;
  }
  const std::string text = host::read_or_empty(path);
  if (text.starts_with(kMark)) {
    fs::rename(backup, path, error);
    if (error) return complain("cannot restore " + path.string() + ": " + error.message());
    print("restored the previous " + path.string() + '\n');
    return kGood;
  }
  if (!hooked.empty() &&
      host::lists_name_server(text, hooked)) {  // of a lease since, which is newer than the former
    if (const auto done = host::write_public_file(path, without(text, hooked)); !done) {
      return report_write_error(path, done.error());
    }
    print("removed muster from " + path.string() + '\n');
  } else {
    print(path.string() + " was modified after `muster resolv install`; leaving it unchanged\n");
  }
  fs::remove(backup, error);
  return kGood;
}

int resolv_check(const ResolvOptions& options) {
  const auto text = host::read_or_empty(options.root / host::kResolvConf);
  const bool resolved = host::uses_systemd_resolved(options.root);
  const std::string servers = join(host::values_of(text, "nameserver "));
  print("name servers in resolv.conf: " + (servers.empty() ? "none" : servers) +
        (resolved ? " (systemd-resolved)" : "") + '\n');
  const std::string probe = kProbeName;
  const auto resolve = options.resolve ? options.resolve : system_resolve;
  // With a dot at the end no search domain helps, where a wildcard may answer for every name; and
  // a server that finds what nobody has is not muster.
  const auto found = resolve(probe + '.');
  if (!found.empty() && resolve(kNoName).empty()) {
    const auto plain = resolve(probe);
    if (std::ranges::find_first_of(found, plain) != found.end()) {
      print(probe + " resolves: this host uses muster for DNS\n");
      return kGood;
    }
    print(probe +
          " resolves correctly only with a trailing dot, because the search domains are tried "
          "first; set `options ndots:1` in resolv.conf\n");
    return kTrouble;
  }
  const auto address = host::resolver_address(options.listen);
  const std::string server = address ? address->to_string() : "";
  const auto told = host::drop_in_servers(options.root);
  if (!address) {
    print(probe + " does not resolve: muster does not listen on port 53; check dns.listen\n");
  } else if (resolved && !told.empty() && !is_resolved_up_to_date(options, server)) {
    print(probe +
          " does not resolve: the systemd-resolved settings are outdated; run `muster resolv "
          "install` again\n");
  } else if (resolved ? std::ranges::find(told, server) != told.end()
                      : host::lists_name_server(text, server)) {
    print(probe + " does not resolve, although the resolver uses muster (" + server +
          "); check `muster status`\n");
  } else {
    print(probe + " does not resolve: the resolver does not use muster (" + server +
          "); run `muster resolv install`\n");
  }
  return kTrouble;
}

}  // namespace muster::cli
