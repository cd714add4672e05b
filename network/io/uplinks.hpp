#pragma once

#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"

namespace muster::network {

/// Returns the sorted names of the bridges that connect this node to other hosts: a bridge that has
/// the node's address, or a port other than the veth of a container or the tap device of a virtual
/// machine.
Result<std::vector<std::string>> find_uplink_bridges(const IpAddress& node);

}  // namespace muster::network
