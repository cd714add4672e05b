#pragma once

#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

#include "base/container_network.hpp"
#include "network/core/node_file.hpp"

/// When a network gets another `subnet` or is removed, running containers keep their addresses. The
/// previous range stays in effect for them as a separate network with a name like
/// `dcos.previous.9.0.0.0`, so that routes and packet rules need no special case. No container
/// joins it, because no CNI configuration has that name.
namespace muster::network {

inline constexpr std::size_t kMaxPreviousRanges = 8;

/// Returns the ranges of `last`, the most recent node.json, that are no longer configured. Omits a
/// range that overlaps a configured one, because an address must belong to only one network.
/// A previous range shares an unchanged `subnet6` with its network, in which the IPv4 subnets map
/// to separate IPv6 subnets.
std::vector<ContainerNetwork> previous_ranges(const NodeFile& last,
                                              std::span<const ContainerNetwork> configured);

/// Returns the network that a previous range belonged to. Returns any other name unchanged.
std::string_view configured_name(std::string_view name);

}  // namespace muster::network
