#include "daemon/self_test/traffic.hpp"

#include <algorithm>
#include <set>

#include "base/io/firewall/obstacle.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/text.hpp"
#include "network/core/addresses.hpp"
#include "network/io/overlay/tunnel.hpp"

namespace muster::daemon::self_test {
namespace {

/// These limit the work of one round, which evaluates all rules for each client and backend.
constexpr std::size_t kMaxContainerClients = 8;
constexpr std::size_t kMaxExplainedFlows = 32;
constexpr std::size_t kMaxExplainedBackends = 4;
constexpr Port kNameServerPort = *Port::from(53);

struct Client {
  IpAddress address;
  std::string link = {};  // empty for a process on this host
  bool is_bridged = false;
  std::optional<Port> port = {};
};

bool is_in_any(const std::vector<Prefix>& ranges, const IpAddress& address) {
  return std::ranges::any_of(ranges, [&](const Prefix& range) { return range.contains(address); });
}

IpAddress next_address(const IpAddress& address) {
  return network::v4_from_number(network::v4_to_number(address) + 1);
}

/// Returns one overlay container, and the first address of each bridge that has containers.
std::vector<Client> typical_containers() {
  std::map<std::uint32_t, Client> by_bridge;
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  const auto veths = socket ? rtnl::links(*socket, "veth") : socket.error();
  if (!veths) return {};
  for (const rtnl::Link& link : *veths) {
    if (!link.has_carrier || by_bridge.contains(link.master) ||
        by_bridge.size() == kMaxContainerClients)
      continue;
    if (const auto address = network::parse_container_interface(link.name)) {
      by_bridge.emplace(link.master, Client{*address, link.name});
    } else if (link.master != 0) {
      const auto bridge = rtnl::find_link(*socket, link.master);
      const auto own = rtnl::addresses(*socket, Family::v4, link.master);
      if (!bridge || !*bridge || !own || own->empty()) continue;
      by_bridge.emplace(link.master,
                        Client{next_address(own->front().address), (*bridge)->name, true});
    }
  }
  std::vector<Client> clients;
  clients.reserve(by_bridge.size());
  for (const auto& [bridge, client] : by_bridge) clients.push_back(client);
  return clients;
}

class Explainer {
 public:
  explicit Explainer(const TrafficPlan& plan) : plan_{plan} {}

  std::optional<std::string> explain(const Client& client, const Vip& to,
                                     const std::vector<Endpoint>& backends) {
    if (client.address.family() != to.endpoint.address.family()) return std::nullopt;
    // Other bridges than Docker's are often routed, which this node cannot see.
    const bool is_docker = client.link == "docker0" || client.link.starts_with("br-");
    const bool needs_source_nat =
        is_docker && client.address.is_v4() && !is_in_any(plan_.outside_clients, client.address);
    const std::size_t step = (backends.size() + kMaxExplainedBackends - 1) / kMaxExplainedBackends;
    for (std::size_t i = 0; i < backends.size(); i += step) {
      auto obstacle =
          finder_.find({to.protocol, client.address, to.endpoint, backends[i], client.port,
                        client.link, plan_.uses_ipvs, needs_source_nat, plan_.has_forward_accept});
      if (obstacle) return obstacle;
    }
    return std::nullopt;
  }

  /// Tries the client's connections to the sampled VIPs and to DNS, and one from another node.
  bool predicts_obstacle(const Client& client) {
    for (const auto& [vip, targets] : plan_.vips) {
      if (explain(client, vip, targets.backends)) return true;
    }
    if (client.link.empty()) return false;
    const auto blocks = [this](const Client& from, const IpAddress& address) {
      const Endpoint to{address, kNameServerPort};
      return explain(from, {Protocol::udp, to}, {to}).has_value();
    };
    if (plan_.docker_dns && client.is_bridged && blocks(client, *plan_.docker_dns)) return true;
    if (!is_in_any(plan_.overlay_ranges, client.address)) return false;
    const auto route = firewall::find_egress(client.address);
    return (route && route->source && blocks(client, *route->source)) ||
           blocks({next_address(client.address), network::kTunnelDevice}, client.address);
  }

