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
# Programs list interfaces by index, so a high index puts this one behind the host's own.
ExecStart=sh -c 'test -e /sys/class/net/muster-dns || \
  ip link add muster-dns index 1048575 type veth peer name musterpeer || \
  ip link add muster-dns type veth peer name musterpeer'
ExecStart=-ip link set musterpeer addrgenmode none
ExecStart=-ip link set muster-dns addrgenmode none
# systemd-resolved ignores an interface without a carrier or an address.
ExecStart=ip link set musterpeer up
ExecStart=ip link set muster-dns up
# Interface scans skip a link-local address, and glibc sorts an unreachable one last among those of the host's name.
# The addresses of an earlier release stay as they are while a socket uses one, because its connection would hang.
ExecStart=sh -ec 'sockets=$$(ss -tun exclude time-wait) || sockets=unknown; \
  for address in $$(ip -brief address | grep -E "^muster(-dns|peer)@" | grep -o "[^ ]*/" | tr -d /); do \
    if echo "$$sockets" | grep -qwF -e $$address -e unknown; then echo "keeping $$address, which is in use"; exit; fi; \
  done; \
  ip route replace unreachable 169.254.61.42 table local proto kernel; \
  ip address replace 169.254.61.42/32 dev muster-dns scope site; \
  ip -4 address flush dev muster-dns to 192.0.0.8; \
  for link in muster-dns musterpeer; do ip -6 address flush dev $$link || true; done'
ExecStart=resolvectl llmnr muster-dns no
ExecStart=resolvectl dnsovertls muster-dns no
)";

constexpr std::string_view kSetDomains = "resolvectl domain muster-dns";
constexpr std::string_view kSetAnchors = "ExecStart=resolvectl nta muster-dns ";
constexpr std::string_view kSetServer = "ExecStart=resolvectl dns muster-dns ";
constexpr const char* kSummaryStart = "# For `muster status`: if muster runs";

/// The variable parts of the unit.
struct ResolvedUnitSettings {
  std::string server;
  std::string trust_anchors;
  /// Each domain has a leading space. The first list can only have an additional `~.`.
  std::string domains_if_running;
  std::string domains_if_stopped;
};

/// A shell must not parse the domains, because it would expand `~mesos` to a home directory.
std::string unit_text(const ResolvedUnitSettings& unit) {
  const std::string set_domains =
      unit.domains_if_running == unit.domains_if_stopped
          ? std::string{kSetDomains}
          : "sh -c 'if systemctl is-active --quiet muster; then set -- \"$$@\" \"~.\"; fi; exec " +
                std::string{kSetDomains} + " \"$$@\"' sh";
  // resolved_conflict() searches for the lists in this form.
  const std::string summary =
      kSummaryStart + unit.domains_if_running + "; else" + unit.domains_if_stopped + "; fi\n";
  return installed_file_header() + std::string{kUnitStart} + std::string{kSetAnchors} +
         unit.trust_anchors + '\n' + summary + "ExecStart=" + set_domains +
         unit.domains_if_stopped + '\n' + std::string{kSetServer} + unit.server +
         "\n# systemd-resolved binds its queries to the interface.\n"
         "ExecStart=ip route replace local " +
         unit.server + " dev muster-dns src " + unit.server + " metric 1000\n";
}

/// Returns the text between `prefix` and the next `end`, or an empty string.
std::string text_after(const std::string& text, std::string_view prefix, char end) {
  const std::size_t found = text.find(prefix);
  if (found == std::string::npos) return {};
  const std::size_t start = found + prefix.size();
  return text.substr(start, text.find(end, start) - start);
}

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
      // The two words before an interface's name are not values of the previous scope.
      const bool follows_link = values.size() >= 2 && values[values.size() - 2].value == "Link";
      if (word.starts_with('(') && follows_link) values.resize(values.size() - 2);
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

/// Returns the servers of the longest zone that contains `domain`, or null.
const std::vector<dns::Upstream>* zone_servers(const dns::ServerOptions& dns,
                                               const std::string& domain) {
  const std::vector<dns::Upstream>* servers = nullptr;
  std::size_t longest = 0;
  for (const auto& [zone, upstreams] : dns.zone_upstreams) {
    const std::string suffix = '.' + ascii_lower(trim(zone, "."));
    if (!domain.ends_with(suffix) || suffix.size() <= longest) continue;
    longest = suffix.size();
    servers = &upstreams;
  }
  return servers;
}

