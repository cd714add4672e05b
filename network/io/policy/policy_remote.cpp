#include "network/io/policy/policy_remote.hpp"

#include "base/io/nft/fields.hpp"
#include "network/io/policy/policy_schema.hpp"

namespace muster::network {
namespace {

ElementBytes element_bytes(const nft::Fields& fields) {
  return {fields.bytes().begin(), fields.bytes().end()};
}

}  // namespace

std::map<Endpoint, Endpoint> host_port_targets(const IpAddress& address,
                                               const RemoteContainer& container, Protocol protocol,
                                               const NodeAddresses& nodes) {
  std::map<Endpoint, Endpoint> targets;
  for (const RemoteHostPort& port : container.host_ports) {
    if (port.protocol != protocol) continue;
    const auto node = nodes.find(port.host.address);
    for (const IpAddress& host :
         node == nodes.end() ? std::vector{port.host.address} : node->second) {
      if (host.family() != address.family()) continue;
      targets.emplace(Endpoint{host, port.host.port}, Endpoint{address, port.container_port});
    }
  }
  return targets;
}

RemoteElements remote_elements(const IpAddress& address, const RemoteContainer& container,
                               const NodeAddresses& nodes, std::span<const EgressBlock> blocks) {
  RemoteElements elements;
  for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
    for (const auto& [host, target] : host_port_targets(address, container, protocol, nodes)) {
      const ElementBytes key = element_bytes(nft::Fields{}.endpoint(host));
      if (container.bypasses_host_ports) {
        elements[{policy_schema::remote_port_map(protocol), key}] =
            element_bytes(nft::Fields{}.endpoint(target));
      }
      for (const EgressBlock& block : blocks) {
        if (find_egress_block({&block, 1}, {}, {address}, protocol, target.port) != nullptr) {
          elements.try_emplace({policy_schema::blocked_port_set(block, protocol), key});
        }
      }
    }
  }
  if (!container.outside_policy) return elements;
  const auto add_to = [&](std::string set) {
    elements.try_emplace({std::move(set), element_bytes(nft::Fields{}.address(address))});
  };
  add_to(policy_schema::kRemoteProtected);
  if (container.outside_policy->audit) add_to(policy_schema::kRemoteAudited);
  for (const AllowEntry& entry : container.outside_policy->allow) {
    add_to(policy_schema::remote_allow_set(entry));
  }
  return elements;
}

}  // namespace muster::network
