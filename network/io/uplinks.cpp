#include "network/io/uplinks.hpp"

#include <algorithm>

#include "network/core/node_file.hpp"
#include "network/io/links.hpp"

namespace muster::network {

Result<std::vector<std::string>> find_uplink_bridges(const IpAddress& node) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  const auto bridges = links::bridges(*socket);
  if (!bridges) return bridges.error();
  std::vector<std::string> names;
  if (bridges->empty()) return names;
  const auto addresses = links::addresses(*socket, node.family());
  if (!addresses) return addresses.error();
  const auto own = std::ranges::find(*addresses, node, &links::Address::address);
  for (const links::Link& bridge : *bridges) {
    const auto ports = links::bridge_ports(*socket, bridge.index);
    if (!ports) return ports.error();
    const bool has_external_port = std::ranges::any_of(*ports, [](const links::Link& port) {
      return port.kind != "veth" && port.kind != "tun" && port.kind != "dummy";
    });
    const bool has_node_address = own != addresses->end() && own->link == bridge.index;
    if (has_external_port || has_node_address) names.push_back(bridge.name);
  }
  std::ranges::sort(names);
  if (names.size() > kMaxUplinkBridges) names.resize(kMaxUplinkBridges);
  return names;
}

}  // namespace muster::network
