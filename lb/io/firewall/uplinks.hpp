#pragma once

#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"

namespace muster::lb {

/// Returns the sorted names of the interfaces through which other hosts reach this one: those with
/// one of the addresses `node`, and those of the default routes in any routing table. It omits
/// loopback, and bridges, which may also carry containers. Blocks on the kernel.
Result<std::vector<std::string>> find_uplink_names(const std::vector<IpAddress>& node);

}  // namespace muster::lb
