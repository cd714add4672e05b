// Replication of `muster drain`.
//
// Each drained task has its own shard with one DrainRecord, which any node may take over and write.
// A drain therefore depends neither on the node that requested it nor on the publisher. The record
// with the later time wins, and a node that holds a later record than gossip publishes it again.

#include <algorithm>
#include <chrono>
#include <utility>

#include "cluster/core/cluster.hpp"

namespace muster::cluster {
namespace {

/// Gives gossip time to deliver the current records before this node publishes its own.
constexpr Duration kDrainRepairDelay{5'000};
constexpr Duration kDrainReviewInterval{60'000};

}  // namespace

std::optional<ClusterDelta> Cluster::set_drained(const TaskKey& key, bool drained, TimePoint now,
                                                 WallTime wall) {
  last_now_ = now;
  const auto known = table_.drains().find(key);
  const bool is_new = known == table_.drains().end();
  if (is_new && table_.drains().size() >= kMaxDrains) return std::nullopt;
  const std::int64_t wall_ms =
      std::chrono::duration_cast<std::chrono::milliseconds>(wall.time_since_epoch()).count();
  // The new record must win even if the clock of the previous writer is ahead.
  const std::int64_t changed_ms = std::max(wall_ms, is_new ? 0 : known->second.changed_ms + 1);
  RecordWrite write = table_.read_drain(key);
  write.value = encode(DrainRecord{std::min(changed_ms, kMaxRecordTimeMs), drained});
  ClusterDelta delta = apply({&write, 1});
  publish_drain(std::move(write));
  schedule_drain_review(kDrainReviewInterval);
  return finish(std::move(delta));
}

void Cluster::publish_drain(RecordWrite write) {
  if (!options_.replicated) return;
  own_out_.take.push_back(write.shard);
  own_out_.leave.push_back(write.shard);
  own_out_.writes.push_back(std::move(write));
}

void Cluster::schedule_drain_review(Duration delay) {
  drain_review_at_ = std::min(drain_review_at_.value_or(TimePoint::max()), last_now_ + delay);
}

ClusterDelta Cluster::hear_drains(std::span<const RecordWrite> writes) {
  std::vector<RecordWrite> accepted;
  for (const RecordWrite& write : writes) {
    if (write.key.kind != RecordKind::drain) continue;
    const auto key = parse_mark_key(write.key);
    const auto known = key ? table_.drains().find(*key) : table_.drains().end();
    if (known != table_.drains().end() && write.value) {
      if (const auto heard = decode_drain(*write.value); heard && *heard < known->second) {
        unpublished_drains_.insert(*key);
        schedule_drain_review(kDrainRepairDelay);
        continue;
      }
    }
    if (key) unpublished_drains_.erase(*key);
    accepted.push_back(write);
    schedule_drain_review(kDrainReviewInterval);
  }
  return apply(accepted);
}

/// Gossip keeps records only in memory, so after a restart of all nodes the saved ones are missing.
void Cluster::restore_drains() {
  for (const auto& [key, record] : table_.drains()) unpublished_drains_.insert(key);
  if (!unpublished_drains_.empty()) schedule_drain_review(kDrainRepairDelay);
}

/// Removes the drains of the tasks that terminated, so that a reused task ID is not drained.
ClusterDelta Cluster::end_drains(const Observation& observation) {
  if (table_.drains().empty()) return {};
  std::vector<TaskKey> ended;
  for (const TaskGone& gone : observation.tasks_gone) {
    if (gone.reason == GoneReason::lost || gone.reason == GoneReason::absent) continue;
    if (table_.drains().contains(gone.key) && !table_.tasks().contains(gone.key)) {
      ended.push_back(gone.key);
    }
  }
  return remove_drains(ended);
}

ClusterDelta Cluster::remove_drains(std::span<const TaskKey> keys) {
  std::vector<RecordWrite> writes;
  for (const TaskKey& key : keys) {
    writes.push_back({drain_shard(key), mark_key(RecordKind::drain, key), std::nullopt});
    if (leading()) publish_drain(writes.back());
  }
  return apply(writes);
}

/// Publishes the records that gossip lacks, and expires the drains of long-missing tasks. A missing
/// task keeps its drain for a day, because its agent may return.
ClusterDelta Cluster::review_drains(TimePoint now) {
  if (!drain_review_at_ || now < *drain_review_at_) return {};
  drain_review_at_.reset();
  std::map<TaskKey, TimePoint> missing;
  std::set<TaskKey> unpublished;
  std::vector<TaskKey> expired;
  for (const auto& [key, record] : table_.drains()) {
    if (table_.tasks().contains(key)) {
      if (unpublished_drains_.contains(key)) publish_drain(table_.read_drain(key));
      continue;
    }
    if (unpublished_drains_.contains(key)) unpublished.insert(key);
    const auto known = drained_missing_since_.find(key);
    const TimePoint since = known != drained_missing_since_.end() ? known->second : now;
    missing.emplace(key, since);
    if (now - since >= Editor::kUnseen) expired.push_back(key);
  }
  drained_missing_since_ = std::move(missing);
  unpublished_drains_ = std::move(unpublished);
  if (!table_.drains().empty()) schedule_drain_review(kDrainReviewInterval);
  return remove_drains(expired);
}

}  // namespace muster::cluster
