// The section "direct return" of `muster check`.

#include <algorithm>
#include <cstddef>

#include "api/status.hpp"
#include "base/io/firewall/obstacle.hpp"
#include "base/io/kernel_features.hpp"
#include "base/io/netlink.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/io/state_file.hpp"
#include "base/io/sysctl.hpp"
#include "base/text.hpp"
#include "cli/setup/preflight.hpp"
#include "cli/table.hpp"
#include "lb/core/direct_return.hpp"
#include "network/io/overlay/path_checks.hpp"
#include "network/io/overlay/tunnel.hpp"

namespace muster::cli {
namespace {

using config::Config;

/// Returns one client of a range. The route to 0.0.0.0 is local.
IpAddress sample_client(const Prefix& range) {
  return range.length == 0 ? rtnl::remote_address(range.address.family()) : range.address;
}

std::string loose_rp_filter_fix(const std::string& interface) {
  return "run: sysctl -w net/ipv4/conf/" + interface + "/rp_filter=2";
}

/// Returns true if rp_filter has dropped a packet since the boot.
bool has_rp_filter_drops() {
  const auto text = read_text("/proc/net/netstat");
  if (!text) return false;
  const auto lines = split(*text, "\n");  // in pairs of names and values
  for (std::size_t i = 0; i + 1 < lines.size(); i += 2) {
    const auto names = split(lines[i]);
    const auto values = split(lines[i + 1]);
    for (std::size_t k = 0; k < std::min(names.size(), values.size()); ++k) {
      if (names[k] == "IPReversePathFilter") return values[k] != "0";
    }
  }
  return false;
}

void check_relay_modules(const Config& config, std::vector<PreflightResult>& found) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return;  // the drivers' sections report that
  const auto require = [&](const KernelFeatures& features, const char* failure) {
    const KernelFeatures missing = find_missing_features(*socket, features);
    if (missing.empty()) return;
    found.push_back(
        {PreflightResult::Level::missing, failure, missing_features_error(missing).message()});
  };
  require({KernelFeature::vxlan, KernelFeature::nft_dup_ipv4, KernelFeature::nft_fib_ipv4},
          "direct return cannot work on this kernel");
  if (std::ranges::any_of(config.lb.outside,
                          [](const Prefix& one) { return one.address.is_v6(); })) {
    require({KernelFeature::nft_dup_ipv6, KernelFeature::nft_fib_ipv6},
            "direct return cannot relay IPv6 on this kernel");
  }
}

/// A strict `all` or `default` is harmless, because the daemon puts the device into loose mode.
void check_tunnel_rp_filter(std::vector<PreflightResult>& found) {
  const std::string device = lb::kReturnDevice;
  const bool exists = read_sysctl("/proc/sys/net/ipv4/conf/" + device + "/rp_filter").has_value();
  if (!exists || !network::has_strict_rp_filter(device)) return;
  found.push_back({PreflightResult::Level::missing,
                   "strict reverse path filtering (rp_filter = 1) on " + device +
                       " drops all relayed packets until the daemon resets it",
                   loose_rp_filter_fix(device) + ", and exempt the device in /etc/sysctl.d"});
}

/// Unlike with masquerading, the node of each task needs a route to the clients.
void check_client_routes(const Prefix& clients, const std::string& uplink,
                         std::vector<PreflightResult>& found) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return;
  const auto overlaps = [&clients](const rtnl::Route& route) {
    return clients.contains(route.destination.address) ||
           route.destination.contains(clients.address);
  };
  const auto routes =
      rtnl::routes(*socket, clients.address.family(), {.type = RTN_UNICAST, .keep = overlaps});
  if (routes && routes->empty()) {
    found.push_back({PreflightResult::Level::missing,
                     "this node has no route to the outside clients " + clients.to_string() +
                         ", so its tasks cannot respond to them",
                     "run: ip route add " + clients.to_string() + " via ROUTER"});
  }
  if (clients.address.is_v6()) return;  // IPv6 has no rp_filter
  // The node cannot know on which interface the router sends it the VIP range.
  const auto egress = firewall::find_egress(sample_client(clients));
  if (egress && egress->link != uplink && network::has_strict_rp_filter(uplink) &&
      has_rp_filter_drops()) {
    found.push_back({PreflightResult::Level::advice,
                     "strict reverse path filtering (rp_filter = 1) drops the outside clients " +
                         clients.to_string() + " if they arrive on " + uplink +
                         ", because their route uses " + egress->link,
                     loose_rp_filter_fix(uplink)});
  }
}

/// The firewall may admit only some clients on purpose, and tasks in containers do not pass it.
void advise_on_client_firewall(const Config& config, const IpAddress& own, const Prefix& clients,
                               std::vector<PreflightResult>& found) {
  constexpr Port kTaskPort = *Port::from(31'000);  // the default of Mesos
  const std::string device = lb::kReturnDevice;
  const std::string range = clients.to_string();
  const network::RequiredFlow flow{
      "the relayed connections of " + range + " to tasks on the host network",
      {.source = sample_client(clients),
       .destination = own,
       .in = device,
       .port = kTaskPort.number(),
       .before_dnat = Endpoint{Prefix::parse(config.lb.vip_range_v4)->last(), kTaskPort},
       .has_local_destination = true},
      {{"-s " + range + " -m conntrack --ctorigdst " + config.lb.vip_range_v4,
        "ip saddr " + range + " ct original ip daddr " + config.lb.vip_range_v4}}};
  add_findings(PreflightResult::Level::advice, network::check_firewall({flow}), found);
}

void check_tunnel_port(const Config& config, std::vector<PreflightResult>& found) {
  auto packet = packet_from_peer(config);
  if (!packet) return;
  packet->protocol = Protocol::udp;
  packet->port = lb::kReturnPort;
  const std::string port = std::to_string(lb::kReturnPort);
  const network::RequiredFlow flow{
      "the tunnel of direct return (UDP port " + port + ')',
      *packet,
      {network::accept_ports(Protocol::udp, lb::kReturnPort, lb::kReturnPort)}};
  add_findings(PreflightResult::Level::missing,
               network::check_firewall({flow}, forward_accept_of(config)), found);
}

}  // namespace

std::vector<PreflightResult> check_direct_return(const Config& config,
                                                 const std::vector<api::Problem>& daemon_problems) {
  using Level = PreflightResult::Level;
  std::vector<PreflightResult> found;
  if (!config.lb.enabled || !config.lb.direct_return) return found;
  check_relay_modules(config, found);
  check_tunnel_rp_filter(found);
  check_tunnel_port(config, found);
  const auto own = config.node.own();
  for (const Prefix& clients : config.lb.outside) {
    if (!own || !own->is_v4()) continue;
    check_client_routes(clients, network::interface_with_address(*own), found);
    // A task on the host network has only the IPv4 address of its Mesos agent.
    if (clients.address.is_v4()) advise_on_client_firewall(config, *own, clients, found);
  }
  // Only the daemon knows whether the other nodes' packets arrive.
  for (const api::Problem& problem : daemon_problems) {
    if (problem.kind != "direct_return") continue;
    found.push_back(
        {problem.level == "bad" ? Level::missing : Level::advice, printable(problem.text), ""});
  }
  if (found.empty()) found.push_back({Level::good, "this node has the prerequisites", ""});
  return found;
}

}  // namespace muster::cli
