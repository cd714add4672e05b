#include "cli/trace/container_path.hpp"

#include <algorithm>
#include <net/if.h>
#include <utility>

#include "api/cluster.hpp"
#include "base/container_network.hpp"
#include "base/io/local_addresses.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/trace/probe.hpp"
#include "network/core/addresses.hpp"

namespace muster::cli {
namespace {

bool is_in_prefix(const IpAddress& address, const std::string& text) {
  const auto prefix = Prefix::parse(text);
  return prefix && prefix->contains(address);
}

/// Returns the node's subnet that contains the address.
std::optional<Prefix> find_subnet(const IpAddress& address, const api::Network& network,
                                  const api::NetworkNode& node) {
  const auto prefix6 = Prefix::parse(*network.subnet6);
  for (const std::string& text : node.subnets) {
    auto subnet = Prefix::parse(text);
    if (subnet && !address.is_v4() && prefix6) subnet = subnet6_of(*prefix6, *subnet);
    if (subnet && subnet->contains(address)) return subnet;
  }
  return std::nullopt;
}

constexpr std::uint16_t kDiscardPort = 9;  // closed in almost every container

/// The kernel does not list a bridge's addresses, so only a response proves that one is in use.
void trace_docker_link(const IpAddress& address, const host::DockerBridge& bridge,
                       TraceReport& report) {
  const Probe probe = connect_to({{address, *Port::from(kDiscardPort)}}, kConnectLimit).front();
  const bool responds = probe.accepted || probe.is_refused;
  report.check(
      responds, "link",
      (responds ? "a Docker container has the address " : "no Docker container responds at ") +
          address.to_string() + " on bridge " + bridge.name);
}

/// Reports a route of another program that captures the address of a remote container. muster's
/// routes to other nodes all have a gateway.
bool is_diverted(const IpAddress& address, TraceReport& report) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  const auto route = socket ? rtnl::route_to(*socket, address) : socket.error();
  if (!route || route->gateway || route->type != RTN_UNICAST) return false;
  const auto link = rtnl::find_link(*socket, route->link);
  if (!link || !*link || (*link)->kind == "vxlan") return false;
  report.add(Verdict::bad, "tunnel",
             "another program's route sends " + address.to_string() + " to interface " +
                 (*link)->name +
                 " instead of the overlay network; give that interface a subnet "
                 "outside the network");
  return true;
}

/// Addresses on Docker's bridges repeat on every node, so only local tasks count.
void identify_docker_task(const Target& target, const IpAddress& address, TraceReport& report) {
  for (const IpAddress& own : local_addresses()) {
    const std::string path = "/v1/tasks?node=" + escaped(own.to_string());
    for (const api::Task& task : fetch_or_empty<api::Tasks>(target, path)) {
      if (!std::ranges::contains(task.addresses, address.to_string())) continue;
      return report.add(Verdict::good, "task", task.id + " of app " + task.name);
    }
  }
  report.add(Verdict::unknown, "task", "Mesos reports no task with this address on this node");
}

}  // namespace

ContainerTracer::ContainerTracer(api::Networks overlay) : overlay_{std::move(overlay)} {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  auto bridges = socket ? host::read_docker_bridges(*socket) : socket.error();
  if (bridges) docker_bridges_ = *std::move(bridges);
}

const host::DockerBridge* ContainerTracer::docker_bridge_of(const IpAddress& address) const {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (docker_bridges_.empty() || !socket) return nullptr;
  const auto route = rtnl::route_to(*socket, address);
  if (!route || route->type != RTN_UNICAST || route->gateway) return nullptr;
  const auto found = std::ranges::find_if(docker_bridges_, [&route](const auto& bridge) {
    return ::if_nametoindex(bridge.name.c_str()) == route->link;
  });
  return found == docker_bridges_.end() ? nullptr : &*found;
}

const api::Network* ContainerTracer::network_of(const IpAddress& address) const {
  for (const api::Network& network : overlay_.networks) {
    if (is_in_prefix(address, network.subnet) || is_in_prefix(address, *network.subnet6)) {
      return &network;
    }
  }
  return nullptr;
}

void ContainerTracer::trace(const IpAddress& address, TraceReport& report) {
  const api::Network* const network = network_of(address);
  const host::DockerBridge* const bridge = docker_bridge_of(address);
  if (network == nullptr) {
    if (bridge != nullptr) trace_docker_link(address, *bridge, report);
    return;
  }
  const std::string membership = address.to_string() + " belongs to network " + network->name;
  for (const api::NetworkNode& node : network->nodes) {
    const auto subnet = find_subnet(address, *network, node);
    if (!subnet) continue;
    if (!traced_nodes_.insert(node.address).second) return;
    const bool local = node.address == overlay_.address;
    report.add(Verdict::good, "network",
               membership + ", subnet " + subnet->to_string() + " on " +
                   (local ? "this node" : node.address));
    if (node.path.has_value()) {
      report.add(Verdict::good, "path",
                 node.path->type + " to " + node.address + ": " + node.path->detail);
    }
    if (!local && !is_diverted(address, report)) trace_tunnel(node, report);
    if (!local) return;
    if (bridge != nullptr) return trace_docker_link(address, *bridge, report);
    const std::string link = network::container_interface(network::embedded_v4(address));
    const bool exists = ::if_nametoindex(link.c_str()) != 0;
    return report.check(exists, "link",
                        exists ? "interface " + link + " connects to the container"
                               : "no container on this node has this address");
  }
  report.add(Verdict::bad, "network",
             membership + ", but its subnet is not assigned to any node (see `muster networks`)");
}

void ContainerTracer::trace_tunnel(const api::NetworkNode& node, TraceReport& report) const {
  const auto add = [&report](Verdict verdict, const std::string& message) {
    report.add(verdict, "tunnel", message);
  };
  if (!overlay_.works) {
    add(Verdict::bad, "not working on this node: " + join(overlay_.problems));
  } else if (node.host_down) {
    add(Verdict::bad, "host " + node.address + " is down");
  } else if (!node.takes_part) {
    add(Verdict::unknown,
        "the daemon on " + node.address +
            " is not taking part in the network; its containers may be unreachable");
  } else if (!node.full_sized) {
    add(Verdict::unknown, node.address +
                              " has not responded through the tunnel yet; check that UDP port " +
                              std::to_string(overlay_.port) + " is open between the nodes");
  } else {
    add(Verdict::good,
        "to " + node.address + ", MTU " + std::to_string(node.mtu) + " bytes" +
            (*node.full_sized ? "" : ": the path MTU is smaller than the MTU of the interfaces"));
  }
}

void check_container(const Target& target, ContainerTracer& tracer, const IpAddress& address,
                     TraceReport& report) {
  tracer.trace(address, report);
  if (tracer.docker_bridge_of(address) != nullptr) identify_docker_task(target, address, report);
}

}  // namespace muster::cli
