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

/// A node that keeps sending new connections to a drained task.
struct UndrainedNode {
  std::string address;
  bool outdated = false;  // it runs an earlier release; otherwise its daemon is down
};

/// Omits the nodes that were stopped gracefully or whose host is down, as `muster wait` does.
std::vector<UndrainedNode> undrained_nodes(std::span<const Member> members);
/// Returns the addresses of the live members that reject the records of `self`, because they have
/// another kind of state or name another Mesos leader.
std::vector<std::string> nodes_with_other_state(std::span<const Member> members,
                                                const NodeId& self);

void add_drain_commands(Router& router, ClusterState& state, const GossipModule& gossip);

}  // namespace muster::daemon
