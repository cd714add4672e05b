#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/mesos_leader.hpp"
#include "base/rng.hpp"
#include "base/time.hpp"

namespace muster::cluster {

/// Schedules this node's queries for the leader of its own masters, and keeps the last result.
/// After the first query, all delays grow with the number of nodes, so that the masters receive the
/// same rate of queries from a cluster of any size.
class LeaderCheck {
 public:
  /// How long a node waits for a response before it acts as if it had no masters.
  static constexpr Duration kPatience{2'000};

  enum class Urgency : std::uint8_t {
    routine,   // 0.2 queries per second from all nodes together
    doubtful,  // 1 per second; the node follows a leader that its masters have not confirmed
    blocking,  // up to 50 per second; the node needs the result to follow a publisher
  };

  LeaderCheck(bool has_masters, std::uint64_t seed);

  /// Returns true if the caller must query the masters, and then call finish().
  bool take_query(Urgency urgency, std::size_t nodes, TimePoint now);
  /// The leader is unknown if the query failed.
  void finish(const MesosLeader& leader);

  bool has_masters() const noexcept { return has_masters_; }
  /// Returns true until the first query has ended or exceeded kPatience.
  bool is_starting() const noexcept { return starting_; }
  /// Unknown if the last query failed, or if the node has no masters.
  const MesosLeader& leader() const noexcept { return leader_; }
  /// When the query for leader() was sent.
  TimePoint checked_at() const noexcept { return checked_at_; }

 private:
  bool has_masters_;
  bool starting_;
  Rng rng_;
  MesosLeader leader_;
  TimePoint checked_at_{};
  std::optional<TimePoint> running_since_;
  std::optional<TimePoint> due_;
  Urgency urgency_ = Urgency::routine;  // for which due_ was drawn
};

}  // namespace muster::cluster
