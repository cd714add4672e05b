#pragma once

// The source of a node's state, as the node advertises it, and the rule that decides whose records
// a node accepts. See docs/adr/025-provenance.md.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/member.hpp"
#include "base/task.hpp"

namespace muster::cluster {

/// The key of Member::metadata that holds to_string(Provenance). Releases before 0.4.0 lack it.
inline constexpr std::string_view kProvenanceKey = "provenance";

/// Identifies a Mesos cluster by its agents, because Mesos has no cluster ID.
///
/// An agent's ID starts with the random ID of the master process at which the agent first
/// registered, its origin. The ID survives failovers, new masters and a new ZooKeeper. Two sets of
/// agents therefore belong to one cluster if they share an origin.
struct MesosFingerprint {
  enum class Kind : std::uint8_t {
    unknown,  // the node has not seen a list of agents yet
    empty,    // the cluster has no agents
    known,
  };
  /// The origins with the smallest hashes represent all others.
  static constexpr std::size_t kMaxOrigins = 4;
  /// With more agents, one query from every node would be a noticeable load for the master.
  static constexpr std::size_t kLargeCluster = 100;

  Kind kind = Kind::unknown;
  std::vector<std::uint32_t> origins = {};  // sorted hashes; empty unless the kind is `known`
  bool large = false;

  static MesosFingerprint of(std::span<const AgentId> agents);
  static MesosFingerprint of(std::span<const Agent> agents);
  bool is_known() const noexcept { return kind == Kind::known; }
  bool overlaps(const MesosFingerprint& other) const noexcept;
  /// Returns true if both are known and share no origin.
  bool contradicts(const MesosFingerprint& other) const noexcept {
    return is_known() && other.is_known() && !overlaps(other);
  }
  friend bool operator==(const MesosFingerprint&, const MesosFingerprint&) = default;
};

struct Provenance {
  static constexpr std::size_t kMaxMasterName = 40;

  MesosFingerprint cluster = {};
  std::uint32_t masters = 0;     // a hash of `mesos.masters`, or 0 if the node has none
  std::string master_name = {};  // the first of them, for messages
  bool provisional = false;      // see Standing

  /// Sets `masters` and `master_name` from the addresses, whose order and case do not matter.
  void set_masters(std::vector<std::string> addresses);
  /// Returns true unless both nodes have masters, and these differ.
  bool has_same_masters(const Provenance& other) const noexcept {
    return masters == other.masters || masters == 0 || other.masters == 0;
  }
  friend bool operator==(const Provenance&, const Provenance&) = default;
};

std::string to_string(const Provenance&);
/// Ignores further words, which later releases may add.
std::optional<Provenance> parse_provenance(std::string_view text);
std::optional<Provenance> provenance_of(const Member&);
/// Returns a phrase for messages: "Mesos cluster 1a2b3c4d (master 10.0.0.1:5050)".
std::string describe_cluster(const Provenance&);

enum class PeerAccess : std::uint8_t {
  none,        // the peer belongs to another Mesos cluster
  membership,  // the peer is a member, but its records are ignored
  records,
};

/// Decides what a node accepts from a peer, given the provenance texts of both. `is_member` is true
/// if the peer is a live member already.
PeerAccess peer_access(std::string_view own, std::string_view peer, bool is_member);

}  // namespace muster::cluster
