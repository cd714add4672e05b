#include "daemon/self_test/firewall_checks.hpp"

#include <algorithm>
#include <netinet/in.h>  // must precede the kernel's headers
#include <set>

#include <linux/netfilter.h>

#include "base/io/rtnetlink.hpp"
#include "base/io/state_file.hpp"
#include "base/text.hpp"
#include "network/core/addresses.hpp"
#include "network/io/firewall/firewall_trace.hpp"
#include "network/io/uplinks.hpp"

namespace muster::daemon::self_test {
namespace {

namespace firewall = network::firewall;
using firewall::Stage;

/// More bridges rarely have different rules.
constexpr std::size_t kMaxContainerSources = 8;

/// A client, with the interface on which its packets arrive. A host process has none.
struct Client {
  IpAddress address;
  std::string interface = {};
};

std::string describe(const firewall::ChainName& chain) {
  return "firewall chain " + chain.family + ' ' + chain.table + ' ' + chain.chain;
}

/// Returns another host address in the subnet of a bridge's address.
IpAddress neighbor_of(const IpAddress& address) {
  const auto next = [](auto bytes) {
    bytes.back() = static_cast<std::uint8_t>(bytes.back() ^ 3U);
    return IpAddress{bytes};
  };
  return address.is_v4() ? next(address.v4()) : next(address.v6());
}

/// Returns one container on the overlay network, and one on each local bridge that has any.
std::vector<Client> find_containers(netlink::Socket& socket, const IpAddress& node) {
  std::vector<Client> clients;
  const auto veths = rtnl::links(socket, "veth");
  if (!veths) return clients;
  std::set<std::uint32_t> bridges;
  for (const rtnl::Link& link : *veths) {
    if (!link.has_carrier) continue;
    if (link.master != 0) bridges.insert(link.master);
    const auto address = network::parse_container_interface(link.name);
    if (address && clients.empty()) clients.push_back({*address, link.name});
  }
  if (bridges.empty()) return clients;
  const auto uplinks = network::find_uplink_bridges(node);
  for (const std::uint32_t index : bridges) {
    const auto bridge = rtnl::find_link(socket, index);
    const auto addresses = rtnl::addresses(socket, std::nullopt, index);
    if (!uplinks || !bridge || !*bridge || !addresses) continue;
    const rtnl::Link& link = **bridge;
    if (link.kind != "bridge" || std::ranges::count(*uplinks, link.name) > 0) continue;
    for (const rtnl::Address& one : *addresses) {
      if (one.address.is_link_local() || clients.size() == kMaxContainerSources) continue;
      clients.push_back({neighbor_of(one.address), link.name});
    }
  }
  return clients;
}

using Obstacle = std::optional<std::string>;

/// Follows connections from clients through VIPs to backends, and their responses.
class PathTracer {
 public:
  PathTracer(netlink::Socket& routes, firewall::Ruleset& ruleset, const FirewallInput& input)
      : routes_{routes}, ruleset_{ruleset}, input_{input} {}

  /// Returns an obstacle if no client of the VIP's family can reach any of its backends.
  Obstacle find_obstacle(const std::vector<Client>& clients,
                         const lb::Balancer::VipSample& sample) {
    Obstacle obstacle;
    for (const Client& client : clients) {
      if (client.address.family() != sample.vip.endpoint.address.family()) continue;
      for (const Endpoint& backend : sample.backends) {
        const auto flow = make_flow(client, sample.vip, backend);
        if (!flow) return std::nullopt;
        obstacle = client.interface.empty() ? from_host(*flow) : from_container(*flow);
        if (!obstacle) return std::nullopt;
      }
    }
    return obstacle;
  }

 private:
  struct Flow {
    firewall::Packet original;
    firewall::Packet translated;
    firewall::Packet response;
    std::string backend_link;  // `lo` for a backend on this host
  };

  /// Returns nothing if the backend has no route.
  std::optional<Flow> make_flow(const Client& client, const Vip& vip, const Endpoint& backend) {
    const auto route = rtnl::route_to(routes_, backend.address);
    const auto link = route ? rtnl::find_link(routes_, route->link) : route.error();
    if (!link || !*link) return std::nullopt;
    const firewall::Packet original{.source = client.address,
                                    .destination = vip.endpoint.address,
                                    .in = client.interface,
                                    .protocol = vip.protocol,
                                    .port = vip.endpoint.port.number()};
    Flow flow{original, original, original, route->type == RTN_LOCAL ? "lo" : (*link)->name};
    flow.translated.destination = backend.address;
    flow.translated.port = backend.port.number();
    flow.translated.before_dnat = vip.endpoint.address;
    flow.response = flow.translated;
    std::swap(flow.response.source, flow.response.destination);
    flow.response.in = flow.backend_link;
    flow.response.is_response = true;
    return flow;
  }

