#include <algorithm>

#include "daemon/gossip/mesh.hpp"
#include "dns/io/sockets.hpp"
#include "gossip/core/types.hpp"

// What the others are told of the Mesos agent on this machine.
namespace muster::daemon {

/// By its address: gossip and Mesos may be on two networks, and then only its id tells the others
/// which tasks go with this machine.
void Mesh::find_agent() {
  const auto ours = dns::local_addresses();
  const auto is_ours = [&ours](const IpAddress& at) {
    return !at.is_loopback() && std::ranges::find(ours, at) != ours.end();
  };
  const auto& view = cluster_.view();
  for (const auto& [id, agent] : view.agents()) {
    if (view.unseen().contains(id) || std::ranges::none_of(agent->addresses, is_ours)) continue;
    if (id.str().size() > gossip::kMaxMetadataText) return;
    if (id != agent_) {
      agent_ = id;
      tell(told_);
    }
    return;
  }
}

void Mesh::tell_agent_silent(bool silent) {
  if (silent == agent_silent_) return;
  agent_silent_ = silent;
  tell(told_);
}

void Mesh::tell_edge(bool serves) {
  if (serves == serves_edge_) return;
  serves_edge_ = serves;
  tell(told_);
}

std::set<IpAddress> Mesh::edges() const {
  std::set<IpAddress> at;
  const gossip::MemberList members = node_->members();
  for (const Member& member : *members) {
    const bool serves =
        member.status == MemberStatus::alive && member.metadata.contains(std::string{kEdgeKey});
    if (serves && !member.endpoints.empty()) at.insert(member.endpoints.front().address);
  }
  return at;
}

std::vector<std::string> Mesh::silent_agents() const {
  std::vector<std::string> at;
  const gossip::MemberList members = node_->members();
  for (const Member& member : *members) {
    if (member.status != MemberStatus::alive) continue;
    if (!member.metadata.contains(std::string{kSilentKey})) continue;
    at.push_back(member.endpoints.empty() ? member.id.str()
                                          : member.endpoints.front().address.to_string());
  }
  return at;
}

}  // namespace muster::daemon
