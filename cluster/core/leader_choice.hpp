#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/member.hpp"
#include "base/mesos_leader.hpp"
#include "base/time.hpp"
#include "cluster/core/leader_check.hpp"

namespace muster::cluster {

struct LeaderOptions {
  bool has_masters = false;
  std::vector<Endpoint> seeds = {};  // the other nodes' IP addresses in `gossip.join`
  std::uint64_t random_seed = 0;
};

/// Decides whose state this node carries, if the members name several leading Mesos masters.
///
/// A publisher names the leader that it observes, and every other node names the leader of its
/// publisher. A node's own masters are the authority. It trusts its seeds only if it has no masters
/// or cannot reach them. Nothing here survives a restart. See docs/adr/025-provenance.md.
class LeaderChoice {
 public:
  /// A disagreement that lasts this long is not a failover.
  static constexpr Duration kConflictDelay{10'000};
  /// How long a node ignores a conflicting publisher after its own observers have gone.
  static constexpr Duration kObserverAbsence = std::chrono::minutes{2};

  enum class Change : std::uint8_t {
    none,      // includes a failover, which keeps the replica
    rejoined,  // the new publisher does not continue this node's replica
    moved,     // the replica belongs to another cluster, which still has a publisher
  };
  struct Conflict {
    std::string node;  // its address
    MesosLeader leader;
  };

  LeaderChoice(NodeId self, LeaderOptions options, TimePoint now);

  /// Call it twice a second, and whenever a role changes. `feeds` is true while this node publishes
  /// and has a master.
  Change update(std::span<const Member> members, bool feeds, TimePoint now);
  /// Takes the leader whose snapshot this node is about to publish. It may be unknown.
  Change publish(const MesosLeader& leader);
  /// See LeaderCheck::take_query() and LeaderCheck::finish().
  bool take_query(TimePoint now) { return check_.take_query(urgency_, alive_, now); }
  void finish_query(const MesosLeader& leader) { check_.finish(leader); }

  const MesosLeader& leader() const noexcept { return leader_; }
  /// The result of the last query.
  const MesosLeader& own_leader() const noexcept { return check_.leader(); }
  /// Returns true while the node needs a response to decide on a publisher.
  bool is_waiting() const noexcept { return urgency_ == LeaderCheck::Urgency::blocking; }
  /// Returns true if the member takes no part in this node's elections.
  bool is_foreign(const Member& member) const;
  /// The members that are known to belong to another cluster.
  std::vector<NodeId> rivals() const;
  /// One member for each other leader.
  const std::vector<Conflict>& conflicts() const noexcept { return conflicts_; }

 private:
  enum class Relation : std::uint8_t {
    stranger,
    companion,  // has named the same leader in its current run, so its next one is a failover
    restarted,  // was a companion in an earlier run, and may have been reconfigured
    rival,      // has named another leader for kConflictDelay, while this one had a publisher
  };
  struct Peer {
    Relation relation = Relation::stranger;
    std::uint32_t epoch = 0;
    std::string leader_id;
    TimePoint named_at{};  // since when it names that leader, in its current role
    bool publishes = false;
    std::optional<TimePoint> apart_since;
  };
  /// The live members that name one leader.
  struct Group {
    MesosLeader leader;
    const Peer* publisher = nullptr;  // one that has a master
    std::size_t observers = 0;
    std::size_t votes = 0;        // the observers that are seeds
    std::size_t established = 0;  // replicas of this node and its companions
  };
  using Groups = std::map<std::string, Group>;  // by the leader's ID
  enum class Verdict : std::uint8_t { reject, wait, accept };

  Groups survey(std::span<const Member> members, TimePoint now);
  void note_conflict(const Member& member, const Groups& groups, bool has_source, TimePoint now);
  Change choose(const Groups& groups, TimePoint now);
  Verdict judge(const Group& group, const Groups& groups, TimePoint now) const;
  Verdict judge_by_seeds(const Group& group, const Groups& groups, TimePoint now) const;
  bool continues_replica(const Group& group) const;
  bool is_missed_successor(const Group& group, const Group& current) const;
  bool is_contradicted(const Group& group) const;
  Change switch_to(const MesosLeader& leader, Change change);

  NodeId self_;
  std::vector<Endpoint> seeds_;
  LeaderCheck check_;
  LeaderCheck::Urgency urgency_ = LeaderCheck::Urgency::routine;
  TimePoint started_;
  MesosLeader leader_;
  bool observes_ = true;        // the configuration lets this node become an observer
  bool confirmed_ = false;      // this node's masters have named leader_ or a predecessor
  bool has_publisher_ = false;  // another node publishes for leader_, and has a master
  TimePoint observer_seen_at_;  // of leader_
  std::optional<TimePoint> published_at_;    // when leader_ last had a publisher
  std::optional<TimePoint> disputed_since_;  // the masters contradict leader_
  std::size_t alive_ = 1;
  std::map<NodeId, Peer> peers_;
  std::vector<Conflict> conflicts_;
};

}  // namespace muster::cluster
