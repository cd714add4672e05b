#pragma once

#include <cstddef>
#include <vector>

#include "network/io/policy/policy_enforcer.hpp"

namespace muster::network {

struct SweepResult {
  std::size_t ended = 0;
  /// The open connections that only audit mode or the exception for the own node allows.
  std::set<Denial> tolerated;
};

/// Deletes the conntrack entries of the TCP connections that policy would now deny, so that their
/// next segment in either direction is reset. UDP needs no such step.
Result<SweepResult> sweep_connections(netlink::Socket& socket,
                                      const PolicyEnforcer::Settings& settings,
                                      const std::vector<ContainerFile>& containers,
                                      const Memberships& remote,
                                      const RemoteContainers& protected_remote);

}  // namespace muster::network
