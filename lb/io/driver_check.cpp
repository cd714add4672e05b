#include <algorithm>
#include <fstream>
#include <string>
#include <tuple>

#include "base/io/kernel_features.hpp"
#include "base/io/netlink.hpp"
#include "base/io/sysctl.hpp"
#include "lb/io/driver_choice.hpp"
#include "lb/io/firewall/chains.hpp"
#include "lb/io/ipvs/messages.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/nft/rules.hpp"

namespace muster::lb {
namespace {

using Level = PreflightResult::Level;

/// The driver starts without these schedulers, because only some VIPs need them.
void check_ipvs_schedulers(const DriverConfig& config, std::vector<PreflightResult>& findings) {
  auto link = ipvs::Link::open();
  if (!link) return;
  for (const Policy policy : {Policy::round_robin, Policy::source_hash}) {
    const std::string_view scheduler = ipvs::scheduler_for(policy, config.scheduler);
    const auto probed = link->probe(Family::v4, scheduler);
    if (probed || probed.error() != Errc::no_scheduler) continue;
    findings.push_back({policy == config.policy ? Level::missing : Level::advice,
                        "VIPs with the policy " + std::string{to_string(policy)} +
                            " cannot work: " + probed.error().message(),
                        ipvs::scheduler_fix(scheduler)});
  }
}

void check_forwarding(const DriverConfig& config, std::vector<PreflightResult>& findings) {
  for (const auto& range : {config.range_v4, config.range_v6}) {
    const auto setting = range ? disabled_forwarding(range->address.family()) : std::nullopt;
    if (!setting) continue;
    findings.push_back({Level::advice,
                        *setting + " is disabled: host processes can reach VIPs, but "
                                   "containers that have their own IP address cannot",
                        "sysctl -w " + *setting + "=1"});
  }
}

/// Bridged packets meet the rules, which send a container's call of its own VIP back to the port it
/// came from.
void check_ports(netlink::Socket& socket, std::vector<PreflightResult>& findings) {
  const auto ports = routes::container_ports(socket);
  const auto one_way = std::ranges::find(ports, false, &routes::BridgePort::sends_back);
  if (!ports.empty() && one_way == ports.end()) {
    findings.push_back(
        {Level::good,
         "bridged containers can reach themselves through a VIP (hairpin mode is enabled)"});
    return;
  }
  const std::string port = ports.empty() ? "vethX" : one_way->name;
  findings.push_back(
      {Level::advice,
       "net.bridge.bridge-nf-call-iptables is enabled: a container can reach itself "
       "through a VIP only if its bridge port is in hairpin mode" +
           (ports.empty() ? std::string{} : "; hairpin mode is disabled on " + port),
       "run `muster docker install` for Docker, or set \"hairpinMode\": true for the "
       "CNI bridge plugin; for an existing port, run: bridge link set dev " +
           port + " hairpin on"});
}

void check_bridges(std::vector<PreflightResult>& findings) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return;
  const auto bridges = routes::bridges(*socket);
  if (!bridges || bridges->empty()) return;
  if (is_sysctl_on("/proc/sys/net/bridge/bridge-nf-call-iptables"))
    return check_ports(*socket, findings);
  findings.push_back({Level::advice,
                      "br_netfilter is disabled: a backend on the same bridge as its client sees "
                      "the bridge's address instead of the client's. If you enable it, a container "
                      "can reach itself through a VIP only if its bridge port is in hairpin mode",
                      "modprobe br_netfilter; sysctl -w net.bridge.bridge-nf-call-iptables=1"});
}

std::string range_of(const DriverConfig& config, forward::Kind kind) {
  const auto& range = kind == forward::Kind::ip6 ? config.range_v6 : config.range_v4;
  return range ? range->to_string() : "RANGE";
}

/// The rule that somebody would write who does not want muster to.
std::string rule_by_hand(const DriverConfig& config, const forward::Table& table,
                         const std::string& chain) {
  const std::string range = range_of(config, table.kind);
  if (chain == "FORWARD" && table.kind != forward::Kind::inet) {
    return std::string{table.kind == forward::Kind::ip ? "iptables" : "ip6tables"} +
           " -I FORWARD -m conntrack --ctorigdst " + range + " -j ACCEPT";
  }
  return "nft insert rule " + std::string{forward::to_string(table.kind)} + " " + table.name + " " +
         chain + " ct original " + (table.kind == forward::Kind::ip6 ? "ip6" : "ip") + " daddr " +
         range + " accept";
}

/// `ip filter FORWARD`, as Docker sets it up: what no rule accepts is dropped.
void check_forward_chains(netlink::Socket& socket, const DriverConfig& config,
                          const std::string& driver, std::vector<PreflightResult>& findings) {
  const auto tables = firewall::read(socket, config.table);
  if (!tables) return;
  const forward::Acceptance nothing{.all = {}, .beyond = 0, .translated = driver != "ipvs"};
  for (const auto& [index, name] : forward::plan(*tables, nothing, config.table).dropping) {
    const forward::Table& table = (*tables)[index];
    const std::string where =
        std::string{forward::to_string(table.kind)} + " " + table.name + " " + name;
    if (!table.chains.at(name).ours.empty()) {
      findings.push_back(
          {Level::good, "firewall chain " + where +
                            " drops packets by default, but muster's rules accept VIP traffic"});
      continue;
    }
    findings.push_back({Level::advice,
                        "firewall chain " + where +
                            " drops forwarded packets by default, so containers that have their "
                            "own IP address cannot reach VIPs",
                        "set lb.forward_accept = true, or add a rule manually: " +
                            rule_by_hand(config, table, name)});
  }
}

/// They are no tables of nf_tables, and out of our reach. Only root may see whether there are any.
void check_legacy(const DriverConfig& config, std::vector<PreflightResult>& findings) {
  for (const auto& [path, program, kind] :
       {std::tuple{"/proc/net/ip_tables_names", "iptables-legacy", forward::Kind::ip},
        std::tuple{"/proc/net/ip6_tables_names", "ip6tables-legacy", forward::Kind::ip6}}) {
    std::ifstream names{path};
    for (std::string name; names >> name;) {
      if (name != "filter") continue;
      const std::string command{program};
      findings.push_back({Level::advice,
                          command + " has rules that muster cannot read or change: if `" + command +
                              " -S FORWARD` shows DROP or REJECT, containers that have their own "
                              "IP address cannot reach VIPs",
                          command + " -I FORWARD -m conntrack --ctorigdst " +
                              range_of(config, kind) + " -j ACCEPT"});
    }
  }
}

/// Driver ipvs takes forwarded packets in where the node takes its own.
void check_input_chains(netlink::Socket& socket, const DriverConfig& config,
                        std::vector<PreflightResult>& findings) {
  const auto tables = firewall::read(socket, config.table);
  if (!tables) return;
  for (const forward::Table& table : *tables) {
    for (const auto& [name, chain] : table.chains) {
      if (!chain.on_input || !chain.policy_drops) continue;
      findings.push_back(
          {Level::advice,
           "firewall chain " + table.name + " " + name +
               " drops packets by default: driver ipvs, unlike driver nft, requires this chain to "
               "accept traffic from containers to VIPs",
           "add a rule that accepts the VIP range, for example: iptables -I INPUT -d " +
               range_of(config, forward::Kind::ip) + " -j ACCEPT"});
    }
  }
}

/// The guard of iptables can tell, and put right, what no nf_tables shows.
void check_guarded(const Capabilities& opened, std::vector<PreflightResult>& findings) {
  findings.push_back({Level::advice,
                      "with lb.guard = \"iptables\", an unresponsive backend is detected after two "
                      "minutes instead of two seconds",
                      "use a kernel with nf_tables and set lb.guard = \"auto\""});
  for (const std::string& chain : opened.dropping) {
    findings.push_back({Level::advice,
                        "firewall chain " + chain +
                            " drops packets by default, which blocks traffic between VIPs and "
                            "containers that have their own IP address",
                        "set lb.forward_accept = true"});
  }
}

void check_conntrack(std::vector<PreflightResult>& findings) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return;
  const KernelFeatures missing = find_missing_features(*socket, {KernelFeature::conntrack_netlink});
  if (missing.empty()) return;
  findings.push_back({Level::missing,
                      "muster cannot detect unresponsive backends, or move UDP flows away from "
                      "removed ones",
                      missing_features_error(missing).message()});
}

