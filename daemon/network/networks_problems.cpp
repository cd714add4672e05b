#include <algorithm>

#include "daemon/health/lost_nodes.hpp"
#include "daemon/network/networks.hpp"
#include "network/io/removal.hpp"

// The overlay's problems, as `muster status`, `muster networks` and `muster check` show them.
namespace muster::daemon {
namespace {

void add_path_problems(const std::vector<network::PathProblem>& found,
                       std::vector<std::string>& problems) {
  for (const network::PathProblem& one : found)
    problems.push_back(one.description + "; " + one.remedy);
}

void add_restart_problems(const std::vector<Networks::StaleContainer>& stale,
                          std::vector<std::string>& problems) {
  for (const bool reachable : {false, true}) {
    std::vector<std::string> addresses;
    for (const Networks::StaleContainer& one : stale) {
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

}  // namespace

std::vector<std::string> Networks::problems() const {
  std::vector<std::string> problems;
  if (!is_configured()) return problems;
  if (!config_.node.own()) {
    return {"this node has no address that other nodes can reach; set node.address"};
  }
  add_local_problems(problems);
  add_subnet_problems(problems);
  add_peer_problems(problems);
  return problems;
}

void Networks::add_local_problems(std::vector<std::string>& problems) const {
  const IpAddress own = *config_.node.own();
  if (link_mtu_ == 0 || !has_node_address_) {
    problems.push_back("no local interface has the node address " + own.to_string() +
                       "; if the address has changed, update node.address and restart the daemon");
  }
  if (const auto problem = network::check_mtu(config_.networks.all, own, link_mtu_)) {
    add_path_problems({*problem}, problems);
  }
  if (overlay_ != nullptr) {
    const network::Overlay::Status& kernel = overlay_->status();
    if (!kernel.error.empty()) problems.push_back(kernel.error);
    add_path_problems(kernel.routing_problems, problems);
    add_path_problems(kernel.firewall_problems, problems);
  }
  add_path_problems(agent_problems_, problems);
  if (!dns_error_.empty()) problems.push_back(dns_error_);
  if (!disk_error_.empty()) problems.push_back("cannot write node.json: " + disk_error_);
}

void Networks::add_subnet_problems(std::vector<std::string>& problems) const {
  if (!adoption_error_.empty()) problems.push_back(adoption_error_);
  if (adoption_ != nullptr && !adoption_->error().empty()) {
    problems.push_back(adoption_->error());
  }
  for (const cluster::SubnetKey& key : subnets_.twice()) {
    problems.push_back(
        "DC/OS and muster assigned " + key.subnet.to_string() + " of network " + key.network +
        " to different nodes, so containers on the node that DC/OS chose are unreachable");
  }
  for (const std::string& network : subnets_.full()) {
    problems.push_back("network " + network + " has no free subnet, and a node is waiting for one");
  }
  for (const ContainerNetwork& network : config_.networks.all) {
    if (!own_subnets(network).empty()) continue;
    problems.push_back("this node has no subnet in " + network.subnet.to_string() +
                       " yet, so containers cannot join network " + network.name +
                       "; check that all nodes configure this range");
  }
  add_restart_problems(stale_containers(), problems);
}

void Networks::add_peer_problems(std::vector<std::string>& problems) const {
  std::vector<std::string> down;
  for (const auto& [address, since] : down_since_) {
    if (Clock::now() - since < LostNodes::kGone) down.push_back(address.to_string());
  }
  if (!down.empty()) {
    problems.push_back("containers on " + network::abbreviated_list(down) +
                       " are unreachable, because the host is down");
  }
  std::vector<std::string> unresponsive;
  for (const auto& [address, part] : announcements_) {
    if (paths_.is_unresponsive(address)) unresponsive.push_back(address.to_string());
  }
  if (!unresponsive.empty()) {
    problems.push_back("no response through the tunnel from " +
                       network::abbreviated_list(unresponsive) + "; open UDP port " +
                       std::to_string(config_.networks.port) +
                       " between the nodes, and run `muster check` on both");
  }
  for (const auto& [node, size] : paths_.reduced_mtus()) {
    problems.push_back("packets larger than " + std::to_string(size) + " bytes do not arrive at " +
                       node.to_string() + ": the path MTU is smaller than the interface MTU");
  }
  for (const ContainerNetwork& settings : config_.networks.all) {
    const std::uint32_t here = cluster::settings_of(settings);
    std::string where;  // avoids status(), which is expensive in large clusters
    for (const auto& [address, part] : announcements_) {
      const auto* const announced = part.find(settings.name);
      if (announced == nullptr) continue;
      if (announced->settings == here && part.port == config_.networks.port) continue;
      where += (where.empty() ? "" : ", ") + address.to_string();
    }
    if (!where.empty()) {
      problems.push_back("network " + settings.name + " is configured differently on " + where);
    }
  }
}

}  // namespace muster::daemon
