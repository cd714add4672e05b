#include "cluster/core/drain_replicator.hpp"

#include <algorithm>
#include <utility>

#include "cluster/core/editor.hpp"

namespace muster::cluster {
namespace {

/// Gives gossip time to deliver the current records before this node publishes its own.
constexpr Duration kDrainRepairDelay{5'000};
constexpr Duration kDrainReviewInterval{60'000};

}  // namespace

std::optional<RecordWrite> DrainReplicator::set_drained(
    const TaskKey& key, bool drained, TimePoint now, std::chrono::system_clock::time_point wall) {
  const auto known = table_.drains().find(key);
  const bool is_new = known == table_.drains().end();
  if (is_new && table_.drains().size() >= kMaxDrains) return std::nullopt;
  const std::int64_t wall_ms =
      std::chrono::duration_cast<std::chrono::milliseconds>(wall.time_since_epoch()).count();
  // The new record must win even if the clock of the previous writer is ahead.
  const std::int64_t changed_ms = std::max(wall_ms, is_new ? 0 : known->second.changed_ms + 1);
  RecordWrite write = table_.read_drain(key);
  write.value = encode(DrainRecord{std::min(changed_ms, kMaxRecordTimeMs), drained});
  publish(write);
  schedule_review(now + kDrainReviewInterval);
  return write;
}

void DrainReplicator::publish(RecordWrite write) {
  if (outbox_ == nullptr) return;
  outbox_->take.push_back(write.shard);
  outbox_->leave.push_back(write.shard);
  outbox_->writes.push_back(std::move(write));
}

void DrainReplicator::schedule_review(TimePoint time) {
  review_at_ = std::min(review_at_.value_or(TimePoint::max()), time);
}

std::vector<RecordWrite> DrainReplicator::receive(std::span<const RecordWrite> writes,
                                                  TimePoint now) {
  std::vector<RecordWrite> accepted;
  for (const RecordWrite& write : writes) {
    if (write.key.kind != RecordKind::drain) continue;
    const auto key = parse_mark_key(write.key);
    const auto known = key ? table_.drains().find(*key) : table_.drains().end();
    if (known != table_.drains().end() && write.value) {
      if (const auto received = decode_drain(*write.value); received && *received < known->second) {
        unpublished_.insert(*key);
        schedule_review(now + kDrainRepairDelay);
        continue;
      }
    }
    if (key) unpublished_.erase(*key);
    accepted.push_back(write);
    schedule_review(now + kDrainReviewInterval);
  }
  return accepted;
}

void DrainReplicator::on_restored(TimePoint now) {
  for (const auto& [key, record] : table_.drains()) unpublished_.insert(key);
  if (!unpublished_.empty()) schedule_review(now + kDrainRepairDelay);
}

std::vector<RecordWrite> DrainReplicator::remove_terminated(const Observation& observation) {
  if (table_.drains().empty()) return {};
  std::vector<TaskKey> ended;
  for (const TaskGone& gone : observation.tasks_gone) {
    if (gone.reason == GoneReason::lost || gone.reason == GoneReason::absent) continue;
    if (table_.drains().contains(gone.key) && !table_.tasks().contains(gone.key)) {
      ended.push_back(gone.key);
    }
  }
  return remove(ended, true);
}

std::vector<RecordWrite> DrainReplicator::remove(std::span<const TaskKey> keys, bool is_publisher) {
  std::vector<RecordWrite> writes;
  for (const TaskKey& key : keys) {
    writes.push_back({drain_shard(key), mark_key(RecordKind::drain, key), std::nullopt});
    if (is_publisher) publish(writes.back());
  }
  return writes;
}

std::vector<RecordWrite> DrainReplicator::on_timer(TimePoint now, bool is_publisher) {
  if (!review_at_ || now < *review_at_) return {};
  review_at_.reset();
  std::map<TaskKey, TimePoint> missing;
  std::set<TaskKey> unpublished;
  std::vector<TaskKey> expired;
  for (const auto& [key, record] : table_.drains()) {
    if (table_.tasks().contains(key)) {
      if (unpublished_.contains(key)) publish(table_.read_drain(key));
      continue;
    }
    if (unpublished_.contains(key)) unpublished.insert(key);
    const auto known = missing_since_.find(key);
    const TimePoint since = known != missing_since_.end() ? known->second : now;
    missing.emplace(key, since);
    if (now - since >= Editor::kUnseen) expired.push_back(key);
  }
  missing_since_ = std::move(missing);
  unpublished_ = std::move(unpublished);
  if (!table_.drains().empty()) schedule_review(now + kDrainReviewInterval);
  return remove(expired, is_publisher);
}

}  // namespace muster::cluster