  Obstacle blocks(firewall::Packet packet, std::uint32_t hook, Stage stage, std::string out = {}) {
    packet.out = std::move(out);
    const auto chain = ruleset_.find_blocking_chain(packet, hook, stage);
    if (!chain) return std::nullopt;
    return describe(*chain) + (packet.is_response ? " blocks the responses" : " blocks them");
  }

  /// Depending on the driver, the output hook sees the backend's interface or the VIP's.
  Obstacle blocks_output(const Flow& flow, const firewall::Packet& packet, Stage stage) {
    if (!blocks(packet, NF_INET_LOCAL_OUT, stage, flow.backend_link)) return std::nullopt;
    return blocks(packet, NF_INET_LOCAL_OUT, stage, "lo");
  }

  /// Only the nft driver needs conntrack to reverse the translation.
  Obstacle blocks_arrival(const firewall::Packet& response) {
    const bool needs_conntrack = input_.driver == "nft" && response.in != "lo";
    auto obstacle = blocks(response, NF_INET_PRE_ROUTING, Stage::any);
    if (obstacle || !needs_conntrack) return obstacle;
    return blocks(response, NF_INET_PRE_ROUTING, Stage::before_conntrack);
  }

  Obstacle from_host(const Flow& flow) {
    // With the bpf driver, a host's packets never have the VIP as their destination.
    Obstacle found = input_.driver == "bpf"
                         ? std::nullopt
                         : blocks_output(flow, flow.original, Stage::before_translation);
    if (!found) found = blocks_output(flow, flow.translated, Stage::after_translation);
    if (!found)
      found = blocks(flow.translated, NF_INET_POST_ROUTING, Stage::any, flow.backend_link);
    if (!found && flow.backend_link == "lo") {
      firewall::Packet arriving = flow.translated;
      arriving.in = "lo";
      found = blocks(arriving, NF_INET_LOCAL_IN, Stage::any);
    }
    if (!found) found = blocks_arrival(flow.response);
    return found ? found : blocks(flow.response, NF_INET_LOCAL_IN, Stage::any);
  }

  Obstacle from_container(const Flow& flow) {
    Obstacle found = blocks(flow.original, NF_INET_PRE_ROUTING, Stage::before_translation);
    // IPVS takes the packet in the input hook, and sends it like one of the host's.
    const bool uses_ipvs = input_.driver == "ipvs";
    const firewall::Packet& packet = uses_ipvs ? flow.original : flow.translated;
    if (!found) found = blocks(packet, NF_INET_PRE_ROUTING, Stage::after_translation);
    if (found) return found;
    if (uses_ipvs || flow.backend_link == "lo") return blocks(packet, NF_INET_LOCAL_IN, Stage::any);
    found = blocks_forwarding(packet, flow.backend_link);
    if (found) return found;
    // The response is addressed to the node if the connection was masqueraded.
    firewall::Packet masqueraded = flow.response;
    for (const IpAddress& source : input_.sources) {
      if (source.family() == masqueraded.source.family()) masqueraded.destination = source;
    }
    if (blocks_arrival(masqueraded)) found = blocks_arrival(flow.response);
    return found ? found : blocks_forwarding(flow.response, packet.in);
  }

  Obstacle blocks_forwarding(const firewall::Packet& packet, const std::string& out) {
    const std::string setting = packet.source.is_v4() ? "net/ipv4/conf/" + packet.in + "/forwarding"
                                                      : "net/ipv6/conf/all/forwarding";
    if (const auto value = read_text("/proc/sys/" + setting); value && trim(*value) == "0") {
      return "the sysctl " + setting + " is 0";
    }
    const auto found = blocks(packet, NF_INET_FORWARD, Stage::any, out);
    return found ? found : blocks(packet, NF_INET_POST_ROUTING, Stage::any, out);
  }