 private:
  const TrafficPlan& plan_;
  firewall::ObstacleFinder finder_;
};

/// Returns no backends for a flow that a firewall may block on purpose, such as one from another
/// host to a VIP, or one from a container to a service of the host.
lb::Balancer::VipTargets find_targets(const TrafficPlan& plan, const FailedFlow& flow,
                                      const firewall::Egress& client) {
  const Endpoint& to = flow.destination.endpoint;
  const bool is_container =
      client.kind == "bridge" || network::parse_container_interface(client.link);
  const auto vip = plan.vips.find(flow.destination);
  if (vip != plan.vips.end() && (is_container || client.link == "lo")) return vip->second;
  const auto server = firewall::find_egress(to.address);
  if (!server || !(is_container || client.kind == "vxlan")) return {};
  const bool is_expected =
      server->link == "lo" ? to.port == kNameServerPort && !is_in_any(plan.vip_ranges, to.address)
                           : is_in_any(plan.overlay_ranges, to.address);
  return is_expected ? lb::Balancer::VipTargets{to_string(to), {to}} : lb::Balancer::VipTargets{};
}

}  // namespace

Observation observe_traffic(const TrafficPlan& plan) {
  Observation seen;
  std::vector<Client> clients;
  if (!plan.vips.empty() || !plan.overlay_ranges.empty()) clients = typical_containers();
  if (!clients.empty()) seen.round[Path::container_vip] = {};
  if (!plan.vips.empty()) {
    seen.round[Path::backends] = {};
    for (const IpAddress& source : plan.sources) clients.push_back({source});
  }
  std::vector<Prefix> watched;
  if (!clients.empty()) {
    Explainer explainer{plan};
    seen.has_suspicion = std::ranges::any_of(
        clients, [&](const Client& one) { return explainer.predicts_obstacle(one); });
  }
  if (seen.has_suspicion) {
    watched = plan.vip_ranges;
    watched.insert(watched.end(), plan.overlay_ranges.begin(), plan.overlay_ranges.end());
    if (plan.docker_dns) watched.push_back(Prefix::whole(*plan.docker_dns));
  }
  if (auto flows = watch_flows(watched)) {
    seen.flows = *std::move(flows);
  } else {
    for (auto& [path, check] : seen.round) {
      check = Check::skipped("cannot observe traffic with nftables: " + flows.error().message());
    }
  }
  return seen;
}

Round explain_failures(const TrafficPlan& plan, const Observation& observation) {
  Explainer explainer{plan};
  std::set<std::pair<IpAddress, Vip>> explained;
  std::map<Path, std::map<std::string, std::set<std::string>>> failures;  // destinations by cause
  for (const FailedFlow& flow : observation.flows) {
    const auto route = firewall::find_egress(flow.client.address);
    if (!route || explained.size() == kMaxExplainedFlows) continue;
    const auto [label, backends] = find_targets(plan, flow, *route);
    if (backends.empty() || !explained.emplace(flow.client.address, flow.destination).second)
      continue;
    const bool is_host = route->link == "lo";
    const Client client{flow.client.address, is_host ? "" : route->link, route->kind == "bridge",
                        flow.client.port};
    if (const auto obstacle = explainer.explain(client, flow.destination, backends)) {
      failures[is_host ? Path::backends : Path::container_vip][*obstacle].insert(label);
    }
  }
  Round round = observation.round;
  for (const auto& [path, causes] : failures) {
    const std::string clients = path == Path::backends ? "this host" : "containers";
    round[path] = Check::failure(join(causes, ". ", [&clients](const auto& cause) {
      const std::vector<std::string> labels{cause.second.begin(), cause.second.end()};
      return "Connections from " + clients + " to " + some_of(labels, kMaxListed) +
             " fail: " + cause.first;
    }));
  }
  return round;
}

}  // namespace muster::daemon::self_test
