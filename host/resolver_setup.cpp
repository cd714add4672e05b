#include "host/resolver_setup.hpp"

#include <algorithm>
#include <utility>

#include "host/resolved_config.hpp"
#include "host/resolver_text.hpp"
#include "host/system_files.hpp"
#include "host/system_resolver.hpp"

namespace muster::host {
namespace {

constexpr const char* kEnterHook = "etc/dhcp/dhclient-enter-hooks.d/muster";
constexpr const char* kExitHook = "etc/dhcp/dhclient-exit-hooks.d/muster";
constexpr const char* kDispatcherScript = "etc/NetworkManager/dispatcher.d/50-muster";
constexpr const char* kReloadDropIn = "etc/systemd/system/NetworkManager.service.d/muster.conf";
constexpr const char* kResolvedAnchors =
    "etc/dnssec-trust-anchors.d/muster.negative";  // up to 0.4.0

// ---- Scripts ----

/// resolvconf drops the servers after a loopback address, so the hooks must do nothing once it is
/// installed.
constexpr std::string_view kHookCondition = R"(if [ -e /etc/resolv.conf.before-muster ] &&
  ! { [ -x /sbin/resolvconf ] && [ -e /etc/dhcp/dhclient-enter-hooks.d/resolvconf ]; }; then
)";

/// dhclient-script(8) sources this hook before it rewrites resolv.conf. It keeps the existing
/// servers if a lease has none, and compares the old and new servers of DHCPv6.
std::string enter_hook(const std::string& server) {
  return installed_file_header() +
         "# Keeps muster first in resolv.conf during each DHCP lease.\nmuster_server=" + server +
         '\n' + std::string{kHookCondition} +
         R"(  new_domain_name_servers=${new_domain_name_servers:+$muster_server $new_domain_name_servers}
  new_dhcp6_name_servers=${new_dhcp6_name_servers:+$muster_server $new_dhcp6_name_servers}
  old_dhcp6_name_servers=${old_dhcp6_name_servers:+$muster_server $old_dhcp6_name_servers}
fi
)";
}

std::string exit_hook(const std::string& server) {
  return installed_file_header() +
         "# Restores muster's lines in resolv.conf after each DHCP lease.\nmuster_server=" +
         server + "\nmuster_block='" + resolver_block(server) + "'\n" +
         std::string{kHookCondition} +
         R"(  if [ -f /etc/resolv.conf ] && ! grep -q 'muster resolv install' /etc/resolv.conf; then
    muster_rest=$(grep -vxF "nameserver $muster_server" /etc/resolv.conf)
    printf '%s%s\n' "$muster_block" "$muster_rest" >/etc/resolv.conf
  fi
fi
)";
}

std::string dispatcher_script(const std::string& server) {
  return "#!/bin/sh\n" + installed_file_header() +
         "# Writes resolv.conf: muster first, then NetworkManager's settings.\nblock='" +
         resolver_block(server) + R"sh('
[ ! -L /etc/resolv.conf ] || exit 0
# NetworkManager can report a lease before it has applied the lease's DNS settings.
case $2 in dhcp?-change) sleep 1 ;; esac
grep -qs '^nameserver' /run/NetworkManager/resolv.conf || exit 0
text=$block$(cat /run/NetworkManager/resolv.conf)
# `muster resolv remove` may have run since this script started.
[ -e /etc/NetworkManager/conf.d/zz-muster.conf ] || exit 0
[ "$text" = "$(cat /etc/resolv.conf)" ] || printf '%s\n' "$text" >/etc/resolv.conf
)sh";
}

// ---- Removal ----

/// Rewrites the file that `path` refers to, and does not touch a file that stays the same.
void update_file(HostFiles& files, const HostFiles::Path& path, std::string text) {
  if (text != files.read(path)) files.write(files.follow_links(path), std::move(text));
}

/// Releases up to 0.3.0 replaced the whole file.
bool is_replaced_file(std::string_view text) {
  return text.find(kInstallMarker) == 1 && block_server(text).empty();
}

/// Releases up to 0.3.0 put their own timeout before the host's options.
std::string without_old_timeout(std::string text) {
  constexpr std::string_view kOptions = "\noptions timeout:1 attempts:3";
  const std::size_t start = text.find(kOptions);
  if (start == std::string::npos) return text;
  const bool has_more_options = text[start + kOptions.size()] == ' ';
  return text.replace(start, kOptions.size(), has_more_options ? "\noptions" : "");
}

/// Returns the text to restore for a file that an earlier release replaced. That is the backup,
/// unless the operator has since changed the servers.
std::string undo_replacement(const std::string& text, const std::string& backup) {
  const auto servers = name_server_addresses(text);
  if (servers.empty()) return backup;
  const auto previous = name_server_addresses(backup);
  const bool is_edited = std::any_of(servers.begin() + 1, servers.end(), [&](const auto& server) {
    return std::ranges::find(previous, server) == previous.end();
  });
  if (!is_edited) return backup;
  const std::string settings = without_old_timeout(text);
  return without_name_server(settings.substr(settings.find('\n') + 1), servers.front());
}

