#pragma once

#include <cstddef>
#include <vector>

#include "network/io/policy_enforcer.hpp"

namespace muster::network {

/// Describes a source address as the rules of this node see it.
Caller identify_caller(const PolicyEnforcer::Settings& settings, const IpAddress& address,
                       std::string group);

/// Deletes the conntrack entries of TCP connections to local containers that policy would now deny,
/// so that their next segment in either direction is reset. UDP needs no such step. Returns the
/// number of entries deleted.
Result<std::size_t> delete_denied_flows(netlink::Socket& socket,
                                        const PolicyEnforcer::Settings& settings,
                                        const std::vector<ContainerFile>& containers,
                                        const Memberships& remote);

}  // namespace muster::network