  netlink::Socket& routes_;
  firewall::Ruleset& ruleset_;
  const FirewallInput& input_;
};

std::string generic_advice(const IpAddress& address) {
  return "look for " + address.to_string() +
         " in `nft list ruleset`, `iptables-legacy-save` and `ip route show table all`";
}

/// Returns a failure if this host has no usable route to any backend of a VIP. The kernel drops
/// such packets before conntrack records them, so outlier detection cannot notice.
std::optional<Check> find_unroutable_vip(netlink::Socket& routes, const FirewallInput& input) {
  const auto is_unroutable = [&](const Endpoint& backend) {
    const IpAddress& address = backend.address;
    if (rtnl::route_to(routes, address)) return false;
    // A routing rule for the node's address can still provide a route.
    const auto source = std::ranges::find(input.sources, address.family(), &IpAddress::family);
    return source != input.sources.end() && !rtnl::route_to(routes, address, 0, *source);
  };
  for (const lb::Balancer::VipSample& sample : input.vips) {
    if (sample.backends.empty() || !std::ranges::all_of(sample.backends, is_unroutable)) continue;
    return Check::failure("Connections from this host to the backends of " + sample.label +
                          " fail: there is no usable route; see `ip rule` and `ip route get " +
                          sample.backends.front().address.to_string() + '`');
  }
  return std::nullopt;
}

}  // namespace

Round check_firewall_paths(const FirewallInput& input) {
  if (input.sources.empty() || input.vips.empty()) return {};
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  auto ruleset = routes ? firewall::Ruleset::read(firewall::Hooks::all) : routes.error();
  if (!ruleset) {
    return {{Path::backends,
             Check::skipped("cannot read the firewall rules: " + ruleset.error().message())}};
  }
  PathTracer tracer{*routes, *ruleset, input};
  const auto check = [&](const std::vector<Client>& clients, const std::string& subject,
                         const std::string& fix) {
    for (const lb::Balancer::VipSample& sample : input.vips) {
      if (const auto obstacle = tracer.find_obstacle(clients, sample)) {
        return Check::failure(subject + ' ' + sample.label + " fail: " + *obstacle + "; " + fix);
      }
    }
    return Check{};
  };
  std::vector<Client> host;
  host.reserve(input.sources.size());
  for (const IpAddress& source : input.sources) host.push_back({source});
  Round round;
  const auto unroutable = find_unroutable_vip(*routes, input);
  round[Path::backends] = unroutable ? *unroutable
                                     : check(host, "Connections from this host to the backends of",
                                             "exempt this traffic in that chain");
  if (const auto containers = find_containers(*routes, input.sources.front());
      !containers.empty()) {
    round[Path::container_vip] =
        check(containers, "Connections from containers on this node to",
              "allow this traffic; lb.forward_accept = true does that in forward chains");
  }
  return round;
}

std::optional<std::string> find_routing_obstacle(const IpAddress& address) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes || rtnl::route_to(*routes, address)) return std::nullopt;
  return "a routing rule or route rejects them; see `ip rule` and `ip route get " +
         address.to_string() + '`';
}

std::string explain_local_failure(const Endpoint& listener) {
  if (auto obstacle = find_routing_obstacle(listener.address)) return *std::move(obstacle);
  auto ruleset = firewall::Ruleset::read(firewall::Hooks::all);
  const firewall::Packet packet{listener.address, listener.address,      "lo", "lo",
                                Protocol::udp,    listener.port.number()};
  for (const std::uint32_t hook : {NF_INET_LOCAL_OUT, NF_INET_PRE_ROUTING, NF_INET_LOCAL_IN}) {
    const auto chain =
        ruleset ? ruleset->find_blocking_chain(packet, hook, Stage::any) : std::nullopt;
    if (chain) return describe(*chain) + " blocks them; exempt this traffic in that chain";
  }
  return generic_advice(listener.address);
}

Check judge_vip_failure(const Vip& probe, const Endpoint& backend, const FirewallInput& input) {
  const Family family = backend.address.family();
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  auto ruleset = routes ? firewall::Ruleset::read(firewall::Hooks::all) : routes.error();
  if (!ruleset) return Check::failure(generic_advice(probe.endpoint.address));
  PathTracer tracer{*routes, *ruleset, input};
  const std::vector<Client> host{{backend.address}};
  const Obstacle obstacle = tracer.find_obstacle(host, {probe, {}, {backend}});
  if (!obstacle) {
    const auto chain = ruleset->find_default_drop(family, NF_INET_LOCAL_OUT);
    return chain ? Check::skipped(describe(*chain) + " may drop the probe by default")
                 : Check::failure(generic_advice(probe.endpoint.address));
  }
  const auto is_blocked = [&](const lb::Balancer::VipSample& sample) {
    return sample.vip.protocol == probe.protocol && tracer.find_obstacle(host, sample).has_value();
  };
  return std::ranges::any_of(input.vips, is_blocked)
             ? Check::failure(*obstacle + "; exempt this traffic in that chain")
             : Check::skipped("a firewall rule blocks the probe, but no app's VIP");
}

}  // namespace muster::daemon::self_test
