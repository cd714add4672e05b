#pragma once

#include <cstddef>
#include <optional>
#include <set>

#include "base/cluster_delta.hpp"
#include "base/time.hpp"

namespace muster::lb {

class VipTable;

/// Collects the task changes of large VIPs during a burst, so that they share one kernel update.
/// The cost of an update grows with the VIP, so one update per change would take quadratic time.
///
/// A burst is a series of updates that keeps the thread busy at least half of the time. Nothing is
/// buffered outside a burst, and the changes of other VIPs overtake the buffered ones.
class BurstBuffer {
 public:
  /// A VIP with more backends is large. Updating a smaller one costs about as much as its event.
  static constexpr std::size_t kLargeVipBackends = 32;
  /// The number of updates before buffering begins. A starting task causes two or three.
  static constexpr int kImmediateUpdates = 4;
  /// Changes wait this many times as long as the last update took, but at most kMaxDelay.
  static constexpr int kDelayFactor = 4;
  static constexpr Duration kMaxDelay{100};

  /// The buffer holds at most `max_changes`. `table` must outlive this object.
  BurstBuffer(const VipTable& table, std::size_t max_changes)
      : table_{table}, max_changes_{max_changes} {}

  /// Returns true if the buffered changes must be applied before `delta`.
  bool must_flush_before(const ClusterDelta& delta, TimePoint now) const;
  /// Buffers the changes that can wait, and returns the others. Returns nothing if no change can
  /// wait. must_flush_before() must be false.
  std::optional<ClusterDelta> add(const ClusterDelta& delta, TimePoint now);
  /// Returns when the buffered changes are due, if there are any. Later changes do not move it.
  std::optional<TimePoint> deadline() const { return deadline_; }
  /// Returns when the oldest buffered change arrived.
  TimePoint buffered_since() const { return buffered_since_; }
  /// Empties the buffer. The result can have several changes of one task, in chronological order.
  ClusterDelta take();

  /// Reports the end of an update, with the result of take() or a delta that add() has refused.
  void record_update(TimePoint start, TimePoint end);

 private:
  bool can_buffer(const ClusterDelta& delta) const;
  bool has_large_vip(const Change<Task>& change) const;
  bool has_buffered_vip(const Change<Task>& change) const;

  const VipTable& table_;
  std::size_t max_changes_;

  ClusterDelta buffered_;      // `complete` is that of the last delta
  std::set<VipLabel> labels_;  // of the buffered changes
  TimePoint buffered_since_;
  std::optional<TimePoint> deadline_;
  std::size_t buffered_deltas_ = 0;

  std::size_t updating_deltas_ = 0;  // of large VIPs, in the update that is in progress
  int burst_updates_ = 0;            // up to kImmediateUpdates
  TimePoint burst_ends_;             // unless another change of a large VIP arrives
  Clock::duration delay_{};
};

}  // namespace muster::lb
