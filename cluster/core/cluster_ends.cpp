#include <algorithm>
#include <utility>

#include "cluster/core/cluster.hpp"

// Cases in which the master overrides an agent's local reporter (its speaker): a task has
// terminated, or the agent is unreachable while its host is alive.
namespace muster::cluster {

/// Returns a lost agent if its tasks presumably still run, and null otherwise. They do if the host
/// is alive and no other agent has registered at the same address. An agent that loses its state
/// registers with a new ID.
std::shared_ptr<const Agent> Cluster::outlived(const AgentId& id) const {
  auto agent = table_.agent(id);
  if (agent == nullptr || !(is_beside(id) || liveness_.lives(*agent))) return nullptr;
  const auto is_successor = [&](const auto& known) {
    const Agent& other = *known.second;
    return other.id != id && other.port == agent->port && !table_.unseen().contains(other.id) &&
           std::find_first_of(other.addresses.begin(), other.addresses.end(),
                              agent->addresses.begin(),
                              agent->addresses.end()) != other.addresses.end();
  };
  const auto all = table_.agents();
  return std::any_of(all.begin(), all.end(), is_successor) ? nullptr : agent;
}

/// Writes a termination record, which hides the task even while its speaker reports it.
void Cluster::end_one(const TaskKey& key, const AgentId& agent, std::vector<RecordWrite>& writes) {
  Task end;
  end.id = key.task;
  end.framework_id = key.framework;
  end.agent_id = agent;
  end.state = TaskState::finished;
  auto encoded = encode(end);
  if (!encoded) return;
  writes.push_back({{ShardKind::agent, agent}, record_key(key), std::move(*encoded)});
  ends_.insert_or_assign(key, agent);
}

/// Writes termination records for locally reported tasks that the master reports as terminated. The
/// speaker may be down, or unable to reach its agent.
std::vector<RecordWrite> Cluster::end_told(const Observation& observation) {
  std::vector<RecordWrite> writes;
  for (const TaskGone& gone : observation.tasks_gone) {
    if (table_.speakers().empty()) break;
    if (gone.reason == GoneReason::lost || gone.reason == GoneReason::absent) continue;
    const auto task = table_.rows().find(gone.key);
    if (task == table_.rows().end()) continue;
    if (task->second.visible && task->second.is_local()) {
      end_one(gone.key, *task->second.agent, writes);
    }
  }
  for (const FrameworkId& id : observation.frameworks_gone) {
    const auto& rows = table_.rows();
    for (auto task = rows.lower_bound({id, TaskId{}});
         task != rows.end() && task->first.framework == id; ++task) {
      if (task->second.visible && task->second.is_local()) {
        end_one(task->first, *task->second.agent, writes);
      }
    }
  }
  for (const Task& task : observation.tasks) {
    if (ends_.empty()) break;
    const auto end = ends_.find(key_of(task));
    if (end == ends_.end()) continue;
    // The task ID was reused. Delete the termination record, unless the publisher has already
    // replaced it with the new task.
    const ShardId shard{ShardKind::agent, end->second};
    const RecordWrite current = table_.read(shard, record_key(end->first));
    if (current.value) {
      const auto known = decode_task(shard, current.key, *current.value);
      if (known && is_terminal(known->state)) writes.push_back({shard, current.key, std::nullopt});
    }
    ends_.erase(end);
  }
  return writes;
}

/// Deletes the termination records of tasks that their speaker no longer reports.
void Cluster::confirm_ends(std::span<const RecordWrite> writes) {
  if (ends_.empty()) return;
  for (const RecordWrite& write : writes) {
    if (write.shard.kind != ShardKind::agent_tasks || write.value) continue;
    const auto key = parse_task_key(write.key);
    const auto end = key ? ends_.find(*key) : ends_.end();
    if (end == ends_.end() || end->second != write.shard.agent) continue;
    ends_over_.push_back({{ShardKind::agent, end->second}, write.key, std::nullopt});
    ends_.erase(end);
  }
}

/// Tracks a termination record from another publisher or from an earlier run of this node.
void Cluster::note_end(const TaskKey& key, const TaskRow& row) {
  if (row.overridden_has_ended()) ends_.insert_or_assign(key, *row.agent);
}

}  // namespace muster::cluster