void check_firewalls(const DriverConfig& config, const Capabilities& opened,
                     std::vector<PreflightResult>& findings) {
  if (opened.guard == "iptables") return check_guarded(opened, findings);
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return;
  check_forward_chains(*socket, config, opened.driver, findings);
  if (opened.driver == "ipvs") check_input_chains(*socket, config, findings);
  check_legacy(config, findings);
}

}  // namespace

std::vector<PreflightResult> check_driver(std::string_view name, const DriverConfig& config,
                                          const std::string& helper) {
  DriverConfig only = config;
  only.check_only = true;
  const auto driver = make_driver(name, config.table, helper);
  if (!driver) return {{Level::missing, driver.error().message(), "set lb.driver = \"auto\""}};
  const auto opened = (*driver)->open(only);
  if (!opened) {
    const std::string detail = (*driver)->detail();
    return {{Level::missing, detail.empty() ? std::string{"the driver cannot start"} : detail,
             opened.error().message()}};
  }
  std::vector<PreflightResult> findings;
  findings.push_back(
      {Level::good, "driver " + opened->driver + " works on this kernel" +
                        (opened->guard.empty() ? "" : ", with guard " + opened->guard)});
  if (!opened->passed_over.empty()) {
    findings.push_back({Level::advice, "cannot use driver " + opened->passed_over,
                        "upgrade the kernel, or keep driver ipvs (docs/reference/data-plane.md "
                        "lists the differences)"});
  }
  if (opened->driver == "nft" && !opened->syn_failover) {
    findings.push_back({Level::advice, opened->syn_failover_missing,
                        "use a kernel that has this feature; without it, a connection "
                        "that is routed to a dead backend fails instead of being retried"});
  }
  if (!opened->ejection_missing.empty()) {
    findings.push_back({Level::advice,
                        "outlier detection is unavailable: " + opened->ejection_missing,
                        "use a kernel that has this feature"});
  }
  if (opened->driver == "ipvs") {
    check_ipvs_schedulers(config, findings);
    findings.push_back({Level::advice,
                        "IPVS expires a connection 60 s after the client half-closes it, so a "
                        "later response is lost; this timeout is not configurable",
                        "set lb.driver = \"nft\" if clients half-close connections"});
  }
  for (const auto& range : {config.range_v4, config.range_v6}) {
    if (!range) continue;
    for (const std::string& one : range_warnings(config.needed, *range)) {
      findings.push_back(
          {Level::advice, one,
           "set lb.vip_range_v4 or lb.vip_range_v6 to a different range, the same on all nodes"});
    }
  }
  check_conntrack(findings);
  check_forwarding(config, findings);
  check_bridges(findings);
  check_firewalls(config, *opened, findings);
  return findings;
}

}  // namespace muster::lb
