#include "daemon/network/network_health.hpp"

#include "base/text.hpp"
#include "daemon/gossip/gossip_health.hpp"
#include "daemon/network/overlay_state.hpp"
#include "network/io/overlay/removal.hpp"

namespace muster::daemon {
namespace {

void add_path_problems(const std::vector<network::PathProblem>& found,
                       std::vector<std::string>& problems) {
  for (const network::PathProblem& one : found)
    problems.push_back(one.description + "; " + one.remedy);
}

void add_restart_problems(const std::vector<StaleContainer>& stale,
                          std::vector<std::string>& problems) {
  for (const bool reachable : {false, true}) {
    std::vector<std::string> addresses;
    for (const StaleContainer& one : stale) {
      if (one.reachable == reachable) addresses.push_back(one.address.to_string());
    }
    if (addresses.empty()) continue;
    problems.push_back("local containers " +
                       std::string{reachable ? "still use a range that is no longer configured"
                                             : "are unreachable from other nodes, because their "
                                               "subnet no longer belongs to this node"} +
                       " (" + network::abbreviated_list(addresses) +
                       "); restart the containers that `muster networks` lists");
  }
}

void add_local_problems(const OverlayState& state, std::vector<std::string>& problems) {
  const IpAddress own = *state.config.node.own();
  if (state.link_mtu == 0 || !state.has_node_address) {
    problems.push_back("no local interface has the node address " + own.to_string() +
                       "; if the address has changed, update node.address and restart the daemon");
  }
  if (const auto problem = network::check_mtu(state.config.networks.all, own, state.link_mtu)) {
    add_path_problems({*problem}, problems);
  }
  if (state.overlay != nullptr) {
    const network::Overlay::Status& kernel = state.overlay->status();
    if (!kernel.error.empty()) problems.push_back(kernel.error);
    add_path_problems(kernel.routing_problems, problems);
    if (kernel.direct_problems) add_path_problems(*kernel.direct_problems, problems);
  }
  add_path_problems(state.firewall.problems(), problems);
  add_path_problems(state.agent_problems, problems);
  if (!state.dns_error.empty()) problems.push_back(state.dns_error);
  if (!state.disk_error.empty()) problems.push_back("cannot write node.json: " + state.disk_error);
}

void add_subnet_problems(const OverlayState& state, std::vector<std::string>& problems) {
  if (!state.adoption_error.empty()) problems.push_back(state.adoption_error);
  for (const cluster::SubnetKey& key : state.subnets.conflicts()) {
    problems.push_back(
        "DC/OS and muster assigned " + key.subnet.to_string() + " of network " + key.network +
        " to different nodes, so containers on the node that DC/OS chose are unreachable");
  }
  for (const std::string& network : state.subnets.full()) {
    problems.push_back("network " + network + " has no free subnet, and a node is waiting for one");
  }
  for (const ContainerNetwork& network : state.config.networks.all) {
    if (!state.own_subnets(network).empty()) continue;
    problems.push_back("this node has no subnet in " + network.subnet.to_string() +
                       " yet, so containers cannot join network " + network.name +
                       "; check that all nodes configure this range");
  }
  add_restart_problems(state.stale_containers(), problems);
}

void add_peer_problems(const OverlayState& state, std::vector<std::string>& problems) {
  std::vector<std::string> down;
  for (const auto& [address, since] : state.down_since) {
    if (Clock::now() - since < DownNodes::kRemovedAfter) down.push_back(address.to_string());
  }
  if (!down.empty()) {
    problems.push_back("containers on " + network::abbreviated_list(down) +
                       " are unreachable, because the host is down");
  }
  std::vector<std::string> unresponsive;
  for (const auto& [address, part] : state.announcements) {
    if (state.prober.is_unresponsive(address)) unresponsive.push_back(address.to_string());
  }
  if (!unresponsive.empty()) {
    problems.push_back("no response through the tunnel from " +
                       network::abbreviated_list(unresponsive) + "; open UDP port " +
                       std::to_string(state.config.networks.port) +
                       " between the nodes, and run `muster check` on both");
  }
  for (const auto& [node, size] : state.prober.reduced_mtus()) {
    problems.push_back("packets larger than " + std::to_string(size) + " bytes do not arrive at " +
                       node.to_string() +
                       ": the path MTU is smaller than the interface MTU; correct the MTU of the "
                       "switches and routers between the hosts, or lower that of the hosts");
  }
  for (const ContainerNetwork& settings : state.config.networks.all) {
    const std::uint32_t here = cluster::settings_of(settings);
    std::string where;  // avoids network_status(), which is expensive in large clusters
    for (const auto& [address, part] : state.announcements) {
      const auto* const announced = part.find(settings.name);
      if (announced == nullptr) continue;
      if (announced->settings == here && part.port == state.config.networks.port) continue;
      where += (where.empty() ? "" : ", ") + address.to_string();
    }
    if (!where.empty()) {
      problems.push_back("network " + settings.name + " is configured differently on " + where);
    }
  }
}

}  // namespace

std::vector<std::string> network_problems(const OverlayState& state) {
  std::vector<std::string> problems;
  if (!state.is_configured()) return problems;
  if (!state.config.node.own()) {
    return {"this node has no address that other nodes can reach; set node.address"};
  }
  add_local_problems(state, problems);
  add_subnet_problems(state, problems);
  add_peer_problems(state, problems);
  return problems;
}

void check_networks(const std::vector<std::string>& problems, HealthReport& report) {
  if (!problems.empty()) report.warn("networks", some_of(problems, kMaxListed));
}

}  // namespace muster::daemon
