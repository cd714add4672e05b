#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/prefix.hpp"

namespace muster {

/// A configured overlay network, in which each container has a cluster-wide reachable address.
struct ContainerNetwork {
  std::string name;
  Prefix subnet;                  // IPv4; each node gets one or more /24 subnets
  std::optional<Prefix> subnet6;  // an IPv6 /64, with one /80 for each /24
  bool docker = false;            // reserve the upper half of each /24 for Docker
  friend bool operator==(const ContainerNetwork&, const ContainerNetwork&) = default;
};

inline constexpr std::uint8_t kNodeSubnetLength = 24;

/// Returns the part of `subnet6` that corresponds to a node's IPv4 subnet: fd01:b::/64 and
/// 9.2.3.0/24 give fd01:b:0:0:203::/80.
Prefix subnet6_of(const Prefix& subnet6, const Prefix& subnet);

}  // namespace muster
