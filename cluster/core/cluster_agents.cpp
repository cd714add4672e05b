#include <algorithm>
#include <limits>
#include <utility>

#include "base/assert.hpp"
#include "cluster/core/cluster.hpp"
#include "cluster/core/join_deltas.hpp"

// Speakers: what this node says of its own agent, and what it hears of others.

namespace muster::cluster {

ClusterDelta Cluster::apply(std::span<const RecordWrite> writes, Table::Source source,
                            std::vector<Said> said) {
  if (writes.empty()) return {};
  ClusterDelta delta = table_.apply(writes, source, std::move(said));
  join(delta, follow_up(writes, delta));
  return delta;
}

/// What follows from writes that have just changed the view by `delta`.
ClusterDelta Cluster::follow_up(std::span<const RecordWrite> writes, const ClusterDelta& delta) {
  if (leading()) {
    note_speakers(writes);
    tell_publisher(delta);
    confirm_ends(writes);
    succession_.note(delta, detects_new_tasks());
  }
  return resign_if_spoke(writes);
}

/// What is seen of told tasks uses VIPs and weighs; who publishes has to know.
void Cluster::tell_publisher(const ClusterDelta& delta) {
  for (const Change<Task>& change : delta.tasks) {
    const bool was = change.before && change.before->told;
    const bool is = change.after && change.after->told;
    if (!was && !is) continue;
    editor_->told(key_of(is ? *change.after : *change.before), is ? change.after.get() : nullptr);
  }
}

void Cluster::note_speakers(std::span<const RecordWrite> writes) {
  for (const RecordWrite& write : writes) {
    if (write.key.kind != RecordKind::speaker) continue;
    const AgentId& id = write.shard.agent;
    const auto speaker = table_.speakers().find(id);
    const bool there = speaker != table_.speakers().end();
    editor_->set_speaker(id, there && !speaker->second.resigned, last_now_);
    if (!there || !speaker->second.resigned) {
      // Its tasks are to be had from the master again, and only a snapshot names them.
      if (resigned_.erase(id) == 0 && !there) wants_snapshot_ = true;
    } else if (resigned_.try_emplace(id).second) {
      wants_snapshot_ = true;
      if (!next_burial_) next_burial_ = last_now_ + Editor::kHandOver;
    }
  }
}

bool Cluster::take_wants_snapshot(TimePoint now) {
  if (!wants_snapshot_ || (asked_anew_ && now - *asked_anew_ < kAskAnew)) return false;
  wants_snapshot_ = false;
  asked_anew_ = now;
  return true;
}

// ---- the agent beside this node --------------------------------------------------------------

ClusterDelta Cluster::observe_agent(const Observation& observation, TimePoint now, WallTime wall) {
  MUSTER_ASSERT(observation.snapshot && observation.agents.size() == 1);
  last_now_ = now;
  silent_ = false;
  ClusterDelta delta;
  const AgentId& id = observation.agents.front().id;
  if (speaker_ && speaker_->agent() != id) {
    // Mesos gives an agent another id when it has lost all: none of its tasks is left.
    const AgentId former = speaker_->agent();
    speaker_.reset();
    take_back_at_.reset();
    own_foreign_.clear();
    join(delta, empty_shard(former));
  }
  std::vector<RecordWrite> writes;
  if (!speaker_) {
    const ShardId shard{ShardKind::agent_tasks, id};
    for (const TaskKey& key : table_.told_by(id)) {
      writes.push_back(table_.read(shard, record_key(key)));
    }
    speaker_ = std::make_unique<Speaker>(options_.hold_down, id, self_.str(), writes, now, wall);
    table_.confirm_told(id);
    if (options_.replicated) own_out_.take.push_back(shard);
  }
  for (RecordWrite& write : speaker_->observe(observation, now, wall)) {
    writes.push_back(std::move(write));
  }
  join(delta, write_own(std::move(writes)));
  if (leading()) join(delta, loop_back({}));
  return finish(std::move(delta));
}

ClusterDelta Cluster::agent_silent(TimePoint now) {
  if (!options_.speaks || silent_) return finish({});
  last_now_ = now;
  silent_ = true;
  speaker_.reset();
  take_back_at_.reset();
  own_foreign_.clear();
  std::vector<RecordWrite> all;
  for (const auto& [id, speaker] : table_.speakers()) {
    all.push_back({{ShardKind::agent_tasks, id}, speaker_key(), std::nullopt});
  }
  ClusterDelta delta = resign_if_spoke(all);
  if (leading()) join(delta, loop_back({}));
  return finish(std::move(delta));
}

ClusterDelta Cluster::write_own(std::vector<RecordWrite> writes) {
  if (writes.empty()) return {};
  ClusterDelta delta = apply(writes);
  if (options_.replicated && !take_back_at_) {
    for (RecordWrite& write : writes) own_out_.writes.push_back(std::move(write));
  }
  return delta;
}

/// Our own words as they come back, which may be older than our last, or another's in our place.
void Cluster::set_own_right(std::span<const RecordWrite> writes) {
  for (const RecordWrite& write : writes) {
    if (!is_own(write.shard)) continue;
    RecordWrite own = table_.read(write.shard, write.key);
    if (own.value == write.value) continue;
    if (take_back_at_) {
      own_foreign_.insert(write.key);
    } else {
      own_out_.writes.push_back(std::move(own));
    }
  }
}

void Cluster::own_lost(const ShardId& shard, TimePoint now) {
  if (!is_own(shard)) return;
  const bool again = taken_back_ && now - *taken_back_ < kTakeBack;
  take_back_at_ = again ? *taken_back_ + kTakeBack : now;
}

void Cluster::take_back(TimePoint now) {
  if (!take_back_at_ || now < *take_back_at_) return;
  take_back_at_.reset();
  taken_back_ = now;
  const ShardId shard = speaker_->shard();
  own_out_.take.push_back(shard);
  for (const TaskKey& key : table_.told_by(speaker_->agent())) own_foreign_.insert(record_key(key));
  own_foreign_.insert(speaker_key());
  for (const RecordKey& key : std::exchange(own_foreign_, {})) {
    own_out_.writes.push_back(table_.read(shard, key));
  }
}

/// Everything that is told of an agent goes, whoever told it.
ClusterDelta Cluster::empty_shard(const AgentId& id) {
  const ShardId shard{ShardKind::agent_tasks, id};
  std::vector<RecordWrite> writes;
  for (const TaskKey& key : table_.told_by(id)) {
    writes.push_back({shard, record_key(key), std::nullopt});
  }
  writes.push_back({shard, speaker_key(), std::nullopt});
  ClusterDelta delta = apply(writes);
  if (options_.replicated) {
    own_out_.take.push_back(shard);
    for (RecordWrite& write : writes) own_out_.writes.push_back(std::move(write));
    own_out_.leave.push_back(shard);
  }
  return delta;
}

/// A node that leaves its agent to the master, and did not in an earlier life, or before the agent
/// fell silent. That life's id may be lost, with the disk: then the agent's address tells.
ClusterDelta Cluster::resign_if_spoke(std::span<const RecordWrite> heard) {
  if (!silent_ && (options_.speaks || self_.empty())) return {};
  std::vector<RecordWrite> writes;
  for (const RecordWrite& write : heard) {
    if (write.key.kind != RecordKind::speaker && write.key.kind != RecordKind::agent) continue;
    const AgentId& id = write.shard.agent;
    const auto speaker = table_.speakers().find(id);
    if (speaker == table_.speakers().end() || speaker->second.resigned) continue;
    const std::string& node = speaker->second.node;
    if (node != self_.str() && !is_beside(id)) continue;
    const ShardId shard{ShardKind::agent_tasks, id};
    auto encoded = encode(SpeakerRecord{node, true});
    if (!encoded) continue;
    writes.push_back({shard, speaker_key(), std::move(*encoded)});
  }
  if (writes.empty()) return {};
  ClusterDelta delta = apply(writes);
  if (!options_.replicated) return delta;
  for (RecordWrite& write : writes) {
    own_out_.take.push_back(write.shard);
    own_out_.leave.push_back(write.shard);
    own_out_.writes.push_back(std::move(write));
  }
  return delta;
}

bool Cluster::is_beside(const AgentId& id) const {
  const auto agent = table_.agent(id);
  if (!agent_at_ || agent == nullptr) return false;
  const auto& addresses = agent->addresses;
  return std::find(addresses.begin(), addresses.end(), agent_at_->address) != addresses.end();
}

// ---- other agents ----------------------------------------------------------------------------

ClusterDelta Cluster::hear_agents(std::span<const RecordWrite> writes) {
  ClusterDelta delta = apply(writes);
  for (const RecordWrite& write : writes) {
    const AgentId& agent = write.shard.agent;
    if (write.key.kind != RecordKind::speaker || !write.value) continue;
    if (table_.from_disk(agent).empty()) continue;
    drop_told_at_.try_emplace(agent, last_now_ + kDropUnconfirmed);
  }
  return delta;
}

/// What speakers that were heard have not repeated.
std::vector<RecordWrite> Cluster::drop_told(TimePoint now) {
  std::vector<RecordWrite> writes;
  std::erase_if(drop_told_at_, [&](const auto& due) {
    if (now < due.second) return false;
    for (RecordWrite& gone : table_.from_disk(due.first)) writes.push_back(std::move(gone));
    return true;
  });
  return writes;
}

/// Who publishes has said by now, as far as the master knows, what runs on agents that are silent.
bool Cluster::may_drop_tasks() const {
  // A master that recovers has not said yet what runs on agents that are silent.
  return leading() && observed_ && complete_ && !busy() && !editor_->recovering() &&
         table_.from_disk() > 0;
}

/// Leading: shards that nobody writes any more are emptied, once what they say stands elsewhere or
/// is nobody's.
ClusterDelta Cluster::bury_abandoned(TimePoint now) {
  next_burial_ = now + Editor::kHandOver;
  constexpr std::size_t kMost = 16;  // at a stretch: a whole fleet may change over at once
  std::vector<AgentId> over;
  for (const auto& [id, speaker] : table_.speakers()) {
    if (over.size() == kMost) {
      next_burial_ = now;
      break;
    }
    if (speaker_ && id == speaker_->agent()) continue;
    if (table_.agents().contains(id)) {
      abandoned_.erase(id);
    } else if (observed_ && now - abandoned_.try_emplace(id, now).first->second >= kAbandoned) {
      over.push_back(id);
      continue;
    }
    const auto resigned = resigned_.find(id);
    if (resigned == resigned_.end()) continue;
    if (table_.unseen().contains(id)) {
      resigned->second = {};  // the master does not tell what runs there: it has to name it first
      continue;
    }
    if (!resigned->second.taken) {
      wants_snapshot_ = wants_snapshot_ || !resigned->second.in_work;
      continue;
    }
    if (now - *resigned->second.taken >= Editor::kHandOver) over.push_back(id);
  }
  ClusterDelta delta;
  for (const AgentId& id : over) {
    abandoned_.erase(id);
    join(delta, empty_shard(id));
  }
  std::erase_if(abandoned_,
                [&](const auto& one) { return !table_.speakers().contains(one.first); });
  return delta;
}

}  // namespace muster::cluster
