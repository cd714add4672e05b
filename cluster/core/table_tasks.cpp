#include <algorithm>
#include <iterator>
#include <utility>

#include "cluster/core/table.hpp"

// The rows of tasks: whose word counts, and what it is joined with.
namespace muster::cluster {

void Table::apply_task(const RecordWrite& write, Batch& batch) {
  if (write.value) {
    auto task = decode_task(write.shard, write.key, *write.value);
    if (!task) return refuse(write, task.error());
    return put_word(std::make_shared<Task>(std::move(*task)), *write.value, batch);
  }
  const auto key = parse_task_key(write.key);
  if (!key) return refuse(write, DecodeError::bad_key);
  end_word(*key, write.shard, batch);
}

void Table::put_word(std::shared_ptr<Task> said, std::span<const std::byte> record, Batch& batch) {
  Task& task = *said;
  // One text for all tasks of a framework, also so that comparing them costs nothing.
  const auto framework = frameworks_.find(task.framework_id);
  if (framework != frameworks_.end()) task.framework_id = framework->first;
  const TaskKey key = key_of(task);
  const bool last = tasks_.empty() || tasks_.rbegin()->first < key;  // much comes in order
  auto place = last ? tasks_.end() : tasks_.lower_bound(key);
  bool known = place != tasks_.end() && place->first == key;
  if (known && *place->second.agent != task.agent_id) {
    // It has moved: what is said of it on the other agent is over.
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
  const bool was_told = known && row.is_told();
  bool host_down = false;
  if (task.told) {
    set_from_disk(row, source_ == Source::disk);
    if (known && !was_told) row.beneath = row.value;
  } else {
    row.heard = heard_now();
    // The same word again is as old as it was: what ran before a reboot does not run by it.
    host_down = known && !was_told && row.value->host_down() && row.value->says(record);
    if (was_told) return put_beneath(entry, KeptTask::keep(task, record), batch);
  }
  auto word = KeptTask::keep(task, record);
  join(entry, std::move(word), host_down, batch, std::move(said));
}

/// The publisher, or the speaker of that agent, says no more of the task.
void Table::end_word(const TaskKey& key, const ShardId& shard, Batch& batch) {
  const auto task = tasks_.find(key);
  // It may be another agent's by now; then this shard has no say in it.
  if (task == tasks_.end() || *task->second.agent != shard.agent) return;
  TaskRow& row = task->second;
  const bool of_speaker = shard.kind == ShardKind::agent_tasks;
  if (row.is_told() && !of_speaker) return put_beneath(*task, nullptr, batch);
  if (!row.is_told() && of_speaker) return;
  if (row.beneath == nullptr) {
    remove_task(task, batch);
    return;
  }
  set_from_disk(row, false);
  const KeptTask::Ptr beneath = std::exchange(row.beneath, nullptr);
  join(*task, beneath, beneath->host_down(), batch);
}

/// The publisher's word of a told task: only an end in it changes what is visible.
void Table::put_beneath(TaskEntry& entry, KeptTask::Ptr word, Batch& batch) {
  TaskRow& row = entry.second;
  const bool had_ended = row.has_ended();
  row.beneath = std::move(word);
  if (row.has_ended() != had_ended) join_again(entry, batch);
}

/// One copy for all tasks of an app, which are neighbours.
std::shared_ptr<const KeptTask::OfApp> Table::of_app(const TaskKey& key,
                                                     const KeptTask& word) const {
  const auto& said = word.of_app();
  Shared<MarathonApp> marathon = app_of(key);
  if (said == nullptr && !marathon) return nullptr;
  KeptTask::OfApp all = said == nullptr ? KeptTask::OfApp{} : *said;
  all.marathon = std::move(marathon);
  const auto place = tasks_.find(key);
  for (const auto near : {std::next(place), place == tasks_.begin() ? place : std::prev(place)}) {
    if (near == tasks_.end() || near->second.value == nullptr) continue;
    const auto& others = near->second.value->of_app();
    if (others != nullptr && *others == all) return others;
  }
  return std::make_shared<const KeptTask::OfApp>(std::move(all));
}

Shared<MarathonApp> Table::app_of(const TaskKey& key) const {
  const auto apps = apps_.find(key.framework);
  if (apps == apps_.end()) return {};
  const auto app = apps->second.find(task_prefix(key.task));
  return app == apps->second.end() ? Shared<MarathonApp>{} : app->second;
}

Table::TaskEntry& Table::add_task(TaskRows::iterator place, TaskKey key, const AgentId& agent) {
  // One text for all tasks of a framework: the neighbours have it.
  for (const auto near : {place, place == tasks_.begin() ? tasks_.end() : std::prev(place)}) {
    if (near != tasks_.end() && near->first.framework == key.framework) {
      key.framework = near->first.framework;
    }
  }
  TaskEntry& entry = *tasks_.emplace_hint(place, std::move(key), TaskRow{});
  auto& [id, others] = *of_agent_.try_emplace(agent).first;
  entry.second.agent = &id;
  others.insert(place_in(others, entry.first), &entry);
  return entry;
}

Table::TaskRows::iterator Table::remove_task(TaskRows::iterator task, Batch& batch) {
  batch.tasks.note(*task);
  if (task->second.visible) --visible_;
  set_from_disk(task->second, false);
  const auto others = of_agent_.find(*task->second.agent);
  others->second.erase(place_in(others->second, task->first));
  if (others->second.empty()) of_agent_.erase(others);
  return tasks_.erase(task);
}

std::vector<Table::TaskEntry*>::iterator Table::place_in(std::vector<TaskEntry*>& tasks,
                                                         const TaskKey& key) {
  if (tasks.empty() || tasks.back()->first < key) return tasks.end();
  return std::lower_bound(tasks.begin(), tasks.end(), key,
                          [](const TaskEntry* a, const TaskKey& b) { return a->first < b; });
}

/// This word counts, with what is known of its agent and framework. `said`: what it says, if the
/// caller has no more use for that.
void Table::join(TaskEntry& entry, KeptTask::Ptr word, bool host_down, Batch& batch,
                 std::shared_ptr<Task> said) {
  auto& [key, row] = entry;
  batch.tasks.note(entry);
  const auto agent = agents_.find(*row.agent);
  const auto framework = frameworks_.find(key.framework);
  const bool visible = agent != agents_.end() && framework != frameworks_.end() &&
                       !word->has_ended() && !row.has_ended_beneath();
  KeptTask::Joined joined{.id = key.task,  // one text for all that have this id
                          .agent = {},
                          .framework = {},
                          .of_app = of_app(key, *word),
                          .host_down = host_down};
  if (visible) {
    joined.agent = agent->second.value;
    joined.framework = framework->second.value;
    const Agent& on = *joined.agent;
    // Of a host started anew: as it was told before; what is told from now on runs there now.
    const bool of_before = host_down && down_.has_rebooted(on);
    joined.agent_unreachable = unseen_.contains(on.id);
    joined.host_down = of_before || down_.covers(on) || joined.agent_unreachable;
    joined.exclusion = exclusion_of(key, on.id);
  }
  const auto checked = checked_.find(key);
  if (checked != checked_.end()) joined.by_marathon = checked->second;
  visible_ += visible ? 1 : 0;
  visible_ -= row.visible ? 1 : 0;
  row.visible = visible;
  row.value = KeptTask::join(std::move(word), std::move(joined));
  if (said == nullptr || !visible) return;
  row.value->complete(*said);
  row.made = batch.made.size() & ((1U << 30U) - 1);
  batch.made.emplace_back(row.value, std::move(said));
}

void Table::finish(const Batch& batch, std::vector<Change<Task>>& changes) {
  const auto task_of = [&batch](const TaskRow& row) {
    const bool made = row.made < batch.made.size() && batch.made[row.made].first == row.value;
    return made ? batch.made[row.made].second : shown(row);
  };
  batch.tasks.each([&](const KeptTask::Ptr& before, const TaskRow* now) {
    if (before == nullptr && now == nullptr) return;
    if (before != nullptr && now != nullptr && before->is_same(*now->value)) return;
    Change<Task> change;
    if (before != nullptr) change.before = std::make_shared<const Task>(before->task());
    if (now != nullptr) change.after = task_of(*now);
    if (change.before && change.after && *change.before == *change.after) return;
    changes.push_back(std::move(change));
  });
}

std::vector<KeptTask::Ptr> Table::list() const {
  std::vector<KeptTask::Ptr> all;
  all.reserve(visible_);
  for (const auto& [key, row] : tasks_) {
    if (row.visible) all.push_back(row.value);
  }
  return all;
}

void Table::join_again(TaskEntry& entry, Batch& batch, bool gone) {
  const KeptTask::Ptr word = entry.second.value;
  join(entry, word, word->host_down() || gone, batch);
}

void Table::join_tasks_of(const AgentId& agent, Batch& batch, bool gone) {
  const auto tasks = of_agent_.find(agent);
  if (tasks == of_agent_.end()) return;
  for (TaskEntry* task : tasks->second) join_again(*task, batch, gone);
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
    join_tasks_of(id, batch, rebooted && !was_rebooted);
  }
  finish(batch, delta.tasks);
  return delta;
}

ClusterDelta Table::set_checked(std::span<const std::pair<TaskKey, Health>> verdicts) {
  ClusterDelta delta;
  Batch batch{*this};
  for (const auto& [key, health] : verdicts) {
    if (health == Health::unchecked) {
      checked_.erase(key);
    } else {
      checked_.insert_or_assign(key, health);
    }
    const auto task = tasks_.find(key);
    if (task != tasks_.end()) join_again(*task, batch);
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
      if (task_prefix(task->first.task) == prefix) join_again(*task, batch);
    }
  }
  finish(batch, delta.tasks);
  return delta;
}

std::size_t Table::count_busy(const DownHosts& hosts) const {
  return static_cast<std::size_t>(
      std::count_if(of_agent_.begin(), of_agent_.end(), [&](const auto& tasks) {
        const auto at = agents_.find(tasks.first);
        return at != agents_.end() && hosts.covers(*at->second.value);
      }));
}

std::vector<TaskKey> Table::told_by(const AgentId& agent) const {
  std::vector<TaskKey> told;
  const auto tasks = of_agent_.find(agent);
  if (tasks == of_agent_.end()) return told;
  for (const TaskEntry* task : tasks->second) {
    if (task->second.is_told()) told.push_back(task->first);
  }
  return told;
}

}  // namespace muster::cluster
