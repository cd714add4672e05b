#include "host/resolved_config.hpp"

#include <algorithm>
#include <functional>
#include <optional>
#include <span>

#include "base/text.hpp"
#include "host/resolver_text.hpp"
#include "host/system_files.hpp"
#include "host/system_resolver.hpp"

namespace muster::host {
namespace {

constexpr std::string_view kUnitStart = R"([Unit]
Description=Route cluster names from systemd-resolved to muster
ConditionPathExists=/etc/systemd/resolved.conf.d/muster.conf
After=systemd-resolved.service
Before=muster.service nss-lookup.target
StartLimitIntervalSec=0

[Service]
Type=oneshot
Restart=on-failure
RestartSec=1s
# systemd-resolved ignores an interface without a carrier or an address.
ExecStart=sh -c 'test -e /sys/class/net/muster-dns || ip link add muster-dns type veth peer name musterpeer'
ExecStart=ip link set musterpeer up
ExecStart=ip link set muster-dns up
ExecStart=ip address replace 169.254.61.42/32 dev muster-dns scope site
ExecStart=resolvectl llmnr muster-dns no
ExecStart=resolvectl dnsovertls muster-dns no
)";

struct ResolvedValue {
  std::string scope;  // "Global", or the name of an interface
  std::string value;
};

/// Returns the words that `resolvectl SETTING` lists outside muster's interface, or nothing if the
/// command fails.
std::optional<std::vector<ResolvedValue>> resolved_values(const HostFiles& files,
                                                          const char* setting) {
  const auto output = files.output_of({"usr/bin/resolvectl", setting});
  if (!output) return std::nullopt;
  std::vector<ResolvedValue> values;
  std::string scope;
  for (const std::string_view word : split(*output)) {  // "Global: a b", "Link 2 (eth0): c"
    if (word.ends_with(':')) {
      scope = trim(word, "():");
    } else if (scope != kResolvedInterface) {
      values.push_back({scope, std::string{word}});
    }
  }
  return values;
}

bool enables_tls(const ResolvedValue& mode) {
  return mode.value == "yes" || mode.value == "opportunistic";
}

/// Returns true if `dns.upstreams` replaces the servers of systemd-resolved.
bool has_own_upstreams(const dns::ServerOptions& dns) {
  return !dns.upstreams.empty() && std::ranges::none_of(dns.upstreams, [](const dns::Upstream& at) {
    return is_resolved_stub(at.endpoint.address.to_string());
  });
}

bool has_tls_upstreams(const dns::ServerOptions& dns) {
  return !dns.upstreams.empty() && std::ranges::all_of(dns.upstreams, &dns::Upstream::tls);
}

std::vector<std::string> cluster_domains(const dns::ServerOptions& dns) {
  // `.global` is a public top-level domain, so only the name that DC/OS uses is listed.
  std::vector<std::string> domains{dns.domain, "thisdcos.directory", "thisdcos.global", "spartan",
                                   "zk"};
  if (!dns.cluster_key.empty()) domains.push_back(dns.cluster_key + ".dcos.directory");
  return domains;
}

/// Returns the routing domains of muster's interface. Plaintext upstreams apply only while the
/// daemon runs, so that the host's servers are the fallback. Encrypted ones must have no fallback.
std::string routing_domains(const dns::ServerOptions& dns, bool is_daemon_running) {
  std::string domains = " ~" + join(cluster_domains(dns), " ~");
  for (const auto& [zone, servers] : dns.zone_upstreams) domains += " ~" + zone;
  const bool routes_all = has_own_upstreams(dns) && (is_daemon_running || has_tls_upstreams(dns));
  return domains + (routes_all ? " ~." : "");
}

/// systemd-resolved queries all scopes with the longest matching domain, and takes any response.
std::string competing_domain(const HostFiles& files, const dns::ServerOptions& dns) {
  if (dns.zone_upstreams.empty() && !has_own_upstreams(dns)) return {};
  for (const auto& other :
       resolved_values(files, "domain").value_or(std::vector<ResolvedValue>{})) {
    const std::string domain = '.' + ascii_lower(trim(other.value, "~."));
    const bool is_in_zone = std::ranges::any_of(dns.zone_upstreams, [&](const auto& zone) {
      return domain.ends_with('.' + ascii_lower(trim(zone.first, ".")));
    });
    if (!is_in_zone && (domain != "." || !has_own_upstreams(dns))) continue;
    return "the domain " + other.value + " of systemd-resolved (" + other.scope +
           ") sends queries to other servers than " + (is_in_zone ? "dns.zones" : "dns.upstreams") +
           " does; remove one of the two settings";
  }
  return {};
}

std::string tls_conflict(const HostFiles& files, const dns::ServerOptions& dns) {
  const bool receives_external_names = has_own_upstreams(dns) ||
                                       !is_resolved_stub(first_name_server(files)) ||
                                       !values_of(files.read(kResolvedDropIn), "DNS=").empty();
  if (!receives_external_names || has_tls_upstreams(dns)) return {};
  const auto modes = resolved_values(files, "dnsovertls");
  if (!modes || std::ranges::none_of(*modes, enables_tls)) return {};
  return "systemd-resolved uses DNSOverTLS, but muster would forward its queries in plaintext; "
         "link /etc/resolv.conf to /run/systemd/resolve/stub-resolv.conf, list only tls:// "
         "servers in dns.upstreams or omit that key, and run `muster resolv install`";
}

}  // namespace