/// `text` is a server as resolvectl prints it: ADDRESS[:PORT][%INTERFACE][#NAME].
bool is_listed(const std::string& text, const std::vector<dns::Upstream>& upstreams) {
  const auto server = dns::Upstream::parse(text.substr(0, text.find_first_of("%#")));
  return server && std::ranges::count(upstreams, server->endpoint, &dns::Upstream::endpoint) > 0;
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
    // The name can come from DHCP, and becomes part of a unit's command line.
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
  std::string search_domains;
  for (const std::string& name : cluster_search_domains(files, dns.domain)) {
    search_domains += " ~" + name;
  }
  const ResolvedUnitSettings unit{server, join(cluster_domains(dns), " "),
                                  search_domains + routing_domains(dns, true),
                                  search_domains + routing_domains(dns, false)};
  // Programs that read the server list bypass all routing, so muster must be first in that list.
  const bool reads_list = files.follow_links(kResolvConf).string().ends_with(kResolvedServerList);
  files.write(kResolvedDropIn, header + "# This file enables muster-resolved.service.\n" +
                                   (reads_list ? "[Resolve]\nDNS=\nDNS=" + server + '\n' : ""));
  files.write(kResolvedUnit, unit_text(unit));
  files.set(kResolvedUnitLink, {FileState::Kind::link, "../muster-resolved.service"});
  if (unit.domains_if_running == unit.domains_if_stopped) return;
  const std::string command{kSetDomains};
  files.write(kDaemonDropIn, header + "[Service]\nExecStartPost=-+" + command +
                                 unit.domains_if_running + "\nExecStopPost=-+" + command +
                                 unit.domains_if_stopped + '\n');
}

void upgrade_resolved_unit(HostFiles& files) {
  const std::string text = files.read(kResolvedUnit);
  if (text.contains("ip route replace unreachable")) return;  // it is current
  // Release 0.6.0 lists the domains in its summary, and 0.5.0 in two commands.
  const bool has_summary = text.contains(kSummaryStart);
  const std::string command{kSetDomains};
  const ResolvedUnitSettings unit{
      text_after(text, kSetServer, '\n'), text_after(text, kSetAnchors, '\n'),
      text_after(text, has_summary ? kSummaryStart : "; then " + command, ';'),
      text_after(text, has_summary ? "; else" : "; else " + command, ';')};
  if (!text.contains(kInstallMarker) || unit.server.empty() || unit.trust_anchors.empty() ||
      unit.domains_if_running.empty() || unit.domains_if_stopped.empty()) {
    return;
  }
  files.write(kResolvedUnit, unit_text(unit));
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
  const bool is_current = unit.empty() ? dns.zone_upstreams.empty() && !has_own_upstreams(dns)
                                       : unit.contains(routing_domains(dns, true) + "; else") &&
                                             unit.contains(routing_domains(dns, false) + "; fi");
  if (!is_current) {
    return "the domains that systemd-resolved routes to muster do not match dns.domain, dns.zones "
           "and dns.upstreams; run `muster resolv install` again";
  }
  return tls_conflict(files, dns);
}

// systemd-resolved queries all scopes with the longest matching domain, and takes any response.
std::string competing_resolved_domain(const HostFiles& files, const dns::ServerOptions& dns) {
  if (!files.exists(kResolvedDropIn)) return {};
  if (dns.zone_upstreams.empty() && !has_own_upstreams(dns)) return {};
  const auto domains = resolved_values(files, "domain");
  const auto servers = domains ? resolved_values(files, "dns") : std::nullopt;
  if (!servers) return {};
  const std::vector<dns::Upstream> own(dns.listen.begin(), dns.listen.end());
  for (const ResolvedValue& other : *domains) {
    const std::string domain = '.' + ascii_lower(trim(other.value, "~."));
    const bool is_default = domain == "." && has_own_upstreams(dns);
    const auto* const upstreams = is_default ? &dns.upstreams : zone_servers(dns, domain);
    if (upstreams == nullptr) continue;
    for (const auto& [scope, server] : *servers) {
      if (scope != other.scope || is_listed(server, *upstreams) || is_listed(server, own)) continue;
      return "the domain " + other.value + " of systemd-resolved (" + scope +
             ") sends queries to " + server + ", which " +
             (is_default ? "dns.upstreams" : "dns.zones") +
             " does not list; remove one of the two settings";
    }
  }
  return {};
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
