#include <algorithm>
#include <utility>

#include "cluster/core/table.hpp"

// Reads records back from the table, and tracks which records are unconfirmed.
namespace muster::cluster {

RecordWrite Table::read(const ShardId& shard, const RecordKey& key) const {
  RecordWrite write{shard, key, std::nullopt};
  const auto put = [&write](auto encoded) {
    if (encoded) write.value = std::move(*encoded);
  };
  const bool is_speaker_shard = shard.kind == ShardKind::agent_tasks;
  if (key.kind == RecordKind::task && (shard.kind == ShardKind::agent || is_speaker_shard)) {
    const auto parsed = parse_task_key(key);
    const auto row = parsed ? tasks_.find(*parsed) : tasks_.end();
    if (row == tasks_.end() || *row->second.agent != shard.agent) return write;
    const auto* stored =
        is_speaker_shard ? row->second.speaker_record() : row->second.publisher_record();
    if (stored != nullptr) write.value = stored->record();
  } else if (key == speaker_key() && is_speaker_shard) {
    const auto found = speakers_.find(shard.agent);
    if (found != speakers_.end()) put(encode(found->second));
  } else if (key.kind == RecordKind::agent && shard == ShardId{ShardKind::agent, AgentId{key.id}}) {
    const AgentId id{key.id};
    if (const auto found = agent(id)) put(encode(AgentRecord{*found, unseen_.contains(id)}));
  } else if (key.kind == RecordKind::framework && shard.kind == ShardKind::frameworks) {
    if (const auto found = frameworks().get(FrameworkId{key.id})) put(encode(*found));
  } else if (key.kind == RecordKind::vip && shard.kind == ShardKind::vips) {
    const auto found = vip_records_.find(VipName{key.id});
    if (found != vip_records_.end()) put(encode(found->second));
  } else if (key.kind == RecordKind::master && shard.kind == ShardKind::masters) {
    const auto endpoint = Endpoint::parse(key.id);
    const auto found = endpoint ? masters().get(*endpoint) : nullptr;
    if (found) put(encode(*found));
  } else if (key == complete_key() && shard.kind == ShardKind::masters) {
    if (complete_record_) put(encode(*complete_record_));
  }
  return write;
}

// ---- the publisher's records ----

void Table::unconfirm() {
  ++round_;
  all_confirmed_ = false;
  unconfirmed_agents_ = agents_.size();
}

std::vector<RecordWrite> Table::unconfirmed_tasks() const {
  std::vector<RecordWrite> writes;
  for (const auto& [key, row] : tasks_) {
    const auto* stored = row.publisher_record();
    if (stored == nullptr || is_confirmed(row)) continue;
    writes.push_back({row.shard_of(*stored), record_key(key), std::nullopt});
  }
  return writes;
}

std::vector<RecordWrite> Table::unconfirmed() const {
  std::vector<RecordWrite> writes;
  const auto add = [&](const auto& rows, ShardKind kind) {
    for (const auto& [key, row] : rows) {
      if (!is_confirmed(row)) writes.push_back({{kind, {}}, record_key(key), std::nullopt});
    }
  };
  add(frameworks_, ShardKind::frameworks);
  add(masters_, ShardKind::masters);
  add(vips_, ShardKind::vips);
  for (const auto& [id, row] : agents_) {
    if (is_confirmed(row)) continue;
    writes.push_back({{ShardKind::agent, id}, record_key(id), std::nullopt});
  }
  for (const auto& [key, row] : instances_) {
    if (is_confirmed(row)) continue;
    writes.push_back(
        {{ShardKind::agent, row.agent}, mark_key(RecordKind::instance, key), std::nullopt});
  }
  for (RecordWrite& task : unconfirmed_tasks()) writes.push_back(std::move(task));
  return writes;
}

// ---- the speakers' records ----

void Table::set_from_disk(TaskRow& row, bool from_disk) noexcept {
  from_disk_ += from_disk ? 1 : 0;
  from_disk_ -= row.from_disk ? 1 : 0;
  row.from_disk = from_disk;
}

std::vector<RecordWrite> Table::from_disk(const AgentId& agent) const {
  std::vector<RecordWrite> writes;
  const auto tasks = tasks_by_agent_.find(agent);
  if (from_disk_ == 0 || tasks == tasks_by_agent_.end()) return writes;
  for (const TaskEntry* task : tasks->second) {
    if (!task->second.from_disk) continue;
    writes.push_back({{ShardKind::agent_tasks, agent}, record_key(task->first), std::nullopt});
  }
  return writes;
}

std::vector<RecordWrite> Table::all_from_disk() const {
  std::vector<RecordWrite> writes;
  if (from_disk_ == 0) return writes;
  for (const auto& [key, row] : tasks_) {
    if (row.from_disk) writes.push_back({row.shard_of(*row.value), record_key(key), std::nullopt});
  }
  return writes;
}

void Table::confirm_told(const AgentId& agent) {
  const auto tasks = tasks_by_agent_.find(agent);
  if (from_disk_ == 0 || tasks == tasks_by_agent_.end()) return;
  for (TaskEntry* task : tasks->second) set_from_disk(task->second, false);
}

// ---- invariants, for tests ----

std::string_view Table::check() const {
  std::size_t visible = 0;
  std::size_t from_disk = 0;
  std::size_t indexed = 0;
  for (const auto& [agent, tasks] : tasks_by_agent_) indexed += tasks.size();
  if (indexed != tasks_.size()) return "each task is listed once, under its agent";
  for (const auto& [key, row] : tasks_) {
    if (row.value == nullptr || row.agent == nullptr)
      return "each row has a task record and an agent";
    if (row.value->id() != key.task) return "each task record has the task ID of its row";
    const AgentId& agent_id = *row.agent;
    const auto others = tasks_by_agent_.find(agent_id);
    if (others == tasks_by_agent_.end() ||
        !std::binary_search(others->second.begin(), others->second.end(), &*tasks_.find(key),
                            [](const auto* a, const auto* b) { return a->first < b->first; })) {
      return "each task is in the sorted index of its agent";
    }
    if (row.overridden != nullptr && (!row.is_local() || row.overridden->told())) {
      return "only a locally reported record overrides the publisher's record";
    }
    if (row.from_disk && !row.is_local())
      return "only a locally reported record is marked as loaded from disk";
    const bool joined = agents_.contains(agent_id) && frameworks_.contains(key.framework);
    if (row.visible != (joined && !row.has_ended())) {
      return "a task is visible if its agent and framework are known, and it has not ended";
    }
    visible += row.visible ? 1 : 0;
    from_disk += row.from_disk ? 1 : 0;
  }
  if (visible != visible_ || from_disk != from_disk_) return "the cached counts match the rows";
  const auto unconfirmed = static_cast<std::size_t>(
      std::count_if(agents_.begin(), agents_.end(),
                    [this](const auto& agent) { return !is_confirmed(agent.second); }));
  if (unconfirmed != unconfirmed_agents()) return "unconfirmed agents are counted";
  return {};
}

}  // namespace muster::cluster
