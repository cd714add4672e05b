#include <algorithm>
#include <iterator>
#include <utility>

#include "cluster/core/table.hpp"

// Applies task records, and joins each task with its agent, framework, app and health.
namespace muster::cluster {

void Table::apply_task(const RecordWrite& write, Batch& batch) {
  if (write.value) {
    auto task = decode_task(write.shard, write.key, *write.value);
    if (!task) return refuse(write, task.error());
    return put_task_record(std::make_shared<Task>(std::move(*task)), *write.value, batch);
  }
  const auto key = parse_task_key(write.key);
  if (!key) return refuse(write, DecodeError::bad_key);
  delete_task_record(*key, write.shard, batch);
}

void Table::put_task_record(std::shared_ptr<Task> decoded, std::span<const std::byte> record,
                            Batch& batch) {
  Task& task = *decoded;
  // Share the framework ID's string, which also makes comparisons cheap.
  const auto framework = frameworks_.find(task.framework_id);
  if (framework != frameworks_.end()) task.framework_id = framework->first;
  const TaskKey key = key_of(task);
  // The common case: keys in order.
  const bool last = tasks_.empty() || tasks_.rbegin()->first < key;
  auto place = last ? tasks_.end() : tasks_.lower_bound(key);
  bool known = place != tasks_.end() && place->first == key;
  if (known && *place->second.agent != task.agent_id) {
    // The task has moved, so drop its records from the other agent.
    place = remove_task(place, batch);
    known = false;
  }
  if (!known && tasks_.size() >= kMaxTasks) {
    return note_problem(
        {"task_limit", "task " + key.task.str(),
         "task ignored: the limit of " + std::to_string(kMaxTasks) + " tasks is reached"});
  }
  TaskEntry& entry = known ? *place : add_task(place, key, task.agent_id);
  TaskRow& row = entry.second;
  const bool was_local = known && row.is_local();
  bool host_down = false;
  if (task.told) {
    set_from_disk(row, source_ == Source::disk);
    if (known && !was_local) row.overridden = row.value;
  } else {
    row.confirmed_in = current_round();
    // A repeated record is no evidence that the task survived a reboot, so it stays marked.
    host_down = known && !was_local && row.value->host_down() && row.value->has_record(record);
    if (was_local) return set_overridden(entry, StoredTask::from_record(task, record), batch);
  }
  auto stored = StoredTask::from_record(task, record);
  join(entry, std::move(stored), host_down, batch, std::move(decoded));
}

/// Deletes the publisher's or the speaker's record of a task, depending on the shard.
void Table::delete_task_record(const TaskKey& key, const ShardId& shard, Batch& batch) {
  const auto task = tasks_.find(key);
  // If the task has moved to another agent, this shard no longer affects it.
  if (task == tasks_.end() || *task->second.agent != shard.agent) return;
  TaskRow& row = task->second;
  const bool is_speaker_shard = shard.kind == ShardKind::agent_tasks;
  if (row.is_local() && !is_speaker_shard) return set_overridden(*task, nullptr, batch);
  if (!row.is_local() && is_speaker_shard) return;
  if (row.overridden == nullptr) {
    remove_task(task, batch);
    return;
  }
  set_from_disk(row, false);
  const StoredTask::Ptr overridden = std::exchange(row.overridden, nullptr);
  join(*task, overridden, overridden->host_down(), batch);
}

/// Sets the publisher's record of a locally reported task. It affects the view only if it is a
/// termination.
void Table::set_overridden(TaskEntry& entry, StoredTask::Ptr stored, Batch& batch) {
  TaskRow& row = entry.second;
  const bool had_ended = row.has_ended();
  row.overridden = std::move(stored);
  if (row.has_ended() != had_ended) rejoin(entry, batch);
}

/// Returns the task's app data. The tasks of an app are adjacent rows, so it shares a neighbor's
/// copy if that is equal.
std::shared_ptr<const StoredTask::AppData> Table::app_data(const TaskKey& key,
                                                           const StoredTask& stored) const {
  const auto& decoded = stored.app_data();
  Shared<MarathonApp> marathon = app_of(key);
  if (decoded == nullptr && !marathon) return nullptr;
  StoredTask::AppData all = decoded == nullptr ? StoredTask::AppData{} : *decoded;
  all.marathon = std::move(marathon);
  const auto place = tasks_.find(key);
  for (const auto neighbor :
       {std::next(place), place == tasks_.begin() ? place : std::prev(place)}) {
    if (neighbor == tasks_.end() || neighbor->second.value == nullptr) continue;
    const auto& others = neighbor->second.value->app_data();
    if (others != nullptr && *others == all) return others;
  }
  return std::make_shared<const StoredTask::AppData>(std::move(all));
}

Shared<MarathonApp> Table::app_of(const TaskKey& key) const {
  const auto apps = apps_.find(key.framework);
  if (apps == apps_.end()) return {};
  const auto app = apps->second.find(task_prefix(key.task));
  return app == apps->second.end() ? Shared<MarathonApp>{} : app->second;
}

Table::TaskEntry& Table::add_task(TaskRows::iterator place, TaskKey key, const AgentId& agent) {
  // Share the framework ID's string with a neighboring row.
  for (const auto neighbor : {place, place == tasks_.begin() ? tasks_.end() : std::prev(place)}) {
    if (neighbor != tasks_.end() && neighbor->first.framework == key.framework) {
      key.framework = neighbor->first.framework;
    }
  }
  TaskEntry& entry = *tasks_.emplace_hint(place, std::move(key), TaskRow{});
  auto& [id, others] = *tasks_by_agent_.try_emplace(agent).first;
  entry.second.agent = &id;
  others.insert(place_in(others, entry.first), &entry);
  return entry;
}

Table::TaskRows::iterator Table::remove_task(TaskRows::iterator task, Batch& batch) {
  batch.tasks.note(*task);
  if (task->second.visible) --visible_;
  set_from_disk(task->second, false);
  const auto others = tasks_by_agent_.find(*task->second.agent);
  others->second.erase(place_in(others->second, task->first));
  if (others->second.empty()) tasks_by_agent_.erase(others);
  return tasks_.erase(task);
}

std::vector<Table::TaskEntry*>::iterator Table::place_in(std::vector<TaskEntry*>& tasks,
                                                         const TaskKey& key) {
  if (tasks.empty() || tasks.back()->first < key) return tasks.end();
  return std::lower_bound(tasks.begin(), tasks.end(), key,
                          [](const TaskEntry* a, const TaskKey& b) { return a->first < b; });
}

/// Makes `stored` the row's effective record, and joins it with its agent and framework. `decoded`
/// is its decoded form, if the caller has one to spare.
void Table::join(TaskEntry& entry, StoredTask::Ptr stored, bool host_down, Batch& batch,
                 std::shared_ptr<Task> decoded) {
  auto& [key, row] = entry;
  batch.tasks.note(entry);
  const auto agent = agents_.find(*row.agent);
  const auto framework = frameworks_.find(key.framework);
  const bool visible = agent != agents_.end() && framework != frameworks_.end() &&
                       !stored->has_ended() && !row.overridden_has_ended();
  StoredTask::Joined joined{.id = key.task,  // shares the ID's string
                            .agent = {},
                            .framework = {},
                            .app_data = app_data(key, *stored),
                            .host_down = host_down};
  if (visible) {
    joined.agent = agent->second.value;
    joined.framework = framework->second.value;
    const Agent& host_agent = *joined.agent;
    // On a rebooted host, only records from before the reboot stay marked as down.
    const bool predates_reboot = host_down && down_.has_rebooted(host_agent);
    joined.agent_unreachable = unseen_.contains(host_agent.id);
    joined.host_down = predates_reboot || down_.covers(host_agent) || joined.agent_unreachable;
    joined.exclusion = exclusion_of(key, host_agent.id);
  }
  const auto checked = checked_.find(key);
  if (checked != checked_.end()) joined.by_marathon = checked->second;
  visible_ += visible ? 1 : 0;
  visible_ -= row.visible ? 1 : 0;
  row.visible = visible;
  row.value = StoredTask::join(std::move(stored), std::move(joined));
  if (decoded == nullptr || !visible) return;
  row.value->complete(*decoded);
  row.decoded_index = batch.decoded.size() & ((1U << 30U) - 1);
  batch.decoded.emplace_back(row.value, std::move(decoded));
}

void Table::finish(const Batch& batch, std::vector<Change<Task>>& changes) {
  const auto task_of = [&batch](const TaskRow& row) {
    const bool is_cached = row.decoded_index < batch.decoded.size() &&
                           batch.decoded[row.decoded_index].first == row.value;
    return is_cached ? batch.decoded[row.decoded_index].second : value_of(row);
  };
  batch.tasks.each([&](const StoredTask::Ptr& before, const TaskRow* current) {
    if (before == nullptr && current == nullptr) return;
    if (before != nullptr && current != nullptr && before->is_same(*current->value)) return;
    Change<Task> change;
    if (before != nullptr) change.before = std::make_shared<const Task>(before->task());
    if (current != nullptr) change.after = task_of(*current);
    if (change.before && change.after && *change.before == *change.after) return;
    changes.push_back(std::move(change));
  });
}

std::vector<StoredTask::Ptr> Table::list() const {
  std::vector<StoredTask::Ptr> all;
  all.reserve(visible_);
  for (const auto& [key, row] : tasks_) {
    if (row.visible) all.push_back(row.value);
  }
  return all;
}

void Table::rejoin(TaskEntry& entry, Batch& batch, bool rebooted_now) {
  const StoredTask::Ptr stored = entry.second.value;
  join(entry, stored, stored->host_down() || rebooted_now, batch);
}

void Table::rejoin_tasks_of(const AgentId& agent, Batch& batch, bool rebooted_now) {
  const auto tasks = tasks_by_agent_.find(agent);
  if (tasks == tasks_by_agent_.end()) return;
  for (TaskEntry* task : tasks->second) rejoin(*task, batch, rebooted_now);
}

ClusterDelta Table::set_down(const DownHosts& down) {
  ClusterDelta delta;
  if (down == down_) return delta;
  const DownHosts before = std::exchange(down_, down);
  Batch batch{*this};
  for (const auto& [id, row] : agents_) {
    const Agent& agent = *row.value;
    const bool rebooted = down_.has_rebooted(agent);
    const bool was_rebooted = before.has_rebooted(agent);
    if (before.covers(agent) == down_.covers(agent) && was_rebooted == rebooted) continue;
    rejoin_tasks_of(id, batch, rebooted && !was_rebooted);
  }
  finish(batch, delta.tasks);
  return delta;
}

ClusterDelta Table::set_checked(std::span<const std::pair<TaskKey, Health>> results) {
  ClusterDelta delta;
  Batch batch{*this};
  for (const auto& [key, health] : results) {
    if (health == Health::unchecked) {
      checked_.erase(key);
    } else {
      checked_.insert_or_assign(key, health);
    }
    const auto task = tasks_.find(key);
    if (task != tasks_.end()) rejoin(*task, batch);
  }
  finish(batch, delta.tasks);
  return delta;
}

ClusterDelta Table::set_apps(std::span<const AppChange> changes) {
  ClusterDelta delta;
  Batch batch{*this};
  for (const auto& [framework, id, app] : changes) {
    const std::string prefix = task_prefix(id);
    auto& apps = apps_[framework];
    if (app) {
      apps.insert_or_assign(prefix, app);
    } else {
      apps.erase(prefix);
    }
    if (apps.empty()) apps_.erase(framework);
    for (auto task = tasks_.lower_bound({framework, TaskId{prefix + '.'}});
         task != tasks_.end() && task->first.framework == framework &&
         task->first.task.str().starts_with(prefix + '.');
         ++task) {
      if (task_prefix(task->first.task) == prefix) rejoin(*task, batch);
    }
  }
  finish(batch, delta.tasks);
  return delta;
}

std::size_t Table::count_busy(const DownHosts& hosts) const {
  return static_cast<std::size_t>(
      std::count_if(tasks_by_agent_.begin(), tasks_by_agent_.end(), [&](const auto& tasks) {
        const auto at = agents_.find(tasks.first);
        return at != agents_.end() && hosts.covers(*at->second.value);
      }));
}

std::vector<TaskKey> Table::told_by(const AgentId& agent) const {
  std::vector<TaskKey> keys;
  const auto tasks = tasks_by_agent_.find(agent);
  if (tasks == tasks_by_agent_.end()) return keys;
  for (const TaskEntry* task : tasks->second) {
    if (task->second.is_local()) keys.push_back(task->first);
  }
  return keys;
}

}  // namespace muster::cluster
