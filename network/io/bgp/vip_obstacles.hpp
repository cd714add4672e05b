#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/prefix.hpp"

namespace muster::network {

/// A setting of the host that makes the VIP connections of outside clients fail.
struct VipObstacle {
  std::string cause;
  std::string fix;
};

/// Checks forwarding on the interfaces that receive the packets of `clients` and of other nodes,
/// and compares BIRD's VIP range with `vip_range`.
/// Can wait for the kernel's routing lock, so do not call it on the control thread.
std::optional<VipObstacle> find_vip_obstacle(const Prefix& vip_range,
                                             const std::vector<Prefix>& clients,
                                             const std::vector<IpAddress>& node_addresses);

}  // namespace muster::network
