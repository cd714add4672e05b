#pragma once

// Which node asks the Mesos master for all.
//
// The problem: a master has to be asked by few nodes, or a large cluster's questions alone would
// slow it down. But the cluster must never be without one that asks, whatever fails: that node,
// its network, its way to the master. A vote would need a quorum, and the smaller half of a
// partition would then learn nothing more.
//
// How it works: nobody votes. Each node tells three things of itself as gossip metadata: whether
// it may observe, its role, and whether its stream from a master is up. From these every node
// computes the same result:
//
// 1. If somebody publishes and reaches a master, that node keeps the seat. A node that joins
//    displaces nobody.
// 2. Otherwise each candidate draws a number from its id and the name of the seat (a rendezvous
//    hash). The smallest wins. A second seat is the standby: it keeps a stream open, to know that
//    it could take over.
// 3. A publisher that lost its stream gets 5 s. Then a standby that has one takes over.
// 4. A standby that finds no master for 90 s makes room for a node that has not tried.
//
// Two nodes may both believe that they publish: for a moment, or in both halves of a partition.
// That does no harm. What they write carries their terms, and after the heal the higher term wins
// (`superseded`). A term is taken only when a first snapshot is there, so a node that reaches no
// master never stops one that does.
//
// A node that was just started first listens for 1.5 s. Elections come at most three in a row,
// then one in 30 s.
//
// Price and what was rejected: docs/adr/023-who-publishes.md.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/gossip_tags.hpp"
#include "base/id.hpp"
#include "base/member.hpp"
#include "base/time.hpp"
#include "cluster/core/next_deadline.hpp"

namespace muster::cluster {

/// What a node does for the cluster: a publisher observes Mesos and writes what all read; a
/// standby keeps a stream open, so as to know that it could.
enum class Role : std::uint8_t { follower, standby, publisher };
std::string_view to_string(Role) noexcept;

/// Returns true if the member is alive, publishes, and has a master.
bool is_working_publisher(const Member& member);

/// Who observes. Among the eligible, the rendezvous hash decides, but whoever holds the seat and
/// can reach a master keeps it: a node that joins displaces nobody. At most kBurst elections in
/// quick succession, then one in kPause.
///
/// Nodes may differ for a moment, and both halves of a partition elect; terms put that in order.
/// Sans-io, single-threaded.
class Election {
 public:
  static constexpr Duration kPause{30'000};
  static constexpr unsigned kBurst = 3;
  /// A publisher without a stream is given so long before a standby that has one takes over.
  static constexpr Duration kPatience{5'000};
  /// A standby that has looked for a master so long in vain makes room for a node that has not.
  /// More than a slow master may take to answer.
  static constexpr Duration kTry{90'000};
  /// A node that was just started first listens for who is there.
  static constexpr Duration kListen{1'500};
  /// Gossip knocks at those that do not answer less and less often, at last this far apart.
  static constexpr Duration kKnock{5'000};

  /// `alone`: there is nobody to be waited for.
  Election(NodeId self, bool eligible, bool alone, TimePoint now);

  /// The role to take from now on. `members` are all that are known, this node perhaps among
  /// them; what it says about itself is ignored. `reach`: this node's own stream is up.
  Role decide(std::span<const Member> members, bool reach, TimePoint now);
  /// Another node publishes under a higher term.
  void superseded() noexcept;
  /// A master answers this publisher, and it is about to take its first term. False: it was elected
  /// before it had heard anybody, as happens while the network is not up yet, and what it knows may
  /// be old. It is a follower again and listens anew, once.
  bool may_take_term(TimePoint now);
  /// When decide() should be asked again, at the latest.
  std::optional<TimePoint> next_deadline() const noexcept { return again_; }
  /// Adds next_deadline() and the end of in_vain(). See Participant::try_skip().
  void add_deadlines(NextDeadline& next) const {
    if (again_) next.add(*again_);
    next.add(in_vain_until_);
  }
  Role role() const noexcept { return role_; }
  /// Returns true if the last decide() did not elect this node only because of kPause.
  bool is_paused() const noexcept { return is_paused_; }
  /// This node has made room for that reason: to be told of it as kReachKey "no".
  bool in_vain(TimePoint now) const noexcept { return now < in_vain_until_; }

 private:
  struct Field;
  bool makes_room(const Field&, bool reach, TimePoint now);
  Role want(const Field&, bool reach, TimePoint now);
  bool may_elect(TimePoint now);
  void at(TimePoint when);

  NodeId self_;
  bool eligible_;
  bool met_;  // another node was heard, or listened for again in vain
  TimePoint born_;
  TimePoint listen_until_;
  Role role_ = Role::follower;
  bool superseded_ = false;
  bool is_paused_ = false;
  std::map<NodeId, TimePoint> unreaching_;  // publishers without a stream, since when
  std::vector<TimePoint> elections_;        // the last kBurst that this node won or saw
  NodeId editor_;                           // as last seen
  std::optional<TimePoint> looking_since_;  // standing by without a stream
  TimePoint in_vain_until_{};
  bool healthy_ = false;  // the publisher, when last looked at, had a stream
  std::optional<TimePoint> again_;
};

}  // namespace muster::cluster
