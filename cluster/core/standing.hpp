#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <utility>

#include "base/member.hpp"
#include "base/time.hpp"
#include "cluster/core/next_deadline.hpp"
#include "cluster/core/provenance.hpp"

namespace muster::cluster {

/// Decides the ReplicaState of this node. No rule compares the clocks of two nodes.
///
/// A node takes the state of the best publisher that has a master. It is outdated after a start,
/// and in a minority without updates. An outdated publisher starts a new, provisional replica. That
/// becomes established once a majority has no better one, and the master has confirmed all of it.
class Standing {
 public:
  /// The longest interruption of updates that leaves a replica current. It exceeds the time that a
  /// standby needs to take over.
  static constexpr Duration kMaxGap{3'000};
  /// How long a provisional publisher waits for an established one after meeting other nodes.
  static constexpr Duration kProbation{1'500};

  struct Self {
    bool publishes = false;     // has a term
    bool has_master = false;    // is connected to a master
    bool is_verified = false;   // a master has confirmed or refuted every task of the saved state
    unsigned silent_peers = 0;  // monitored peers that have long been silent, but count as alive
    friend bool operator==(const Self&, const Self&) = default;
  };

  explicit Standing(NodeId self) : self_{std::move(self)} {}

  /// `members` must not include other clusters. Returns true if the node must stop publishing, and
  /// replace its replica with that of the other nodes.
  bool update(std::span<const Member> members, const Self& self, TimePoint now);
  /// See Participant::try_skip(). Every timer of this class must be listed in add_deadlines().
  void skip_update(TimePoint now) noexcept;
  void add_deadlines(NextDeadline& next) const;
  /// Call it when the node has discarded its replica, to follow another leader or to publish.
  void reset(ReplicaState state);

  ReplicaState state() const noexcept { return state_; }
  /// Returns true if the node may have missed changes of the Mesos cluster.
  bool has_gap(TimePoint now) const noexcept {
    return !updated_at_ || now - *updated_at_ > kMaxGap;
  }

 private:
  struct Census;
  /// The last update at which several monitored peers were silent.
  struct Silence {
    TimePoint at;
    std::size_t alive;  // the number of members that counted as alive
  };

  bool track_silence(const Census& census, TimePoint now);
  bool follow(ReplicaState state, const NodeId& publisher);
  void check_minority(const Census& census, TimePoint now);
  void check_probation(bool qualifies, TimePoint now);

  NodeId self_;
  ReplicaState state_ = ReplicaState::outdated;
  NodeId publisher_;                      // of the replica, when last seen; empty for this node
  std::optional<TimePoint> updated_at_;   // when a master last fed this node or its publisher
  std::optional<TimePoint> followed_at_;  // when this node was last established, and had no term
  std::optional<TimePoint> probation_since_;
  std::optional<Silence> silence_;
  bool is_updated_ = false;    // the last update() has set updated_at_
  bool is_following_ = false;  // the last update() has set followed_at_
};

}  // namespace muster::cluster