void restore_resolv_conf(HostFiles& files, const std::string& hooked_server) {
  const FileState backup = files.state(kResolvConfBackup);
  const bool has_backup = backup.kind != FileState::Kind::missing;
  for (const char* path : {kOpenresolvBackup, kResolvConf}) {
    const std::string text = files.read(path);
    if (!block_server(text).empty()) {
      update_file(files, path, without_block(text));
    } else if (is_replaced_file(text) && has_backup) {
      update_file(files, path, undo_replacement(text, files.read(kResolvConfBackup)));
    } else if (!hooked_server.empty()) {  // a lease has rewritten the file
      update_file(files, path, without_name_server(text, hooked_server));
    }
    const bool replaced_link = path == std::string_view{kResolvConf} && !files.is_link(path) &&
                               backup.kind == FileState::Kind::link &&
                               text.contains(kInstallMarker);
    // If the link's target has disappeared, the file has the only remaining servers.
    const bool is_link_usable = files.exists(files.follow_links(kResolvConfBackup)) ||
                                name_server_addresses(files.read(path)).empty();
    if (replaced_link && is_link_usable) files.set(path, backup);
  }
  if (has_backup) files.remove(kResolvConfBackup);
}

/// The dhclient hook of releases up to 0.3.0 also added muster to the records of resolvconf.
void clean_resolvconf_records(HostFiles& files, const std::string& hooked_server) {
  for (const HostFiles::Path& record : resolvconf_records(files)) {
    if (record.stem() == "lo") continue;  // another local server's own registration
    update_file(files, record, without_name_server(files.read(record), hooked_server));
  }
}

void unregister(HostFiles& files) {
  const auto hooked = values_of(files.read(kEnterHook), "muster_server=");
  const std::string hooked_server = hooked.empty() ? "" : hooked.front();
  restore_resolv_conf(files, hooked_server);
  if (!hooked_server.empty()) clean_resolvconf_records(files, hooked_server);
  for (const char* head : {kResolvconfHead, kOpenresolvHead}) {
    const std::string text = files.read(head);
    if (block_server(text).empty()) continue;
    update_file(files, head, without_block(text));
    if (files.read(head).empty() && !files.is_link(head)) files.remove(head);
  }
  for (const char* path :
       {kEnterHook, kExitHook, kDispatcherScript, kNetworkManagerDropIn, kReloadDropIn,
        kResolvedDropIn, kResolvedAnchors, kResolvedUnitLink, kResolvedUnit, kDaemonDropIn}) {
    if (files.read(path).contains(kInstallMarker)) files.remove(path);
  }
}

// ---- Registration ----

void add_block(HostFiles& files, const char* path, const std::string& server) {
  update_file(files, path, with_block(files.read(path), server));
}

/// Returns false if openresolv is installed but has not yet taken over the file. Its update would
/// then drop the file's servers.
bool is_generated_by_resolvconf(const HostFiles& files) {
  const ResolverManager manager = detect_resolver_manager(files);
  return manager == ResolverManager::resolvconf ||
         (manager == ResolverManager::openresolv &&
          files.read(kResolvConf).starts_with("# Generated by resolvconf"));
}

void register_in_file(HostFiles& files, const std::string& server) {
  const std::string text = files.read(kResolvConf);
  const std::string edited = with_block(without_rotation(text), server);
  const std::string target = files.follow_links(kResolvConf).string();
  if (target.starts_with("run/") || target.starts_with("var/run/")) {
    // An unknown program regenerates the target. The daemon follows it through the saved link.
    files.set(kResolvConfBackup, files.state(kResolvConf));
    files.write(kResolvConf, edited);
    return;
  }
  files.write(kResolvConfBackup, text);
  update_file(files, kResolvConf, edited);
  if (files.exists(HostFiles::Path{kEnterHook}.parent_path())) {
    files.write(kEnterHook, enter_hook(server));
    files.write(kExitHook, exit_hook(server));
  }
  if (files.exists("etc/dhcpcd.conf")) add_block(files, kOpenresolvHead, server);
}

void add_network_manager_hooks(HostFiles& files, const std::string& server) {
  files.write(kDispatcherScript, dispatcher_script(server), 0755);
  files.write(kNetworkManagerDropIn, installed_file_header() + "# /" + kDispatcherScript +
                                         " writes resolv.conf.\n[main]\nrc-manager=unmanaged\n");
  // NetworkManager 1.42 runs no dispatcher script after a reload of its global DNS settings.
  files.write(kReloadDropIn, installed_file_header() + "[Service]\nExecReload=-/" +
                                 kDispatcherScript + " none dhcp4-change\n");
}

/// A running systemd-networkd has not read the package's .network file yet. It is reloaded only if
/// it has taken muster's interface, because a reload also applies other changed files.
constexpr const char* kRestartResolvedUnit =
    "systemctl restart muster-resolved || exit; "
    "if systemctl is-active --quiet systemd-networkd && "
    "networkctl list --no-legend muster-dns | grep -qE 'configur|failed'; "
    "then networkctl reload; systemctl restart muster-resolved; fi";

