#pragma once

#include <span>
#include <string>
#include <vector>

#include "base/member.hpp"

// `muster drain` and `muster undrain`.
namespace muster::daemon {

class ClusterState;
class GossipModule;
class Router;

/// Returns the addresses of the nodes that keep sending new connections to a drained task, because
/// their daemon is down. Omits the nodes that were stopped gracefully, as `muster wait` does.
std::vector<std::string> undrained_nodes(std::span<const Member> members);
/// Returns the addresses of the live members that reject the records of `self`, because they have
/// another kind of state or name another Mesos leader.
std::vector<std::string> nodes_with_other_state(std::span<const Member> members,
                                                const NodeId& self);

void add_drain_commands(Router& router, ClusterState& state, const GossipModule& gossip);

}  // namespace muster::daemon
