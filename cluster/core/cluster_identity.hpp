#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/member.hpp"
#include "base/rng.hpp"
#include "base/time.hpp"
#include "cluster/core/provenance.hpp"

namespace muster::cluster {

struct IdentityOptions {
  std::vector<std::string> masters = {};  // the addresses in `mesos.masters`
  std::vector<Endpoint> seeds = {};       // the IP addresses in `gossip.join`
  /// The result of ClusterIdentity::next_cluster() in the previous run.
  std::optional<MesosFingerprint> handed_over = {};
  std::uint64_t seed = 0;  // for jitter
};

/// Decides which Mesos cluster this node belongs to.
///
/// The node's own masters are the authority. The saved state and other nodes only stand in for
/// them: in a large cluster, where one query per node would be expensive, and while the masters are
/// unreachable. A node that finds itself in the wrong cluster restarts without its state, so that
/// it carries no member and no record from one cluster to the other.
class ClusterIdentity {
 public:
  /// How long a restarted node whose master lists other agents waits for that cluster's nodes.
  static constexpr Duration kSwitchDelay{15'000};
  /// How long a new node waits for its masters before it trusts its peers.
  static constexpr Duration kMasterPatience{2'000};
  static constexpr Duration kFirstQueryGap{2'000};
  static constexpr Duration kMaxQueryGap = std::chrono::minutes{30};
  /// The list of an empty cluster is cheap, and its first agent must be noticed.
  static constexpr Duration kEmptyQueryGap{10'000};
  /// The random delay of a query in a large cluster, for each member.
  static constexpr Duration kJitterPerMember{200};

  /// A node that belongs to another Mesos cluster, or may do so.
  struct Conflict {
    std::string address;
    Provenance provenance;
  };

  ClusterIdentity(NodeId self, IdentityOptions options, TimePoint now);

  /// Call it whenever members change, and twice a second. `rejected` are the nodes for which
  /// peer_access() has recently returned `none`.
  void update(std::span<const Member> members, std::span<const Member> rejected, TimePoint now);
  /// Takes the agents of the saved state.
  void restore(const MesosFingerprint& saved);
  /// Takes the agents of a current view, so that the identity follows the replacement of agents.
  void follow_view(const MesosFingerprint& view, bool is_publisher);
  /// Takes the agents that this node's master lists. `partial` is true if the master is recovering.
  /// Returns false if the master's state must not be applied.
  bool confirm(const MesosFingerprint& listed, bool partial, TimePoint now);

  /// Returns true if the caller must query the master for its agents, and then call query_done().
  bool take_query(TimePoint now);
  /// `listed` is empty if the query failed.
  void query_done(const std::optional<MesosFingerprint>& listed, TimePoint now);

  const Provenance& provenance() const noexcept { return own_; }
  /// Returns true while the master lists only agents of another cluster.
  bool distrusts_master() const noexcept { return mismatch_.has_value(); }
  /// If set, the node must restart without its state, and pass this value to its next run.
  const std::optional<MesosFingerprint>& next_cluster() const noexcept { return next_; }
  const std::vector<Conflict>& conflicts() const noexcept { return conflicts_; }

 private:
  /// The live members that advertise one cluster and one list of masters.
  struct Group {
    Provenance provenance;
    std::string address;  // of one member
    bool has_seed = false;
  };

  std::vector<Group> group(std::span<const Member> members) const;
  bool has_masters() const noexcept { return own_.masters != 0; }
  bool has_doubt() const;
  void adopt_from_peers(TimePoint now);
  void adopt(const MesosFingerprint& cluster);
  void recheck_members(std::span<const Member> members, TimePoint now);
  bool confirm_empty(TimePoint now);
  bool handle_mismatch(const MesosFingerprint& listed, TimePoint now);
  bool trust_master_again(TimePoint now);
  void collect_conflicts();
  void schedule_query(TimePoint now);

  NodeId self_;
  std::vector<Endpoint> seeds_;
  Rng rng_;
  TimePoint started_;
  Provenance own_;
  bool verified_ = false;   // a master has confirmed own_ in this run
  bool had_peers_ = false;  // in this run
  std::optional<TimePoint> mismatch_;
  std::optional<MesosFingerprint> next_;
  bool needs_recheck_ = false;  // adopt() has recently identified this node
  std::optional<TimePoint> recheck_until_;

  std::vector<Group> peers_;
  std::vector<Group> rejected_;
  std::size_t members_ = 0;
  bool has_older_peers_ = false;  // of a release without provenance
  std::vector<Conflict> conflicts_;

  std::optional<TimePoint> query_at_;
  TimePoint query_started_{};
  Duration query_gap_{0};
  bool querying_ = false;
  bool query_failed_ = false;
};

}  // namespace muster::cluster
