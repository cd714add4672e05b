#include "host/docker_bridges.hpp"

#include <algorithm>
#include <netinet/in.h>  // must precede the kernel's headers
#include <set>
#include <unistd.h>

#include <linux/if_link.h>
#include <linux/netfilter.h>

#include "base/io/firewall/obstacle.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/text.hpp"
#include "network/core/addresses.hpp"
#include "network/core/previous_ranges.hpp"

namespace muster::host {
namespace {

using DockerBridges = std::vector<DockerBridge>;
using DockerProblems = std::vector<network::PathProblem>;

bool is_generated_name(std::string_view name, std::string_view prefix, std::size_t digits) {
  return name.starts_with(prefix) && name.size() == prefix.size() + digits &&
         name.find_first_not_of("0123456789abcdef", prefix.size()) == std::string_view::npos;
}

/// Docker names a container's port `veth` plus seven hexadecimal digits. CNI plugins use eight.
bool is_docker_port(const rtnl::Link& link) {
  return is_generated_name(link.name, "veth", 7) &&
         netlink::find(link.info, IFLA_INFO_SLAVE_KIND).text() == "bridge";
}

/// Docker names the bridge of a user-defined network after the start of the network's ID.
bool is_user_defined_bridge(std::string_view name) {
  return is_generated_name(name, "br-", 12);
}

bool is_overlay_bridge(std::string_view name) {
  return name.starts_with(docker_bridge_name(""));
}

IpAddress first_container(const DockerBridge& bridge) {
  return network::v4_from_number(network::v4_to_number(bridge.gateway) + 1);
}

DockerProblems advise_on_dns(const DockerBridges& bridges, const IpAddress& server) {
  constexpr std::uint16_t kPort = 53;
  const std::string address = server.to_string();
  const std::string nft = "ip daddr " + address + " th dport 53";
  const std::string firewalld = "--add-rich-rule='rule family=ipv4 destination address=" + address +
                                " service name=dns accept'";
  std::vector<network::RequiredFlow> flows;
  for (const DockerBridge& bridge : bridges) {
    if (!bridge.has_containers && is_user_defined_bridge(bridge.name)) continue;
    flows.push_back({"the DNS queries of Docker containers",
                     {first_container(bridge), server, bridge.name, {}, Protocol::udp, kPort},
                     {{"-d " + address + " -p udp --dport 53", nft, firewalld},
                      {"-d " + address + " -p tcp --dport 53", nft}}});
  }
  return network::check_firewall(flows);
}

/// Without masquerading, other nodes have no route for their responses to a container.
void advise_on_masquerading(firewall::Ruleset& rules, const DockerBridges& bridges,
                            const std::vector<Prefix>& masqueraded, DockerProblems& advice) {
  const IpAddress remote = rtnl::remote_address(Family::v4);
  const auto uplink = firewall::find_egress(remote);
  std::vector<std::string> affected;
  for (const DockerBridge& bridge : bridges) {
    if (!uplink || !bridge.has_containers || is_overlay_bridge(bridge.name)) continue;
    const firewall::Packet packet{first_container(bridge), remote, bridge.name, uplink->link};
    const auto covers = [&packet](const Prefix& range) { return range.contains(packet.source); };
    // Docker drops the packets of an internal network.
    if (std::ranges::none_of(masqueraded, covers) && !rules.may_translate_source(packet) &&
        rules.blocking_chains(packet, NF_INET_FORWARD).empty()) {
      affected.push_back(bridge.name + " (" + bridge.subnet.to_string() + ')');
    }
  }
  if (affected.empty()) return;
  advice.push_back({"no rule masquerades the Docker containers on " + some_of(affected, 3) +
                        ", so their VIP connections to other nodes may time out",
                    firewall::kMasqueradingFix});
}

void check_overlay_bridge(const DockerBridges& bridges, const network::NodeNetwork& network,
                          DockerProblems& problems) {
  const std::string subject = "Docker network " + network.name;
  const std::string repair = "run `sudo muster docker sync`";
  const auto bridge =
      std::ranges::find(bridges, docker_bridge_name(network.name), &DockerBridge::name);
  if (bridge == bridges.end()) {
    problems.push_back({subject + " is missing, so Docker tasks cannot join it", repair});
    return;
  }
  const std::string remedy =
      bridge->has_containers ? "stop the network's containers, then " + repair : repair;
  const Prefix half = network::docker_half(network.subnets.front());
  if (bridge->subnet != half) {
    problems.push_back({subject + " has the subnet " + bridge->subnet.to_string() + " instead of " +
                            half.to_string(),
                        remedy});
  }
}

}  // namespace

Result<std::vector<DockerBridge>> read_docker_bridges(netlink::Socket& socket) {
  DockerBridges found;
  const auto bridges = rtnl::links(socket, "bridge");
  if (!bridges) return bridges.error();
  if (bridges->empty()) return found;
  const auto veths = rtnl::links(socket, "veth");
  if (!veths) return veths.error();
  std::set<std::uint32_t> in_use;
  for (const rtnl::Link& link : *veths) {
    if (is_docker_port(link)) in_use.insert(link.master);
  }
  for (const rtnl::Link& link : *bridges) {
    const bool has_containers = in_use.contains(link.index);
    if (!has_containers && link.name != kDefaultDockerBridge && !is_overlay_bridge(link.name) &&
        !is_user_defined_bridge(link.name)) {
      continue;
    }
    const auto addresses = rtnl::addresses(socket, Family::v4, link.index);
    if (!addresses || addresses->empty()) continue;  // Docker is creating or removing the bridge
    const rtnl::Address& first = addresses->front();
    const std::uint32_t host_bits = 32U - first.prefix_length;
    const std::uint64_t number = network::v4_to_number(first.address);
    const auto base = static_cast<std::uint32_t>(number >> host_bits << host_bits);
    found.push_back({link.name, first.address,
                     Prefix{network::v4_from_number(base), first.prefix_length}, has_containers});
  }
  return found;
}

Result<void> enable_docker_hairpin(netlink::Socket& socket) {
  const auto veths = rtnl::links(socket, "veth");
  if (!veths) return veths.error();
  Result<void> result;
  for (const rtnl::Link& link : *veths) {
    const netlink::Bytes port = netlink::find(link.info, IFLA_INFO_SLAVE_DATA).value;
    if (!is_docker_port(link) || netlink::find(port, IFLA_BRPORT_MODE).u8() == 1) continue;
    constexpr std::uint8_t kHairpinMode = 1;
    netlink::Writer out;
    rtnl::begin_link_change(out, socket, link.index);
    out.nest(IFLA_LINKINFO, [&] {
      out.nest(IFLA_INFO_SLAVE_DATA, [&] { out.attribute(IFLA_BRPORT_MODE, {&kHairpinMode, 1}); });
    });
    out.end();
    out.flag_last(NLM_F_ACK);
    const auto done = socket.transact(out.bytes());
    if (done) continue;
    const auto current = rtnl::find_link(socket, link.index);
    const bool has_exited = current && (!*current || !is_docker_port(**current));
    if (!has_exited) result = done;
  }
  return result;
}

Result<void> filter_docker_bridge(netlink::Socket& socket, const std::string& network) {
  const auto bridge = rtnl::find_link(socket, docker_bridge_name(network));
  if (!bridge) return bridge.error();
  if (!*bridge || (*bridge)->kind != "bridge") return {};
  const netlink::Bytes settings = netlink::find((*bridge)->info, IFLA_INFO_DATA).value;
  if (netlink::find(settings, IFLA_BR_NF_CALL_IPTABLES).u8() == 1 &&
      netlink::find(settings, IFLA_BR_NF_CALL_IP6TABLES).u8() == 1) {
    return {};
  }
  static constexpr std::uint8_t kOn = 1;
  netlink::Writer out;
  rtnl::begin_link_change(out, socket, (*bridge)->index);
  out.nest(IFLA_LINKINFO, [&] {
    out.text(IFLA_INFO_KIND, "bridge");
    out.nest(IFLA_INFO_DATA, [&] {
      out.attribute(IFLA_BR_NF_CALL_IPTABLES, {&kOn, 1});
      out.attribute(IFLA_BR_NF_CALL_IP6TABLES, {&kOn, 1});
    });
  });
  out.end();
  out.flag_last(NLM_F_ACK);
  return socket.transact(out.bytes());
}

bool is_docker_restart_pending(const std::filesystem::path& record_file) {
  std::error_code no_record;
  std::error_code no_pid_file;
  const auto started = std::filesystem::last_write_time("/var/run/docker.pid", no_pid_file);
  const auto installed = std::filesystem::last_write_time(record_file, no_record);
  return !no_record && !no_pid_file && installed > started;
}

std::vector<network::PathProblem> find_docker_problems(const DockerExpectations& expected) {
  DockerProblems problems;
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  const auto bridges = socket ? read_docker_bridges(*socket) : socket.error();
  if (!bridges || bridges->empty()) return problems;
  if (expected.dns_address && !rtnl::is_local(*socket, *expected.dns_address)) {
    problems.push_back(
        {"Docker containers cannot resolve cluster names, because no interface has "
         "their DNS address " +
             expected.dns_address->to_string(),
         "run `sudo muster docker install` again, and restart Docker"});
  }
  for (const network::NodeNetwork& network : expected.networks) {
    const bool is_previous_range = network::configured_name(network.name) != network.name;
    if (!network.docker || network.subnets.empty() || is_previous_range) continue;
    check_overlay_bridge(*bridges, network, problems);
    if (expected.has_policy && ::access("/proc/sys/net/bridge", F_OK) != 0) {
      problems.push_back(
          {"network policy does not apply between this node's containers in Docker network " +
               network.name + ", because the module br_netfilter is not loaded",
           "run `sudo modprobe br_netfilter`, and list it in /etc/modules-load.d"});
    }
  }
  return problems;
}

std::vector<network::PathProblem> predict_docker_problems(const DockerExpectations& expected) {
  DockerProblems advice;
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  const auto bridges = socket ? read_docker_bridges(*socket) : socket.error();
  auto rules = firewall::Ruleset::read();
  if (!bridges || !rules) return advice;
  if (expected.dns_address && expected.dns_address->is_v4()) {
    advice = advise_on_dns(*bridges, *expected.dns_address);
  }
  if (expected.has_vips) advise_on_masquerading(*rules, *bridges, expected.masqueraded, advice);
  return advice;
}

}  // namespace muster::host
