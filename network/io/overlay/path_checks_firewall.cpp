#include <algorithm>
#include <map>
#include <netinet/in.h>  // must precede the kernel's headers
#include <utility>

#include <linux/netfilter.h>

#include "base/io/firewall/obstacle.hpp"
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

std::vector<AcceptRule> forward_rules(const Prefix& range, bool is_direct) {
  const std::string text = range.to_string();
  const std::string protocol = nft_protocol(range.address);
  return {{"-s " + text, protocol + " saddr " + text, firewall::kTrustOverlayInterfaces},
          {"-d " + text, protocol + " daddr " + text,
           is_direct ? "--zone=trusted --add-source=" + text : ""}};
}

/// Returns the address of a container on another node, in a real subnet if one is known.
IpAddress remote_container(const NodeNetwork& network, const FirewallCheck& check) {
  for (const FirewallCheck::Peer& peer : check.peers) {
    if (network.cluster.contains(peer.subnet.address))
      return v4_from_number(container_range(peer.subnet, network.docker).last);
  }
  return v4_from_number(v4_to_number(network.cluster.last()) - 1);
}

/// `path` is the interface to other nodes' containers.
void add_network_flows(const NodeNetwork& network, const FirewallCheck& check,
                       const std::string& path, std::vector<RequiredFlow>& flows) {
  const Prefix subnet = network.subnets.empty() ? Prefix{network.cluster.address, kNodeSubnetLength}
                                                : network.subnets.front();
  // The last address is rarely in use, so a rule against a single container does not count.
  const IpAddress local = v4_from_number(container_range(subnet, network.docker).last);
  const IpAddress remote = remote_container(network, check);
  const std::string link = container_interface(local);
  const auto add_both_directions = [&](const Prefix& range, const IpAddress& here,
                                       const IpAddress& there) {
    const std::string description = "traffic between containers";
    flows.push_back({description, {here, there, link, path}, forward_rules(range, check.direct)});
    flows.push_back({description, {there, here, path, link}, forward_rules(range, check.direct)});
  };
  add_both_directions(network.cluster, local, remote);
  if (network.cluster6) {
    add_both_directions(*network.cluster6,
                        container_address6(network.subnet6.value_or(*network.cluster6), local),
                        container_address6(*network.cluster6, remote));
  }
  const std::string range = network.cluster.to_string();
  if (check.direct) {
    flows.push_back({"other nodes' probes and DNS queries",
                     {remote, node_address(subnet), path, {}, Protocol::udp},
                     {{"-s " + range + " -d " + range, "ip saddr " + range + " ip daddr " + range,
                       "--zone=trusted --add-source=" + range}}});
    return;
  }
  const std::vector<AcceptRule> input_rules{{"-i mu+ -s " + range,
                                             "iifname '\"mu*\"' ip saddr " + range,
                                             firewall::kTrustOverlayInterfaces}};
  if (network.name_server) {
    flows.push_back({"containers' DNS queries",
                     {local, *network.name_server, link, {}, Protocol::udp, kDnsPort},
                     input_rules});
  }
  if (!check.self.is_v4() || check.agent_port == 0) return;
  flows.push_back({"containers' connections to the Mesos agent",
                   {local, check.self, link, {}, Protocol::tcp, check.agent_port},
                   input_rules});
}

std::uint32_t hook_of(const firewall::Packet& packet) {
  if (packet.in.empty()) return NF_INET_LOCAL_OUT;
  return packet.out.empty() ? NF_INET_LOCAL_IN : NF_INET_FORWARD;
}

/// Returns nothing if there is no route to the peer.
std::optional<firewall::Packet> tunnel_packet(const IpAddress& self, const Endpoint& peer,
                                              bool is_inbound) {
  const auto route = firewall::find_egress(peer.address);
  if (!route) return std::nullopt;
  firewall::Packet packet{self, peer.address, {}, route->link, Protocol::udp, peer.port.number()};
  if (is_inbound) {
    std::swap(packet.source, packet.destination);
    std::swap(packet.in, packet.out);
    packet.has_local_destination = true;
  }
  return packet;
}

