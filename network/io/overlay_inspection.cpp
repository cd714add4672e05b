#include "network/io/overlay_inspection.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "network/io/folder.hpp"
#include "network/io/removal.hpp"

namespace muster::network {
namespace {

std::vector<ContainerFile> read_container_files(const std::string& directory) {
  if (directory.empty()) return {};
  const auto folder = Folder::open(directory);
  return folder ? folder->containers() : std::vector<ContainerFile>{};
}

void add_link_problems(const ContainerLinks& links, std::vector<PathProblem>& problems) {
  if (!links.error.empty()) problems.push_back({links.error, "restart the container"});
  std::vector<std::string> down;
  for (const LocalContainer& container : links.containers) {
    if (!container.has_carrier) down.push_back(container.address.to_string());
  }
  if (down.empty()) return;
  problems.push_back(
      {"the network interface is down inside container " + some_of(down), "restart the container"});
}

}  // namespace

Inspection inspect_overlay(const OverlayWish& wish, bool tunnel_works) {
  Inspection inspection;
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return inspection;
  auto links = repair_container_links(*socket, wish.node, read_container_files(wish.folder));
  if (!links) return inspection;
  const std::vector<LocalContainer>& containers = links->containers;
  inspection.routing = check_forwarding(wish.node, wish.plan.self, containers);
  add_link_problems(*links, inspection.routing);
  if (tunnel_works) {
    std::ranges::move(check_policy_routing(*socket, wish.node, wish.plan, containers),
                      std::back_inserter(inspection.routing));
  }
  const auto& peers = wish.plan.members;
  auto firewall = check_firewall(
      wish.node, {.self = wish.plan.self,
                  .peer = peers.empty() ? std::nullopt : std::optional{peers.front()},
                  .tunnel_port = wish.plan.port,
                  .agent_port = wish.agent_port,
                  .host_ports = std::ranges::any_of(containers, &LocalContainer::has_host_ports),
                  .suggest_option = wish.suggest_forward_accept});
  if (firewall) inspection.firewall = *std::move(firewall);
  inspection.links = *std::move(links);
  return inspection;
}

}  // namespace muster::network
