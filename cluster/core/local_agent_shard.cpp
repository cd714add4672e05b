#include "cluster/core/local_agent_shard.hpp"

#include <algorithm>
#include <iterator>
#include <string>

#include "base/assert.hpp"
#include "cluster/core/join_deltas.hpp"

namespace muster::cluster {

void LocalAgentShard::set_self(NodeId self, std::optional<Endpoint> agent) {
  self_ = std::move(self);
  agent_endpoint_ = agent;
}

bool LocalAgentShard::is_on_this_host(const AgentId& id) const {
  const auto agent = table_.agent(id);
  return agent_endpoint_ && agent != nullptr &&
         std::ranges::count(agent->addresses, agent_endpoint_->address) > 0;
}

ClusterDelta LocalAgentShard::observe(const Observation& snapshot, TimePoint now,
                                      Speaker::WallTime wall) {
  MUSTER_ASSERT(snapshot.snapshot && snapshot.agents.size() == 1);
  is_silent_ = false;
  ClusterDelta delta;
  const AgentId& id = snapshot.agents.front().id;
  if (speaker_ && speaker_->agent() != id) {
    // Mesos gives an agent a new ID only when it has lost all of its tasks.
    const AgentId former = speaker_->agent();
    stop_reporting();
    join(delta, delete_report(former));
  }
  if (!speaker_) {
    const ShardId shard{ShardKind::agent_tasks, id};
    std::vector<RecordWrite> known;
    for (const TaskKey& key : table_.told_by(id))
      known.push_back(table_.read(shard, record_key(key)));
    speaker_ = std::make_unique<Speaker>(options_.hold_down, id, self_.str(), known, now, wall);
    table_.confirm_told(id);
    if (outbox_ != nullptr) outbox_->take.push_back(shard);
  }
  join(delta, write(speaker_->observe(snapshot, now, wall)));
  return delta;
}

ClusterDelta LocalAgentShard::on_agent_silent() {
  is_silent_ = true;
  stop_reporting();
  std::vector<RecordWrite> speakers;
  for (const auto& [id, speaker] : table_.speakers()) {
    speakers.push_back({{ShardKind::agent_tasks, id}, speaker_key(), std::nullopt});
  }
  return resign_if_reported(speakers);
}

void LocalAgentShard::stop_reporting() {
  speaker_.reset();
  reclaim_at_.reset();
  foreign_keys_.clear();
}

ClusterDelta LocalAgentShard::on_timer(TimePoint now, Speaker::WallTime wall) {
  if (!speaker_) return {};
  ClusterDelta delta = write(speaker_->on_timer(now, wall));
  if (reclaim_at_ && now >= *reclaim_at_) reclaim(now);
  return delta;
}

std::optional<TimePoint> LocalAgentShard::next_deadline() const {
  const auto due = speaker_ ? speaker_->next_deadline() : std::nullopt;
  return due && (!reclaim_at_ || *due < *reclaim_at_) ? due : reclaim_at_;
}

ClusterDelta LocalAgentShard::write(std::vector<RecordWrite> writes) {
  if (writes.empty()) return {};
  ClusterDelta delta = apply_(writes);
  if (outbox_ != nullptr && !reclaim_at_)
    std::ranges::move(writes, std::back_inserter(outbox_->writes));
  return delta;
}

/// Such a record is an older one of this node, or comes from a node that has taken over the shard.
void LocalAgentShard::correct(std::span<const RecordWrite> replicated) {
  for (const RecordWrite& record : replicated) {
    if (!owns(record.shard)) continue;
    RecordWrite own = table_.read(record.shard, record.key);
    if (own.value == record.value) continue;
    if (reclaim_at_) {
      foreign_keys_.insert(record.key);
    } else if (outbox_ != nullptr) {
      outbox_->writes.push_back(std::move(own));
    }
  }
}

void LocalAgentShard::on_shard_lost(const ShardId& shard, TimePoint now) {
  if (!owns(shard) || outbox_ == nullptr) return;
  reclaim_at_ = reclaimed_at_ ? std::max(now, *reclaimed_at_ + kReclaimInterval) : now;
}

void LocalAgentShard::reclaim(TimePoint now) {
  reclaim_at_.reset();
  reclaimed_at_ = now;
  const ShardId shard = speaker_->shard();
  outbox_->take.push_back(shard);
  std::set<RecordKey> keys = std::exchange(foreign_keys_, {});
  for (const TaskKey& key : table_.told_by(speaker_->agent())) keys.insert(record_key(key));
  keys.insert(speaker_key());
  for (const RecordKey& key : keys) outbox_->writes.push_back(table_.read(shard, key));
}

ClusterDelta LocalAgentShard::delete_report(const AgentId& id) {
  const ShardId shard{ShardKind::agent_tasks, id};
  std::vector<RecordWrite> writes;
  for (const TaskKey& key : table_.told_by(id))
    writes.push_back({shard, record_key(key), std::nullopt});
  writes.push_back({shard, speaker_key(), std::nullopt});
  ClusterDelta delta = apply_(writes);
  if (outbox_ == nullptr) return delta;
  outbox_->take.push_back(shard);
  std::ranges::move(writes, std::back_inserter(outbox_->writes));
  outbox_->leave.push_back(shard);
  return delta;
}

/// A node that has lost its disk has a new ID, and recognizes its reports by the agent's address.
ClusterDelta LocalAgentShard::resign_if_reported(std::span<const RecordWrite> applied) {
  if (!is_silent_ && (options_.polls_agent || self_.empty())) return {};
  std::vector<RecordWrite> writes;
  for (const RecordWrite& record : applied) {
    if (record.key.kind != RecordKind::speaker && record.key.kind != RecordKind::agent) continue;
    const AgentId& id = record.shard.agent;
    const auto speaker = table_.speakers().find(id);
    if (speaker == table_.speakers().end() || speaker->second.resigned) continue;
    const std::string& node = speaker->second.node;
    if (node != self_.str() && !is_on_this_host(id)) continue;
    auto encoded = encode(SpeakerRecord{node, true});
    if (!encoded) continue;
    writes.push_back({{ShardKind::agent_tasks, id}, speaker_key(), std::move(*encoded)});
  }
  if (writes.empty()) return {};
  ClusterDelta delta = apply_(writes);
  if (outbox_ == nullptr) return delta;
  for (RecordWrite& resignation : writes) {
    outbox_->take.push_back(resignation.shard);
    outbox_->leave.push_back(resignation.shard);
    outbox_->writes.push_back(std::move(resignation));
  }
  return delta;
}

}  // namespace muster::cluster
