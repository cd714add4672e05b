#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/observation.hpp"
#include "base/time.hpp"
#include "cluster/core/own_shards.hpp"
#include "cluster/core/speaker.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Owns the shard in which this node reports the tasks of its local Mesos agent, with
/// `source = "agent"`. It also withdraws a report that this node no longer maintains.
class LocalAgentShard {
 public:
  /// Limits how often this node reclaims its shard, in case two nodes poll one agent.
  static constexpr Duration kReclaimInterval{30'000};

  /// Applies records to the table, and returns the changes. It calls resign_if_reported().
  using Apply = std::function<ClusterDelta(std::span<const RecordWrite>)>;
  struct Options {
    HoldDownOptions hold_down;
    bool polls_agent = false;
  };

  /// `outbox` receives the writes for gossip. It is null if the cluster is not replicated.
  LocalAgentShard(Table& table, Options options, OwnShards* outbox, Apply apply)
      : table_{table}, options_{options}, outbox_{outbox}, apply_{std::move(apply)} {}

  void set_self(NodeId self, std::optional<Endpoint> agent);
  bool is_on_this_host(const AgentId& id) const;
  /// Returns null until the agent has responded, and while it is silent.
  Speaker* speaker() const noexcept { return speaker_.get(); }
  bool owns(const ShardId& shard) const { return speaker_ && shard == speaker_->shard(); }
  /// Returns true if this node polls the agent, and the agent has not timed out.
  bool expects_response() const noexcept { return options_.polls_agent && !is_silent_; }

  /// Takes a complete snapshot of the agent.
  ClusterDelta observe(const Observation& snapshot, TimePoint now, Speaker::WallTime wall);
  /// Leaves the agent's tasks to the publisher until the next observe().
  ClusterDelta on_agent_silent();
  ClusterDelta on_timer(TimePoint now, Speaker::WallTime wall);
  std::optional<TimePoint> next_deadline() const;

  /// Applies and replicates records of the speaker.
  ClusterDelta write(std::vector<RecordWrite> writes);
  /// Overwrites the replicated records of this shard that differ from this node's own.
  void correct(std::span<const RecordWrite> replicated);
  /// Call it when another node has taken over a shard.
  void on_shard_lost(const ShardId& shard, TimePoint now);
  /// Withdraws the reports that this node wrote before a restart, or before its agent fell silent.
  ClusterDelta resign_if_reported(std::span<const RecordWrite> applied);
  /// Deletes the local report of any agent, whichever node wrote it.
  ClusterDelta delete_report(const AgentId& id);

 private:
  void stop_reporting();
  void reclaim(TimePoint now);

  Table& table_;
  Options options_;
  OwnShards* outbox_;
  Apply apply_;
  NodeId self_;
  std::optional<Endpoint> agent_endpoint_;
  std::unique_ptr<Speaker> speaker_;
  bool is_silent_ = false;
  std::optional<TimePoint> reclaim_at_;  // set while another node writes the shard
  std::optional<TimePoint> reclaimed_at_;
  std::set<RecordKey> foreign_keys_;  // that the other node has written
};

}  // namespace muster::cluster
