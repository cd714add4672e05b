#include "cli/trace/container_path.hpp"

#include <net/if.h>

#include "base/container_network.hpp"
#include "cli/ask.hpp"
#include "cli/trace/probe.hpp"
#include "network/core/addresses.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr Duration kContainerConnectLimit{3000};  // a SYN and one retransmission

bool lies_in(const IpAddress& address, const std::string& prefix) {
  const auto range = Prefix::parse(prefix);
  return range && range->contains(address);
}

/// The part of its node that the address is in; empty: none.
std::string part_with(const IpAddress& address, const json::value& network,
                      const json::value& node) {
  const auto prefix6 = Prefix::parse(text(network, "subnet6"));
  for (const json::value& one : list(node, "subnets")) {
    auto subnet = Prefix::parse(one.is_string() ? std::string_view{one.get_string()} : "");
    if (subnet && !address.is_v4() && prefix6) subnet = subnet6_of(*prefix6, *subnet);
    if (subnet && subnet->contains(address)) return subnet->to_string();
  }
  return {};
}

}  // namespace

const json::value* ContainerWays::network_of(const IpAddress& address) const {
  for (const json::value& network : list(networks_, "networks")) {
    if (lies_in(address, text(network, "subnet")) || lies_in(address, text(network, "subnet6"))) {
      return &network;
    }
  }
  return nullptr;
}

void ContainerWays::trace(const IpAddress& address, Steps& steps) {
  const json::value* const network = network_of(address);
  if (network == nullptr) return;
  const std::string who = address.to_string();
  const std::string name = text(*network, "name");
  for (const json::value& node : list(*network, "nodes")) {
    const std::string part = part_with(address, *network, node);
    if (part.empty()) continue;
    const std::string at = text(node, "address");
    if (!traced_.insert(at).second) return;
    const bool here = at == text(networks_, "address");
    steps.say(Verdict::good, "network",
              who + " belongs to network " + name + ", subnet " + part + " on " +
                  (here ? "this node" : at));
    if (!here) return trace_tunnel(node, at, steps);
    const std::string link = network::container_interface(network::embedded_v4(address));
    const bool there = ::if_nametoindex(link.c_str()) != 0;
    return steps.check(there, "link",
                       there ? "interface " + link + " connects to the container"
                             : "no container on this node has this address");
  }
  steps.say(Verdict::bad, "network",
            who + " belongs to network " + name +
                ", but its subnet is not assigned to any node (see `muster networks`)");
}

void ContainerWays::trace_tunnel(const json::value& node, const std::string& at, Steps& steps) {
  if (!is_true(networks_, "works")) {
    return steps.say(Verdict::bad, "tunnel",
                     "not working on this node: " + text(networks_, "problems"));
  }
  if (is_true(node, "host_down"))
    return steps.say(Verdict::bad, "tunnel", "host " + at + " is down");
  if (!is_true(node, "takes_part")) {
    return steps.say(Verdict::unknown, "tunnel",
                     "the daemon on " + at +
                         " is not taking part in the network; its containers may be unreachable");
  }
  const json::value* const whole = cli::at(node, "full_sized");
  if (whole == nullptr || !whole->is_bool()) {
    return steps.say(Verdict::unknown, "tunnel",
                     at + " has not responded through the tunnel yet; check that UDP port " +
                         text(networks_, "port") + " is open between the nodes");
  }
  steps.say(
      Verdict::good, "tunnel",
      "to " + at + ", MTU " + text(node, "mtu") + " bytes" +
          (whole->get_bool() ? "" : ": the path MTU is smaller than the MTU of the interfaces"));
}

int trace_container(ContainerWays& ways, const std::string& what, Steps& steps) {
  constexpr std::uint16_t kAny = 9;
  const auto whole = Endpoint::parse(what);
  const auto alone = IpAddress::parse(what);
  const Endpoint to = whole ? *whole : Endpoint{*alone, *Port::from(kAny)};
  ways.trace(to.address, steps);
  const Probe route = route_to(to);
  steps.check(route.accepted, "route",
              route.accepted ? "to " + to.address.to_string() + " from " + route.source
                             : "no route to " + to.address.to_string() + ": " + route.error);
  if (!whole) {
    steps.say(Verdict::unknown, "connect",
              "skipped: no port given; use " + what + ":PORT to test a connection");
    return steps.finish();
  }
  const Probe probe = connect_to({to}, kContainerConnectLimit).front();
  steps.check(probe.accepted, "connect",
              to_string(to) + (probe.accepted ? " connected in " + took(probe.milliseconds)
                                              : ": " + probe.error));
  return steps.finish();
}

}  // namespace muster::cli
