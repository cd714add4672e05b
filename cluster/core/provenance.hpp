#pragma once

// What a node advertises about its replica, and the rule that decides whose records it accepts.
// See docs/adr/025-provenance.md.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/gossip_tags.hpp"
#include "base/member.hpp"
#include "base/mesos_leader.hpp"

namespace muster::cluster {

enum class ReplicaState : std::uint8_t {
  outdated,     // may contain tasks that the other nodes know to have ended
  provisional,  // contains only tasks that a master has reported, but may lack others
  established,
};

struct Provenance {
  ReplicaState state = ReplicaState::outdated;
  MesosLeader leader = {};  // the master that the replica's publisher observes
  friend bool operator==(const Provenance&, const Provenance&) = default;
};

/// Returns the leader with an ID and an address that are safe for tags and messages.
MesosLeader sanitized(const MesosLeader& leader);
/// The leader must be sanitized.
std::string to_string(const Provenance& provenance);
/// Ignores further words, which later releases may add.
std::optional<Provenance> parse_provenance(std::string_view text);
/// A member without a valid tag is outdated, and names no leader.
Provenance provenance_of(const Member& member);

/// Returns true if both replicas have the same state and the same leader. The arguments are the
/// kReplicaKey tags of this node and a peer.
bool accepts_records(std::string_view own, std::string_view peer);

}  // namespace muster::cluster
