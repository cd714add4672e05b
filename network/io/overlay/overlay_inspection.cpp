#include "network/io/overlay/overlay_inspection.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "network/io/overlay/removal.hpp"
#include "network/io/state_directory.hpp"

namespace muster::network {
namespace {

std::vector<ContainerFile> read_container_files(const std::string& path) {
  if (path.empty()) return {};
  const auto directory = StateDirectory::open(path);
  return directory ? directory->containers() : std::vector<ContainerFile>{};
}

void add_link_problems(const ContainerLinks& links, std::vector<PathProblem>& problems) {
  if (!links.error.empty()) problems.push_back({links.error, "restart the container"});
  std::vector<std::string> down;
  for (const LocalContainer& container : links.containers) {
    if (!container.has_carrier) down.push_back(container.address.to_string());
  }
  if (down.empty()) return;
  problems.push_back({"the network interface is down inside container " + abbreviated_list(down),
                      "restart the container"});
}

}  // namespace

Inspection inspect_overlay(const OverlaySpec& spec, bool tunnel_works) {
  Inspection inspection;
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return inspection;
  auto links = repair_container_links(*socket, spec.node, read_container_files(spec.directory));
  if (!links) return inspection;
  const std::vector<LocalContainer>& containers = links->containers;
  inspection.routing = check_forwarding(spec.node, spec.plan.self, containers);
  add_link_problems(*links, inspection.routing);
  if (tunnel_works) {
    std::ranges::move(check_policy_routing(*socket, spec.node, spec.plan, containers),
                      std::back_inserter(inspection.routing));
  }
  if (!spec.node.direct_interface.empty()) {
    inspection.direct = check_direct_routing(
        spec.node, FirewallCheck{.self = spec.plan.self, .forward_accept = spec.forward_accept});
  }
  inspection.links = *std::move(links);
  return inspection;
}

}  // namespace muster::network
