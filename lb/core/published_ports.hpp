#pragma once

#include <map>
#include <optional>

#include "base/endpoint.hpp"

namespace muster::lb {

/// The ports of this node that a container engine forwards with DNAT, each with its container's
/// endpoint. The unspecified address stands for all addresses of the node.
using PublishedPorts = std::map<Vip, Endpoint>;

/// Returns the container behind `local`, which must be an endpoint of this node.
inline std::optional<Endpoint> find_container(const PublishedPorts& ports, Protocol protocol,
                                              const Endpoint& local) {
  const IpAddress any =
      local.address.is_v4() ? IpAddress{IpAddress::V4{}} : IpAddress{IpAddress::V6{}};
  for (const IpAddress& address : {local.address, any}) {
    const auto found = ports.find({protocol, {address, local.port}});
    if (found != ports.end()) return found->second;
  }
  return std::nullopt;
}

}  // namespace muster::lb
