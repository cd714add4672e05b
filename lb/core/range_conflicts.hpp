#pragma once

#include <string>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/endpoint.hpp"
#include "base/prefix.hpp"

/// muster rejects traffic to unallocated addresses in the VIP range. These functions detect hosts
/// in that range that the node must be able to reach.
namespace muster::lb {

struct RequiredAddress {
  IpAddress address;
  std::string source;       // the origin of the address, such as `mesos.masters`
  bool may_be_vip = false;  // true for a DNS server, which may run in the cluster
};

/// Describes the first address in `range` that cannot be a VIP. Returns an empty string if there is
/// none.
std::string find_range_conflict(const std::vector<RequiredAddress>& addresses, const Prefix& range);
/// Does the same for the masters and Mesos agents that `delta` adds or changes.
std::string find_range_conflict(const ClusterDelta& delta, const Prefix& range);
/// Returns a warning for each address in `range` that is reachable only if it is a VIP.
std::vector<std::string> range_warnings(const std::vector<RequiredAddress>& addresses,
                                        const Prefix& range);

}  // namespace muster::lb
