#include "network/io/overlay/path_checks.hpp"

#include <algorithm>
#include <net/if.h>
#include <utility>

#include <linux/fib_rules.h>
#include <linux/rtnetlink.h>

#include "base/io/rtnetlink.hpp"
#include "base/io/sysctl.hpp"
#include "base/text.hpp"
#include "network/io/overlay/removal.hpp"
#include "network/io/overlay/tunnel.hpp"

namespace muster::network {
namespace {

/// Returns true if the family has routing rules besides the kernel's default rules.
bool has_custom_rules(netlink::Socket& socket, Family family) {
  fib_rule_hdr header{};
  header.family = rtnl::address_family(family);
  netlink::Writer out;
  out.begin(RTM_GETRULE, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  out.end();
  bool found = false;
  const auto done = socket.request(out.bytes(), [&found](const netlink::Message& message) {
    const auto rule = message.fixed<fib_rule_hdr>();
    found = found || (rule && rule->table < RT_TABLE_DEFAULT);
  });
  return done && found;
}

/// Returns true if the kernel routes packets for `to` anywhere but through `interface`.
bool is_diverted(netlink::Socket& socket, const IpAddress& to, const std::string& interface) {
  const auto route = rtnl::route_to(socket, to);
  const std::uint32_t expected = ::if_nametoindex(interface.c_str());
  return expected != 0 && (!route || route->link != expected);
}

std::optional<PathProblem> find_diversion(netlink::Socket& socket, const Prefix& range,
                                          const TunnelPlan& plan,
                                          const std::string& direct_interface,
                                          const std::vector<LocalContainer>& containers) {
  if (!has_custom_rules(socket, range.address.family())) return std::nullopt;
  const auto diverts_route = [&](const TunnelRoute& route) {
    return route.gateway && route.metric == 0 && range.contains(route.to.address) &&
           is_diverted(socket, route.to.last(),
                       route.device == 0 ? kTunnelDevice : direct_interface);
  };
  const auto diverts_container = [&](const LocalContainer& container) {
    return range.contains(container.address) &&
           is_diverted(socket, container.address, container.interface);
  };
  if (std::ranges::none_of(plan.routes, diverts_route) &&
      std::ranges::none_of(containers, diverts_container)) {
    return std::nullopt;
  }
  return PathProblem{"a routing rule (see `ip rule`) diverts packets for " + range.to_string() +
                         " from the overlay network to another routing table",
                     std::string{"run: ip "} + (range.address.is_v4() ? "" : "-6 ") +
                         "rule add to " + range.to_string() + " lookup main priority 1"};
}

}  // namespace

bool has_strict_rp_filter(const std::string& interface) {
  return std::max(read_sysctl("/proc/sys/net/ipv4/conf/" + interface + "/rp_filter"),
                  read_sysctl("/proc/sys/net/ipv4/conf/all/rp_filter")) == 1U;
}

std::vector<PathProblem> check_forwarding(const NodeFile& node, const IpAddress& self,
                                          const std::vector<LocalContainer>& containers) {
  std::vector<PathProblem> problems;
  if (node.networks.empty()) return problems;
  // IPv4 forwarding is a setting of the receiving interface. New interfaces inherit `default`.
  std::vector<std::string> interfaces{"default", kTunnelDevice, interface_with_address(self)};
  for (const LocalContainer& container : containers) interfaces.push_back(container.interface);
  std::erase_if(interfaces,
                [](const std::string& name) { return !disabled_forwarding(Family::v4, name); });
  if (!interfaces.empty() && disabled_forwarding(Family::v4)) {
    problems.push_back(
        {"IP forwarding is disabled (net.ipv4.ip_forward = 0), so containers on "
         "this node are unreachable",
         "run: muster network install"});
  } else if (!interfaces.empty()) {
    problems.push_back({"IP forwarding is disabled on " + abbreviated_list(interfaces) +
                            ", so container traffic that arrives there is dropped",
                        "run: sysctl -w net/ipv4/conf/" + interfaces.front() + "/forwarding=1"});
  }
  const bool dual_stack = std::ranges::any_of(
      node.networks, [](const NodeNetwork& network) { return network.cluster6.has_value(); });
  if (dual_stack && is_sysctl_on("/proc/sys/net/ipv6/conf/default/disable_ipv6")) {
    problems.push_back(
        {"IPv6 is disabled (net.ipv6.conf.default.disable_ipv6 = 1), so containers cannot join a "
         "network with subnet6",
         "remove subnet6, or run: sysctl -w net.ipv6.conf.all.disable_ipv6=0"});
  }
  if (dual_stack && disabled_forwarding(Family::v6)) {
    problems.push_back(
        {"IPv6 forwarding is disabled (net.ipv6.conf.all.forwarding = 0), so "
         "containers on this node are unreachable over IPv6",
         "run: muster network install"});
  }
  return problems;
}

std::vector<PathProblem> check_direct_routing(const NodeFile& node, FirewallCheck check) {
  const std::string& uplink = node.direct_interface;
  std::vector<PathProblem> problems;
  if (has_strict_rp_filter(uplink) || has_strict_rp_filter(kTunnelDevice)) {
    problems.push_back(
        {"strict reverse path filtering (rp_filter = 1) drops packets while only one direction is "
         "direct",
         "run: sysctl -w net.ipv4.conf.all.rp_filter=2"});
  }
  if (const auto setting = disabled_forwarding(Family::v4, uplink)) {
    problems.push_back(
        {"IP forwarding is disabled on " + uplink, "run: sysctl -w " + *setting + "=1"});
  }
  check.direct = true;
  const auto firewall = check_firewall(node, check);
  problems.insert(problems.end(), firewall.begin(), firewall.end());
  for (PathProblem& problem : problems) {
    problem.description = "network.direct has no effect: " + problem.description;
  }
  return problems;
}

std::optional<PathProblem> check_mtu(const std::vector<ContainerNetwork>& networks,
                                     const IpAddress& self, std::uint32_t link_mtu) {
  const bool dual_stack = std::ranges::any_of(
      networks, [](const ContainerNetwork& network) { return network.subnet6.has_value(); });
  const std::uint32_t overhead = tunnel_overhead(self.family());
  const std::uint32_t required = overhead + (dual_stack ? kMinMtu6 : kMinMtu);
  if (link_mtu == 0 || link_mtu >= required) return std::nullopt;
  const bool carries_v4 = link_mtu >= overhead + kMinMtu;
  return PathProblem{"the MTU of the interface with address " + self.to_string() + " is " +
                         std::to_string(link_mtu) +
                         (carries_v4 ? ", which is too small for IPv6 through the tunnel, so "
                                       "containers get only IPv4 addresses"
                                     : ", which is too small for the tunnel"),
                     "raise the MTU to at least " + std::to_string(required) +
                         (carries_v4 ? ", or remove subnet6" : "")};
}

std::vector<PathProblem> check_policy_routing(netlink::Socket& socket, const NodeFile& node,
                                              const TunnelPlan& plan,
                                              const std::vector<LocalContainer>& containers) {
  std::vector<PathProblem> problems;
  for (const NodeNetwork& network : node.networks) {
    for (const auto& range : {std::optional{network.cluster}, network.cluster6}) {
      auto problem = range ? find_diversion(socket, *range, plan, node.direct_interface, containers)
                           : std::nullopt;
      if (problem) problems.push_back(*std::move(problem));
    }
  }
  return problems;
}

}  // namespace muster::network
