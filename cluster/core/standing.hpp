#pragma once

#include <optional>
#include <span>
#include <utility>

#include "base/member.hpp"
#include "base/time.hpp"

namespace muster::cluster {

/// Decides whether this node's replica is provisional: it may be older than that of the other
/// nodes, whatever its term.
///
/// A replica becomes provisional if the node was in a minority without updates from a master, or if
/// the node starts a term without having received the cluster's state. Established nodes ignore the
/// records of provisional nodes. A provisional node discards its replica when it meets an
/// established publisher that has a master. It becomes established itself if it meets none, and a
/// master has confirmed its entire state. No rule compares the clocks of two nodes.
class Standing {
 public:
  /// The longest interruption of updates that leaves a replica established. It exceeds the time
  /// that a standby needs to take over.
  static constexpr Duration kMaxGap{3'000};
  /// How long a provisional publisher waits for an established one after meeting other nodes.
  static constexpr Duration kProbation{1'500};

  struct Self {
    bool publishes = false;    // has a term
    bool has_master = false;   // is connected to a master
    bool is_verified = false;  // a master has confirmed or refuted every task of the saved state
    bool has_replica = false;  // holds a complete state that a publisher has written
  };

  Standing(NodeId self, TimePoint now) : self_{std::move(self)}, confirmed_at_{now} {}

  /// If this returns a publisher, the node must stop publishing, and discard the records that other
  /// publishers have written. An empty ID keeps no records.
  std::optional<NodeId> update(std::span<const Member> members, const Self& self, TimePoint now);
  /// Call it before starting a term.
  void begin_term(bool has_replica, bool master_recovers);

  bool is_provisional() const noexcept { return provisional_; }
  /// Returns true if the node may have missed changes of the Mesos cluster.
  bool has_gap(TimePoint now) const noexcept { return now - confirmed_at_ > kMaxGap; }
  static bool is_provisional(const Member& member);

 private:
  NodeId self_;
  NodeId provisional_publisher_;  // the one that this node has followed last
  TimePoint confirmed_at_;        // when a master last fed this node or its publisher
  std::optional<TimePoint> probation_since_;
  bool provisional_ = false;
  bool alone_ = true;
};

}  // namespace muster::cluster
