#include "cluster/core/terminations.hpp"

namespace muster::cluster {

void Terminations::append_termination(const TaskKey& key, const AgentId& agent,
                                      std::vector<RecordWrite>& writes) {
  Task end;
  end.id = key.task;
  end.framework_id = key.framework;
  end.agent_id = agent;
  end.state = TaskState::finished;
  auto encoded = encode(end);
  if (!encoded) return;
  writes.push_back({{ShardKind::agent, agent}, record_key(key), std::move(*encoded)});
  terminated_.insert_or_assign(key, agent);
}

std::vector<RecordWrite> Terminations::observe(const Observation& observation) {
  std::vector<RecordWrite> writes;
  for (const TaskGone& gone : observation.tasks_gone) {
    if (table_.speakers().empty()) break;
    if (gone.reason == GoneReason::lost || gone.reason == GoneReason::absent) continue;
    const auto task = table_.rows().find(gone.key);
    if (task == table_.rows().end()) continue;
    if (task->second.visible && task->second.is_local()) {
      append_termination(gone.key, *task->second.agent, writes);
    }
  }
  for (const FrameworkId& id : observation.frameworks_gone) {
    const auto& rows = table_.rows();
    for (auto task = rows.lower_bound({id, TaskId{}});
         task != rows.end() && task->first.framework == id; ++task) {
      if (task->second.visible && task->second.is_local()) {
        append_termination(task->first, *task->second.agent, writes);
      }
    }
  }
  const auto forget_if_reused = [&](const TaskKey& key) {
    const auto end = terminated_.find(key);
    if (end == terminated_.end()) return;
    // The task ID was reused. Delete the termination record, unless the publisher has already
    // replaced it with the new task.
    const ShardId shard{ShardKind::agent, end->second};
    const RecordWrite current = table_.read(shard, record_key(end->first));
    if (current.value) {
      const auto known = decode_task(shard, current.key, *current.value);
      if (known && is_terminal(known->state)) writes.push_back({shard, current.key, std::nullopt});
    }
    std::erase_if(deletions_,
                  [&current](const RecordWrite& deletion) { return deletion.key == current.key; });
    terminated_.erase(end);
  };
  if (terminated_.empty()) return writes;
  for (const auto& slice : observation.task_slices) {
    for (const TaskKey& key : slice->keys()) forget_if_reused(key);
  }
  for (const Task& task : observation.tasks) forget_if_reused(key_of(task));
  return writes;
}

void Terminations::confirm(std::span<const RecordWrite> writes) {
  if (terminated_.empty()) return;
  for (const RecordWrite& write : writes) {
    if (write.value) continue;
    const auto key = parse_task_key(write.key);
    const auto end = key ? terminated_.find(*key) : terminated_.end();
    if (end == terminated_.end() || end->second != write.shard.agent) continue;
    if (write.shard.kind == ShardKind::agent_tasks) {
      deletions_.push_back(write);  // see take_expired_terminations() in cluster.cpp
    } else if (!table_.read(write.shard, write.key).value) {
      terminated_.erase(end);
    }
  }
}

void Terminations::adopt(const TaskKey& key, const TaskRow& row) {
  const StoredTask* const record = row.publisher_record();
  if (record == nullptr || !record->has_ended()) return;
  terminated_.insert_or_assign(key, *row.agent);
  if (!row.is_local()) schedule_deletion({row.shard_of(*record), record_key(key), std::nullopt});
}

}  // namespace muster::cluster
