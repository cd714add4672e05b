#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/core/gossip.hpp"

namespace muster::gossip {

/// Runs large writes and snapshots in order, in slices that are short enough not to delay
/// heartbeats. Use it only on the gossip thread, except where noted.
class WorkQueue {
 public:
  using SnapshotHandler = std::function<void(std::vector<RecordWrite>)>;

  struct Publish {
    std::vector<RecordWrite> writes;  // admitted by try_reserve()
    std::size_t grouped = 0;          // the number of writes moved to by_shard
    /// Grouping produces one delta per shard, whatever the order of `writes`.
    std::map<std::string, std::vector<RecordWrite>> by_shard{};
  };
  /// Not a Call, because cancel_begin_publishing() must find it.
  struct BeginPublishing {
    std::vector<std::string> prefixes;
  };
  /// A short call to the core that must keep its place among the writes.
  using Call = std::function<void(Gossip&, Effects&)>;
  struct Snapshot {
    struct ShardCopy {
      ShardHead head;
      std::vector<RecordWrite> records;
    };
    SnapshotHandler handler;
    std::map<std::string, ShardCopy> shards{};
    std::vector<RecordWrite> records{};
  };
  using Work = std::variant<Publish, BeginPublishing, Call, Snapshot>;

  struct Callbacks {
    std::function<void(Effects&)> perform;  // carries out the effects, and clears them
    std::function<void(SnapshotHandler, std::vector<RecordWrite>)> deliver_snapshot;
  };

  explicit WorkQueue(Callbacks callbacks) : callbacks_{std::move(callbacks)} {}

  /// Returns false if `writes` more would exceed kMaxPendingWrites. Thread-safe.
  bool try_reserve(std::size_t writes);
  std::size_t pending_writes() const noexcept { return pending_writes_; }
  std::uint64_t rejected_writes() const noexcept { return rejected_writes_; }

  void push(Work work) { queue_.push_back(std::move(work)); }
  /// Removes every queued BeginPublishing. The writes that depend on it are then dropped.
  void cancel_begin_publishing();
  bool empty() const noexcept { return queue_.empty(); }
  /// The queue must not be empty.
  void run_slice(Gossip& core);
  /// True for the milliseconds between copying a snapshot and delivering it. Changes from that time
  /// must be delivered after the snapshot.
  bool has_undelivered_snapshot() const noexcept { return snapshot_copied_; }

 private:
  // Each of these returns true when it has finished.
  bool advance(Work&, Gossip& core, Effects&);
  bool advance_publish(Publish&, Gossip& core, Effects&);
  bool advance_snapshot(Snapshot&, const ShardStore&);
  static bool copy_shards(Snapshot&, const ShardStore&);

  Callbacks callbacks_;
  std::deque<Work> queue_;
  bool snapshot_copied_ = false;
  std::atomic<std::size_t> pending_writes_ = 0;
  std::atomic<std::uint64_t> rejected_writes_ = 0;
};

}  // namespace muster::gossip
