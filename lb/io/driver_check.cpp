#include <algorithm>
#include <fstream>
#include <string>
#include <tuple>

#include "base/io/kernel_features.hpp"
#include "base/io/netlink.hpp"
#include "base/io/sysctl.hpp"
#include "base/text.hpp"
#include "lb/core/driver_limits.hpp"
#include "lb/io/driver_choice.hpp"
#include "lb/io/ipvs/messages.hpp"
#include "lb/io/kernel/route_table.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/kernel/unanswered.hpp"

namespace muster::lb {
namespace {

using Level = PreflightResult::Level;

/// The driver starts without these schedulers, because only some VIPs need them.
void check_ipvs_schedulers(const DriverConfig& config, std::vector<PreflightResult>& findings) {
  auto link = ipvs::Link::open();
  if (!link) return;
  for (const Policy policy :
       {Policy::round_robin, Policy::source_hash, Policy::least_connections}) {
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

/// They are no tables of nf_tables, and out of our reach. Only root may see whether there are any.
void check_legacy(const DriverConfig& config, std::vector<PreflightResult>& findings) {
  for (const auto& [path, program, range] :
       {std::tuple{"/proc/net/ip_tables_names", "iptables-legacy", config.range_v4},
        std::tuple{"/proc/net/ip6_tables_names", "ip6tables-legacy", config.range_v6}}) {
    std::ifstream names{path};
    for (std::string name; names >> name;) {
      if (name != "filter" || !range) continue;
      const std::string command{program};
      findings.push_back(
          {Level::advice,
           command + " has rules that muster cannot read or change: if `" + command +
               " -S FORWARD` shows DROP or REJECT, containers that have their own "
               "IP address cannot reach VIPs",
           command + " -I FORWARD -m conntrack --ctorigdst " + range->to_string() + " -j ACCEPT"});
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

}  // namespace

std::vector<PreflightResult> check_driver(std::string_view name, const DriverConfig& config,
                                          const std::string& helper) {
  DriverConfig only = config;
  only.check_only = true;
  const auto driver = open_driver(name, only, helper);
  if (!driver) {
    const auto [code, detail] = driver.error();
    return {{Level::missing, detail.empty() ? "the driver cannot start" : detail, code.message()}};
  }
  const Capabilities* opened = &driver->capabilities;
  std::vector<PreflightResult> findings;
  findings.push_back(
      {Level::good, "driver " + opened->driver + " works on this kernel" +
                        (opened->guard.empty() ? "" : ", with guard " + opened->guard)});
  if (!opened->passed_over.empty()) {
    findings.push_back({Level::advice, "cannot use driver " + opened->passed_over,
                        "upgrade the kernel, or keep driver ipvs (docs/reference/data-plane.md "
                        "lists the differences)"});
  }
  if (opened->driver == "nft" && !opened->syn_failover_missing.empty()) {
    findings.push_back({Level::advice, opened->syn_failover_missing,
                        "use a kernel that has this feature; without it, a connection "
                        "that is routed to a dead backend fails instead of being retried"});
  }
  if (!opened->ejection_missing.empty()) {
    findings.push_back({Level::advice,
                        "outlier detection is unavailable: " + opened->ejection_missing,
                        opened->guard == "iptables" && are_conntrack_events_off()
                            ? "run `sysctl -w net.netfilter.nf_conntrack_events=1`"
                            : "use a kernel that has this feature"});
  }
  if (opened->driver == "ipvs") check_ipvs_schedulers(config, findings);
  if (const auto limit = limits_of(opened->driver).late_responses; !limit.empty()) {
    findings.push_back({Level::advice, std::string{limit},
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
  if (opened->guard == "iptables") {
    check_guarded(*opened, findings);
  } else {
    check_legacy(config, findings);
  }
  return findings;
}

std::vector<PreflightResult> check_range_routes(const DriverConfig& config) {
  constexpr std::size_t kMaxListed = 3;  // BGP can add thousands
  std::vector<PreflightResult> findings;
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  for (const auto& range : {config.range_v4, config.range_v6}) {
    if (!range) continue;
    const std::string key = range->address.is_v4() ? "lb.vip_range_v4" : "lb.vip_range_v6";
    const auto subnets = socket ? routes::routed_subnets(*socket, *range)
                                : Result<std::vector<Prefix>>{socket.error()};
    if (!subnets) {
      findings.push_back({Level::advice, "cannot read the routes: " + subnets.error().message(),
                          "check that `ip route` lists no network inside " + key});
    } else if (!subnets->empty()) {
      std::vector<std::string> names;
      for (const Prefix& subnet : *subnets) names.push_back(subnet.to_string());
      findings.push_back({Level::missing,
                          "load balancing makes " + some_of(names, kMaxListed) +
                              " unreachable, because this host's route is inside the VIP range " +
                              range->to_string(),
                          "set " + key + " to an unused range, the same on all nodes"});
    }
  }
  return findings;
}

}  // namespace muster::lb
