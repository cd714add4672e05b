#include "gossip/io/work_queue.hpp"

#include <algorithm>
#include <iterator>

#include "gossip/io/node.hpp"

namespace muster::gossip {
namespace {

constexpr Duration kWorkSlice{5};
constexpr std::size_t kWritesPerStep = 250;
constexpr std::size_t kMinRecordsPerStep = 1'000;  // guarantees progress on a slow machine

}  // namespace

bool WorkQueue::try_reserve(std::size_t writes) {
  if (pending_writes_.fetch_add(writes) + writes <= kMaxPendingWrites) return true;
  pending_writes_ -= writes;
  rejected_writes_ += writes;
  return false;
}

void WorkQueue::cancel_begin_publishing() {
  std::erase_if(queue_,
                [](const Work& work) { return std::holds_alternative<BeginPublishing>(work); });
}

void WorkQueue::run_slice(Gossip& core) {
  const TimePoint end = Clock::now() + kWorkSlice;
  Effects fx;
  do {
    if (advance(queue_.front(), core, fx)) queue_.pop_front();
  } while (!queue_.empty() && Clock::now() < end);
  callbacks_.perform(fx);
}

bool WorkQueue::advance(Work& work, Gossip& core, Effects& fx) {
  if (auto* publish = std::get_if<Publish>(&work)) return advance_publish(*publish, core, fx);
  if (auto* snapshot = std::get_if<Snapshot>(&work)) {
    callbacks_.perform(fx);  // earlier changes are delivered before the snapshot
    return advance_snapshot(*snapshot, core.shards());
  }
  if (auto* begin = std::get_if<BeginPublishing>(&work)) {
    core.begin_publishing(std::move(begin->prefixes), Clock::now(), fx);
  } else {
    std::get<Call>(work)(core, fx);
  }
  return true;
}

bool WorkQueue::advance_publish(Publish& publish, Gossip& core, Effects& fx) {
  for (std::size_t n = 0; n < kWritesPerStep && publish.grouped < publish.writes.size(); ++n) {
    RecordWrite& write = publish.writes[publish.grouped++];
    publish.by_shard[write.shard].push_back(std::move(write));
  }
  if (publish.grouped < publish.writes.size()) return false;
  std::vector<RecordWrite> slice;
  while (!publish.by_shard.empty() && slice.size() < kWritesPerStep) {
    const auto shard = publish.by_shard.begin();
    auto& writes = shard->second;
    const std::size_t count = std::min(writes.size(), 2 * kWritesPerStep);
    const auto end = writes.begin() + static_cast<std::ptrdiff_t>(count);
    slice.insert(slice.end(), std::make_move_iterator(writes.begin()),
                 std::make_move_iterator(end));
    writes.erase(writes.begin(), end);
    if (writes.empty()) publish.by_shard.erase(shard);
  }
  pending_writes_ -= slice.size();
  core.publish(std::move(slice), Clock::now(), fx);
  return publish.by_shard.empty();
}

bool WorkQueue::advance_snapshot(Snapshot& snapshot, const ShardStore& store) {
  if (!snapshot_copied_) {
    if (!copy_shards(snapshot, store)) return false;
    snapshot_copied_ = true;
    std::size_t total = 0;
    for (const auto& [id, copy] : snapshot.shards) total += copy.records.size();
    snapshot.records.reserve(total);
    return false;
  }
  for (std::size_t moved = 0; moved < kMinRecordsPerStep && !snapshot.shards.empty();) {
    auto& records = snapshot.shards.begin()->second.records;
    moved += records.size() + 1;
    snapshot.records.insert(snapshot.records.end(), std::make_move_iterator(records.begin()),
                            std::make_move_iterator(records.end()));
    snapshot.shards.erase(snapshot.shards.begin());
  }
  if (!snapshot.shards.empty()) return false;
  snapshot_copied_ = false;
  callbacks_.deliver_snapshot(std::move(snapshot.handler), std::move(snapshot.records));
  return true;
}

/// Each call starts at the first shard and copies those that have changed, so the copies are
/// consistent once a call reaches the end.
bool WorkQueue::copy_shards(Snapshot& snapshot, const ShardStore& store) {
  const TimePoint end = Clock::now() + kWorkSlice;
  std::size_t copied = 0;
  const auto& shards = store.shards();
  for (const auto& [id, shard] : shards) {
    auto& copy = snapshot.shards[id];
    if (copy.head == shard.head) continue;
    if (copied >= kMinRecordsPerStep && Clock::now() >= end) return false;
    copy.head = shard.head;
    copy.records.clear();
    copy.records.reserve(shard.records.size());
    for (const auto& [key, value] : shard.records) copy.records.push_back({id, key, value});
    copied += shard.records.size() + 1;
  }
  std::erase_if(snapshot.shards, [&](const auto& copy) { return !shards.contains(copy.first); });
  return true;
}

}  // namespace muster::gossip
