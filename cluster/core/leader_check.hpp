#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/mesos_leader.hpp"
#include "base/rng.hpp"
#include "base/time.hpp"
#include "cluster/core/next_deadline.hpp"

namespace muster::cluster {

/// What a node's own masters say about its leader, and how often all nodes together ask them.
enum class LeaderState : std::uint8_t {
  confirmed,    // 0.2 queries per second
  unconfirmed,  // 1 per second
  waiting,      // up to 50 per second; the node needs a response to follow a publisher
};

/// Schedules this node's queries for the leader of its own masters, and keeps the last result.
/// After the first query, all delays grow with the number of nodes, so that the masters receive the
/// same rate of queries from a cluster of any size.
class LeaderCheck {
 public:
  /// How long a node waits for a response before it acts as if it had no masters.
  static constexpr Duration kPatience{2'000};

  LeaderCheck(bool has_masters, std::uint64_t seed) : has_masters_{has_masters}, rng_{seed} {}

  /// Returns true if the caller must query the masters, and then call finish().
  bool take_query(LeaderState state, std::size_t nodes, TimePoint now);
  /// The leader is unknown if the query failed.
  void finish(const MesosLeader& leader);
  void add_deadlines(NextDeadline& next) const;

  /// Returns true until the first query has ended or exceeded kPatience.
  bool is_starting() const noexcept { return has_masters_ && !checked_at_; }
  /// Unknown if the last query failed, or if the node has no masters.
  const MesosLeader& leader() const noexcept { return leader_; }
  /// When the query for leader() was sent.
  TimePoint checked_at() const noexcept { return checked_at_.value_or(TimePoint{}); }

 private:
  bool has_masters_;
  Rng rng_;
  MesosLeader leader_;
  std::optional<TimePoint> checked_at_;
  std::optional<TimePoint> running_since_;
  std::optional<TimePoint> due_;
  LeaderState state_ = LeaderState::confirmed;  // for which due_ was drawn
};

}  // namespace muster::cluster
