#include "network/io/uplinks.hpp"

#include <algorithm>

#include "base/io/rtnetlink.hpp"
#include "network/core/node_file.hpp"

namespace muster::network {

Result<std::vector<std::string>> find_uplink_bridges(const IpAddress& node) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  const auto bridges = rtnl::links(*socket, "bridge");
  if (!bridges) return bridges.error();
  std::vector<std::string> names;
  if (bridges->empty()) return names;
  const auto addresses = rtnl::addresses(*socket, node.family());
  if (!addresses) return addresses.error();
  const auto own = std::ranges::find(*addresses, node, &rtnl::Address::address);
  for (const rtnl::Link& bridge : *bridges) {
    const auto ports = rtnl::links(*socket, {}, bridge.index);
    if (!ports) return ports.error();
    const bool has_external_port = std::ranges::any_of(*ports, [](const rtnl::Link& port) {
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
