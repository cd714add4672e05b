#include "cli/trace/container_path.hpp"

#include <net/if.h>

#include "base/container_network.hpp"
#include "base/text.hpp"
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

}  // namespace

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
  if (network == nullptr) return;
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
    if (!local) return trace_tunnel(node, report);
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

int trace_container(ContainerTracer& tracer, const std::string& destination, TraceReport& report) {
  constexpr std::uint16_t kAnyPort = 9;  // a route lookup needs a port, but sends nothing
  const auto endpoint = Endpoint::parse(destination);
  const Endpoint to =
      endpoint ? *endpoint : Endpoint{*IpAddress::parse(destination), *Port::from(kAnyPort)};
  tracer.trace(to.address, report);
  const Probe route = route_to(to);
  report.check(route.accepted, "route",
               route.accepted ? "to " + to.address.to_string() + " from " + route.source
                              : "no route to " + to.address.to_string() + ": " + route.error);
  if (endpoint) {
    const Probe probe = connect_to({to}, kConnectLimit).front();
    report.check(probe.accepted, "connect", describe_connection(to, probe));
  } else {
    report.add(Verdict::unknown, "connect",
               "skipped: no port given; use " + destination + ":PORT to test a connection");
  }
  return report.finish();
}

}  // namespace muster::cli
