#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "base/observation.hpp"
#include "base/time.hpp"
#include "cluster/core/own_shards.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Tasks with a drain record. Their shards must fit gossip::kMaxOwnShards when written together.
inline constexpr std::size_t kMaxDrains = 1'000;

/// Replicates `muster drain`.
///
/// Each drained task has its own shard with one DrainRecord, which any node may take over and
/// write. A drain therefore depends neither on the node that requested it nor on the publisher. The
/// record with the later time wins, and a node that holds a later record than gossip publishes it
/// again. The caller applies the returned writes to the table.
class DrainReplicator {
 public:
  /// `outbox` receives the writes for gossip. It is null if the cluster is not replicated.
  DrainReplicator(const Table& table, OwnShards* outbox) : table_{table}, outbox_{outbox} {}

  /// Returns nothing if kMaxDrains other tasks have a drain record.
  std::optional<RecordWrite> set_drained(const TaskKey&, bool drained, TimePoint now,
                                         std::chrono::system_clock::time_point wall);
  /// Returns the drain records among `writes` that are not older than this node's.
  std::vector<RecordWrite> receive(std::span<const RecordWrite> writes, TimePoint now);
  /// Call after loading the saved state. Gossip keeps records only in memory, so after a restart of
  /// all nodes it lacks the saved ones.
  void on_restored(TimePoint now);
  /// Removes the drains of the tasks that terminated, so that a reused task ID is not drained.
  /// Only the publisher calls it.
  std::vector<RecordWrite> remove_terminated(const Observation&);
  /// Publishes the records that gossip lacks, and expires the drains of long-missing tasks. A
  /// missing task keeps its drain for a day, because its agent may return.
  std::vector<RecordWrite> on_timer(TimePoint now, bool is_publisher);
  std::optional<TimePoint> next_deadline() const noexcept { return review_at_; }

 private:
  void publish(RecordWrite write);
  void schedule_review(TimePoint time);
  std::vector<RecordWrite> remove(std::span<const TaskKey> keys, bool is_publisher);

  const Table& table_;
  OwnShards* outbox_;
  std::set<TaskKey> unpublished_;  // gossip has an older record of these, or none
  std::map<TaskKey, TimePoint> missing_since_;
  std::optional<TimePoint> review_at_;
};

}  // namespace muster::cluster