Result<ResolverPlan, std::string> make_plan(const HostFiles& files) {
  auto changes = files.changes();
  if (!changes) return changes.error();
  ResolverPlan plan{*std::move(changes), {}};
  const auto is_changed = [&](const char* path) {
    const std::filesystem::path full = files.full_path(path);
    return std::ranges::find(plan.changes, full, &FileChange::path) != plan.changes.end();
  };
  if (is_changed(kResolvConf) && files.exists("sys/fs/selinux/enforce")) {
    // A replaced file has the label of /etc, which confined DHCP clients may not write.
    plan.reloads.push_back({"restorecon", files.full_path(kResolvConf)});
  }
  if (is_changed(kResolvedUnit) || is_changed(kDaemonDropIn) || is_changed(kReloadDropIn)) {
    plan.reloads.push_back({"systemctl", "daemon-reload"});
  }
  if (is_changed(kResolvedDropIn)) {
    // Without the reset, repeated commands reach the unit's start limit, and it stays stopped.
    plan.reloads.push_back({"systemctl", "reset-failed", "systemd-resolved"});
    plan.reloads.push_back({"systemctl", "try-reload-or-restart", "systemd-resolved"});
  }
  if (is_changed(kResolvedUnit) || files.exists(kResolvedUnit)) {
    // This also repairs the interface. The file decides, because the changes may be undone.
    plan.reloads.push_back({"sh", "-c",
                            "if test -e /" + std::string{kResolvedUnit} + "; then " +
                                kRestartResolvedUnit +
                                "; else ip link delete muster-dns; ip route delete unreachable "
                                "169.254.61.42 table local 2>/dev/null || true; fi"});
  }
  if (is_changed(kNetworkManagerDropIn)) {
    plan.reloads.push_back({"systemctl", "try-reload-or-restart", "NetworkManager"});
  }
  if (!plan.changes.empty() && is_generated_by_resolvconf(files)) {
    plan.reloads.push_back({"/sbin/resolvconf", "-u"});
  }
  return plan;
}

}  // namespace

Result<ResolverPlan, std::string> plan_resolver_install(const std::filesystem::path& root,
                                                        const std::string& server,
                                                        const dns::ServerOptions& dns) {
  HostFiles files{root};
  unregister(files);
  const ResolverManager manager = detect_resolver_manager(files);
  switch (manager) {
    case ResolverManager::file:
      register_in_file(files, server);
      if (expects_network_manager(files)) add_network_manager_hooks(files, server);
      break;
    case ResolverManager::resolvconf:
      add_block(files, kResolvconfHead, server);
      add_block(files, kResolvConf, server);
      break;
    case ResolverManager::openresolv:
      if (!is_generated_by_resolvconf(files)) {
        update_file(files, kResolvConf, without_rotation(files.read(kResolvConf)));
      }
      add_block(files, kOpenresolvHead, server);
      add_block(files, kResolvConf, server);
      break;
    case ResolverManager::systemd_resolved:
      // Restarting systemd-resolved would discard the servers in that file.
      if (std::string reason = overwritten_stub_reason(files); !reason.empty()) return reason;
      if (has_systemd_resolved(files)) break;
      return files.full_path(kResolvConf) +
             " refers to systemd-resolved, which is disabled; enable it, or replace that file";
    case ResolverManager::network_manager:
      files.set(kResolvConfBackup, files.state(kResolvConf));
      files.write(kResolvConf, with_block(files.read(kNetworkManagerResolvConf), server));
      add_network_manager_hooks(files, server);
      break;
  }
  // With nss-resolve, most programs query systemd-resolved regardless of resolv.conf.
  const bool has_nss_resolve = std::ranges::count(host_name_sources(files), "resolve") > 0;
  if (manager == ResolverManager::systemd_resolved ||
      (has_nss_resolve && has_systemd_resolved(files))) {
    register_with_resolved(files, server, dns);
    if (std::string conflict = resolved_conflict(files, dns); !conflict.empty()) return conflict;
  }
  auto plan = make_plan(files);
  if (plan) plan->warning = competing_resolved_domain(files, dns);
  return plan;
}

Result<ResolverPlan, std::string> plan_resolver_upgrade(const std::filesystem::path& root) {
  HostFiles files{root};
  upgrade_resolved_unit(files);
  auto changes = files.changes();
  if (!changes) return changes.error();
  if (changes->empty() || !files.exists("run/systemd/system")) {
    return ResolverPlan{*std::move(changes), {}};
  }
  // Without the interface, the unit has not run, and systemd-resolved may be stopped.
  const std::string restart =
      "if test -e /sys/class/net/muster-dns; then " + std::string{kRestartResolvedUnit} + "; fi";
  return ResolverPlan{*std::move(changes), {{"systemctl", "daemon-reload"}, {"sh", "-c", restart}}};
}

Result<ResolverPlan, std::string> plan_resolver_removal(const std::filesystem::path& root) {
  HostFiles files{root};
  unregister(files);
  return make_plan(files);
}

}  // namespace muster::host
