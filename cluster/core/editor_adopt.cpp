#include <utility>

#include "base/assert.hpp"
#include "cluster/core/editor.hpp"

// What was published before this node did: from its disk, or by another.
namespace muster::cluster {

std::vector<RecordWrite> Editor::adopt(std::span<const RecordWrite> writes, TimePoint now,
                                       WallTime wall) {
  MUSTER_ASSERT(!busy());
  adopt_some(writes);
  return settle(now, wall);
}

void Editor::adopt_some(std::span<const RecordWrite> writes) {
  for (const RecordWrite& write : writes) {
    if (write.value) {
      adopt_one(write);
    } else if (const auto key = parse_task_key(write.key)) {
      adopt_end(*key, write.shard.agent);
    }
  }
}

std::vector<RecordWrite> Editor::settle(TimePoint now, WallTime wall) {
  Writes out;
  note_time(now, wall);
  write_vips(vips_.settle(last_wall_seconds_), out);
  return out;
}

std::vector<RecordWrite> Editor::claim(std::span<const RecordWrite> claims) {
  for (const RecordWrite& write : claims) {
    if (!write.value) continue;
    if (const auto record = decode_vip(write.key, *write.value)) {
      vips_.claim(*record, last_wall_seconds_);
    }
  }
  Writes out;
  write_vips(vips_.settle(last_wall_seconds_), out);
  return out;
}

void Editor::adopt_end(const TaskKey& key, const AgentId& agent) {
  const auto task = tasks_.find(key);
  if (task != tasks_.end() && task->second.agent->first == agent) remove_task(key, pending_);
}

bool Editor::has_seen(const TaskKey& key) const {
  const auto task = snapshot_ > 0 ? tasks_.find(key) : tasks_.end();
  return task != tasks_.end() && task->second.seen == snapshot_;
}

bool Editor::has_named(const RecordWrite& write) const {
  const auto task = parse_task_key(write.key);
  if (!write.value) {
    // Only ends of tasks are taken from others. What else is gone, the next snapshot leaves out.
    const auto known = task ? tasks_.find(*task) : tasks_.end();
    if (known == tasks_.end()) return !task;
    return known->second.agent->first == write.shard.agent && has_seen(*task);
  }
  if (snapshot_ == 0) return false;
  const auto seen = [this](const auto& owners, const auto& id) {
    const auto owner = owners.find(id);
    return owner != owners.end() && owner->second.seen == snapshot_;
  };
  if (write.key.kind == RecordKind::agent) return seen(agents_, AgentId{write.key.id});
  if (write.key.kind == RecordKind::framework) return seen(frameworks_, FrameworkId{write.key.id});
  if (write.key.kind == RecordKind::master) return masters_seen_ == snapshot_;
  return task && (has_seen(*task) || ended_.contains(*task));
}

void Editor::adopt_one(const RecordWrite& write) {
  if (!is_in_place(write)) return;
  const std::vector<std::byte>& value = *write.value;
  late_ = late_ || (busy() && observation_->snapshot);
  const std::uint64_t hash = content_hash(value);
  switch (write.key.kind) {
    case RecordKind::agent:
      if (const auto agent = decode_agent(write.key, value)) {
        Owner& owner = agents_[agent->id];
        owner.published = true;
        owner.hash = hash;
        forget_unseen(owner);
        if (agent->unseen) note_unseen(owner);
      }
      return;
    case RecordKind::framework:
      if (decode_framework(write.key, value)) {
        Owner& owner = frameworks_[FrameworkId{write.key.id}];
        owner.published = true;
        owner.hash = hash;
      }
      return;
    case RecordKind::master:
      if (const auto master = decode_master(write.key, value)) masters_[master->endpoint] = hash;
      return;
    case RecordKind::vip:
      if (const auto record = decode_vip(write.key, value)) vips_.adopt(*record);
      return;
    case RecordKind::node_address:
    case RecordKind::complete:
    case RecordKind::speaker:
    case RecordKind::watcher:
    case RecordKind::marathon_connection:
    case RecordKind::marathon_app_status:
    case RecordKind::checked_task:
    case RecordKind::marathon_app:
    case RecordKind::subnet:
    case RecordKind::instance:
    case RecordKind::drain:
      return;
    case RecordKind::task:
      break;
  }
  const auto task = decode_task(write.shard, write.key, value);
  if (!task || task->told != options_.speaker) return;
  if (is_terminal(task->state)) return;  // of a told one: see Cluster::end_told()
  Writes moved;  // a task under two agents: the last one counts, as in Table
  Entry* const found = move_or_add(key_of(*task), *task, moved);
  if (found == nullptr) return;
  Entry& entry = *found;
  note_uses(entry, *task);
  entry.hash = hash;
}

}  // namespace muster::cluster
