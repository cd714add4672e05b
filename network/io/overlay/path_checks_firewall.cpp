#include <algorithm>
#include <map>
#include <netinet/in.h>  // must precede the kernel's headers
#include <utility>

#include <linux/netfilter.h>

#include "base/io/firewall/ruleset.hpp"
#include "base/text.hpp"
#include "network/core/addresses.hpp"
#include "network/io/overlay/path_checks.hpp"
#include "network/io/overlay/tunnel.hpp"

// The traffic that the overlay needs a host firewall to accept, and the rules that accept it.
namespace muster::network {
namespace {

constexpr std::uint16_t kDnsPort = 53;

std::string nft_protocol(const IpAddress& address) {
  return address.is_v4() ? "ip" : "ip6";
}

std::vector<AcceptRule> forward_rules(const Prefix& range) {
  const std::string text = range.to_string();
  const std::string protocol = nft_protocol(range.address);
  return {{"-s " + text, protocol + " saddr " + text}, {"-d " + text, protocol + " daddr " + text}};
}

/// `path` is the interface to other nodes' containers.
void add_network_flows(const NodeNetwork& network, const FirewallCheck& check,
                       const std::string& path, std::vector<RequiredFlow>& flows) {
  const Prefix subnet = network.subnets.empty() ? Prefix{network.cluster.address, kNodeSubnetLength}
                                                : network.subnets.front();
  const IpAddress local = v4_from_number(container_range(subnet, false).first);
  const IpAddress remote = v4_from_number(v4_to_number(network.cluster.last()) - 1);
  const std::string link = container_interface(local);
  const auto add_both_directions = [&](const Prefix& range, const IpAddress& here,
                                       const IpAddress& there) {
    const std::string description = "traffic between containers";
    flows.push_back({description, {here, there, link, path}, forward_rules(range)});
    flows.push_back({description, {there, here, path, link}, forward_rules(range)});
  };
  add_both_directions(network.cluster, local, remote);
  if (network.cluster6) {
    add_both_directions(*network.cluster6,
                        container_address6(network.subnet6.value_or(*network.cluster6), local),
                        container_address6(*network.cluster6, remote));
  }
  const std::string range = network.cluster.to_string();
  if (check.direct) {
    flows.push_back(
        {"other nodes' probes and DNS queries",
         {remote, node_address(subnet), path, {}, Protocol::udp},
         {{"-s " + range + " -d " + range, "ip saddr " + range + " ip daddr " + range}}});
    return;
  }
  const std::vector<AcceptRule> input_rules{
      {"-i mu+ -s " + range, "iifname '\"mu*\"' ip saddr " + range}};
  if (network.name_server) {
    flows.push_back({"containers' DNS queries",
                     {local, *network.name_server, link, {}, Protocol::udp, kDnsPort},
                     input_rules});
  }
  if (!check.self.is_v4()) return;
  flows.push_back({"containers' connections to the Mesos agent",
                   {local, check.self, link, {}, Protocol::tcp, check.agent_port},
                   input_rules});
}

/// iptables refuses to list a table that contains rules it cannot express, so its chains get an
/// iptables command.
std::string insert_command(const firewall::ChainName& chain, const AcceptRule& rule) {
  const bool is_iptables = chain.family != "inet" &&
                           (chain.table == "filter" || chain.table == "mangle") &&
                           (chain.chain == "INPUT" || chain.chain == "FORWARD");
  if (!is_iptables) {
    return "nft insert rule " + chain.family + ' ' + chain.table + ' ' + chain.chain + ' ' +
           rule.nft + " accept";
  }
  return std::string{chain.family == "ip" ? "iptables" : "ip6tables"} +
         (chain.table == "filter" ? "" : " -t " + chain.table) + " -I " + chain.chain + ' ' +
         rule.iptables + " -j ACCEPT";
}

void append_once(std::vector<std::string>& list, std::string text) {
  if (std::ranges::find(list, text) == list.end()) list.push_back(std::move(text));
}

}  // namespace

std::vector<PathProblem> check_firewall(const NodeFile& node, const FirewallCheck& check) {
  std::vector<RequiredFlow> flows;
  const std::string path = check.direct ? node.direct_interface : kTunnelDevice;
  for (const NodeNetwork& network : node.networks) add_network_flows(network, check, path, flows);
  return check_firewall(flows, check.suggest_forward_accept);
}

std::vector<PathProblem> check_firewall(const std::vector<RequiredFlow>& flows,
                                        bool suggest_forward_accept) {
  auto ruleset = firewall::Ruleset::read();
  if (!ruleset) return {};
  struct Dropped {
    std::vector<std::string> flows;
    std::vector<std::string> commands;
  };
  std::map<firewall::ChainName, Dropped> by_chain;
  for (const RequiredFlow& flow : flows) {
    const std::uint32_t hook = flow.packet.out.empty() ? NF_INET_LOCAL_IN : NF_INET_FORWARD;
    for (const firewall::ChainName& chain : ruleset->blocking_chains(flow.packet, hook)) {
      Dropped& dropped = by_chain[chain];
      append_once(dropped.flows, flow.description);
      for (const AcceptRule& rule : flow.rules) {
        append_once(dropped.commands, insert_command(chain, rule));
      }
    }
  }
  std::vector<PathProblem> problems;
  problems.reserve(by_chain.size());
  for (const auto& [chain, dropped] : by_chain) {
    std::string remedy = "run: " + join(dropped.commands, " && ");
    if (suggest_forward_accept) remedy.insert(0, "set lb.forward_accept = true, or ");
    // An accept rule would bypass the operator's other rules and Docker's isolation.
    if (chain.chain == firewall::kDockerUserChain)
      remedy = "exempt this traffic in that chain, with the target RETURN";
    problems.push_back(
        {"firewall chain " + chain.to_string() + " drops " + join(dropped.flows, " and "), remedy});
  }
  return problems;
}

}  // namespace muster::network