bool is_resolved_stub(std::string_view address) {
  return address == "127.0.0.53" || address == "127.0.0.54";  // systemd-resolved.service(8)
}

std::vector<std::string> cluster_search_domains(const HostFiles& files, const std::string& domain) {
  std::vector<std::string> found;
  for (const std::string& word : values_of(files.read(kResolvedServerList), "search")) {
    const std::string name = ascii_lower(word);
    // The name can come from DHCP, and becomes part of a shell command.
    const bool is_plain =
        name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") == std::string::npos;
    const bool is_in_cluster = name.ends_with('.' + ascii_lower(trim(domain, "."))) ||
                               name.ends_with(".thisdcos.directory");
    if (is_plain && is_in_cluster) found.push_back(name);
  }
  return found;
}

void register_with_resolved(HostFiles& files, const std::string& server,
                            const dns::ServerOptions& dns) {
  const std::string header = installed_file_header();
  std::string command = "resolvectl domain muster-dns";
  for (const std::string& name : cluster_search_domains(files, dns.domain)) command += " ~" + name;
  const std::string if_running = command + routing_domains(dns, true);
  const std::string if_stopped = command + routing_domains(dns, false);
  // Programs that read the server list bypass all routing, so muster must be first in that list.
  const bool reads_list = files.follow_links(kResolvConf).string().ends_with(kResolvedServerList);
  files.write(kResolvedDropIn, header + "# This file enables muster-resolved.service.\n" +
                                   (reads_list ? "[Resolve]\nDNS=\nDNS=" + server + '\n' : ""));
  files.write(kResolvedUnit,
              header + std::string{kUnitStart} + "ExecStart=resolvectl nta muster-dns " +
                  join(cluster_domains(dns), " ") +
                  "\nExecStart=sh -c 'if systemctl is-active --quiet muster; then " + if_running +
                  "; else " + if_stopped + "; fi'\nExecStart=resolvectl dns muster-dns " + server +
                  "\n# systemd-resolved binds its queries to the interface.\n"
                  "ExecStart=ip route replace local " +
                  server + " dev muster-dns src " + server + " metric 1000\n");
  files.set(kResolvedUnitLink, {FileState::Kind::link, "../muster-resolved.service"});
  if (if_running == if_stopped) return;
  files.write(kDaemonDropIn, header + "[Service]\nExecStartPost=-+" + if_running +
                                 "\nExecStopPost=-+" + if_stopped + '\n');
}

std::vector<std::string> replaced_resolved_servers(const HostFiles& files) {
  std::vector<std::string> servers;
  if (values_of(files.read(kResolvedDropIn), "DNS=").empty()) return servers;
  std::string text =
      files.output_of({"usr/bin/systemd-analyze", "cat-config", "systemd/resolved.conf"})
          .value_or("");
  text.resize(std::min(text.find(kInstallMarker), text.size()));
  for (const std::string_view line : split(text, "\n")) {
    const auto words = split(line, "= \t\r");
    if (words.empty() || words.front() != "DNS") continue;
    if (words.size() == 1) servers.clear();
    for (const std::string_view word : std::span{words}.subspan(1)) {
      servers.emplace_back(word.substr(0, word.find('#')));  // without the TLS name
    }
  }
  return servers;
}

std::string resolved_conflict(const HostFiles& files, const dns::ServerOptions& dns) {
  if (!files.exists(kResolvedDropIn)) return {};
  // Releases up to 0.4.0 wrote no unit, and routed only the cluster domains.
  const std::string unit = files.read(kResolvedUnit);
  const bool is_current =
      unit.empty() ? dns.zone_upstreams.empty() && !has_own_upstreams(dns)
                   : unit.find(routing_domains(dns, true) + "; else") != std::string::npos &&
                         unit.find(routing_domains(dns, false) + "; fi") != std::string::npos;
  if (!is_current) {
    return "the domains that systemd-resolved routes to muster do not match dns.domain, dns.zones "
           "and dns.upstreams; run `muster resolv install` again";
  }
  const std::string conflict = tls_conflict(files, dns);
  return conflict.empty() ? competing_domain(files, dns) : conflict;
}

bool must_forward_to_resolved(const std::vector<Endpoint>& own, const HostFiles& files) {
  const auto modes = resolved_values(files, "dnsovertls");
  const auto domains = modes ? resolved_values(files, "domain") : std::nullopt;
  const auto servers = domains ? resolved_values(files, "dns") : std::nullopt;
  if (!servers) return true;
  // An operator can have added muster with another port than 53, which the server list omits.
  const auto is_own = [&](const ResolvedValue& server) {
    const auto endpoint = Endpoint::parse(server.value);
    return endpoint && std::ranges::any_of(own, std::bind_front(dns::reaches, *endpoint));
  };
  const auto is_routing = [](const ResolvedValue& domain) { return domain.value.starts_with('~'); };
  return std::ranges::none_of(*servers, is_own) &&
         (std::ranges::any_of(*modes, enables_tls) || std::ranges::any_of(*domains, is_routing));
}

}  // namespace muster::host