/// Adds each direction of the tunnel that is blocked for all peers.
void add_tunnel_flows(firewall::Ruleset& ruleset, const FirewallCheck& check,
                      std::vector<RequiredFlow>& flows) {
  for (const bool is_inbound : {true, false}) {
    std::optional<firewall::Packet> packet;
    const auto is_blocked = [&](const FirewallCheck::Peer& peer) {
      packet = tunnel_packet(check.self, peer.tunnel, is_inbound);
      return packet && !ruleset.blocking_chains(*packet, hook_of(*packet)).empty();
    };
    if (!std::ranges::all_of(check.peers, is_blocked) || !packet) continue;
    const std::uint16_t port = check.peers.front().tunnel.port.number();
    AcceptRule rule = accept_ports(Protocol::udp, port, port);
    if (!is_inbound) rule.firewalld.clear();
    flows.push_back(
        {"the overlay's tunnel (UDP port " + std::to_string(port) + ')', *packet, {rule}});
  }
}

/// iptables refuses to list a table that contains rules it cannot express, so its chains get an
/// iptables command.
std::string insert_command(const firewall::ChainName& chain, const AcceptRule& rule) {
  const bool is_iptables =
      chain.family != "inet" && (chain.table == "filter" || chain.table == "mangle") &&
      (chain.chain == "INPUT" || chain.chain == "FORWARD" || chain.chain == "OUTPUT");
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

std::string remedy_for(const firewall::ChainName& chain, const std::vector<AcceptRule>& rules,
                       bool suggests_forward_accept) {
  // An accept rule would bypass the operator's other rules and Docker's isolation.
  if (chain.chain == firewall::kDockerUserChain)
    return "exempt this traffic in that chain, with the target RETURN";
  std::vector<std::string> commands;
  std::vector<std::string> firewalld_options;
  for (const AcceptRule& rule : rules) {
    append_once(commands, insert_command(chain, rule));
    if (!rule.firewalld.empty()) append_once(firewalld_options, rule.firewalld);
  }
  return (suggests_forward_accept && !chain.is_owned ? "set lb.forward_accept = true, or " : "") +
         chain.fix_in_owner(firewalld_options).value_or("run: " + join(commands, " && "));
}

std::vector<PathProblem> find_blocking_chains(firewall::Ruleset& ruleset,
                                              const std::vector<RequiredFlow>& flows,
                                              ForwardAccept forward_accept) {
  struct Dropped {
    std::vector<std::string> flows;
    std::vector<AcceptRule> rules;
    bool is_output = false;  // lb.forward_accept adds no rules there
  };
  std::map<firewall::ChainName, Dropped> by_chain;
  for (const RequiredFlow& flow : flows) {
    const std::uint32_t hook = hook_of(flow.packet);
    for (const firewall::ChainName& chain : ruleset.blocking_chains(flow.packet, hook)) {
      if (forward_accept == ForwardAccept::assumed && !chain.is_owned) continue;
      Dropped& dropped = by_chain[chain];
      append_once(dropped.flows, flow.description);
      dropped.rules.insert(dropped.rules.end(), flow.rules.begin(), flow.rules.end());
      dropped.is_output = hook == NF_INET_LOCAL_OUT;
    }
  }
  std::vector<PathProblem> problems;
  problems.reserve(by_chain.size());
  for (const auto& [chain, dropped] : by_chain) {
    const bool option_helps = forward_accept == ForwardAccept::suggested && !dropped.is_output;
    problems.push_back(
        {"firewall chain " + chain.to_string() + " drops " + join(dropped.flows, " and "),
         remedy_for(chain, dropped.rules, option_helps), chain.is_owned});
  }
  return problems;
}

}  // namespace

AcceptRule accept_ports(Protocol protocol, std::uint16_t first, std::uint16_t last) {
  const std::string name = protocol == Protocol::tcp ? "tcp" : "udp";
  const auto ports = [&](char separator) {
    return std::to_string(first) + (first == last ? "" : separator + std::to_string(last));
  };
  return {"-p " + name + " --dport " + ports(':'), name + " dport " + ports('-'),
          "--add-port=" + ports('-') + '/' + name};
}

std::vector<PathProblem> check_firewall(const NodeFile& node, const FirewallCheck& check) {
  auto ruleset = firewall::Ruleset::read();
  if (!ruleset) return {};
  std::vector<RequiredFlow> flows;
  const std::string path = check.direct ? node.direct_interface : kTunnelDevice;
  for (const NodeNetwork& network : node.networks) add_network_flows(network, check, path, flows);
  add_tunnel_flows(*ruleset, check, flows);
  return find_blocking_chains(*ruleset, flows, check.forward_accept);
}

std::vector<PathProblem> check_firewall(const std::vector<RequiredFlow>& flows,
                                        ForwardAccept forward_accept) {
  auto ruleset = firewall::Ruleset::read();
  if (!ruleset) return {};
  return find_blocking_chains(*ruleset, flows, forward_accept);
}

}  // namespace muster::network
