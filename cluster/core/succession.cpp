#include "cluster/core/succession.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/marathon_id.hpp"
#include "base/task_identity.hpp"

namespace muster::cluster {
namespace {

/// Ignores exclusions, so that undoing a drain does not make a task a successor.
bool runs_and_is_healthy(const Task& task) {
  const Health health = health_of(task);
  return task.state == TaskState::running &&
         (health == Health::unchecked || health == Health::healthy);
}

bool begins_to_serve(const Change<Task>& change) {
  return change.after != nullptr && !change.after->agent_unreachable &&
         runs_and_is_healthy(*change.after) &&
         (change.before == nullptr || !runs_and_is_healthy(*change.before));
}

}  // namespace

Succession::AppKey Succession::app_key_of(const Task& task) {
  AppKey key{task.framework_id, app_id_of(task), {}};
  if (has_declared_app(task)) return key;
  for (const TaskPort& port : task.ports) {
    for (const VipLabel& label : port.vips) {
      std::string host = host_text(label);
      if (key.vip.empty() || host < key.vip) key.vip = std::move(host);
    }
  }
  return key;
}

/// Returns null if the task is not tracked. Otherwise also schedules its app for reconciliation.
Succession::Instance* Succession::touch(const TaskKey& key) {
  const auto app = app_of_.find(key);
  if (app == app_of_.end()) return nullptr;
  changed_.insert(app->second);
  return &apps_.at(app->second).at(key);
}

Succession::Instance& Succession::track(const Task& task) {
  const TaskKey key = key_of(task);
  AppKey app = app_key_of(task);
  changed_.insert(app);
  Instances& instances = apps_[app];
  const auto [known, is_new] = app_of_.try_emplace(key, app);
  if (!is_new && known->second != app) {
    // A VIP can appear only once the task runs, and a reused task ID can belong to another app.
    instances.insert(apps_.at(known->second).extract(key));
    changed_.insert(std::exchange(known->second, std::move(app)));
  }
  return instances.try_emplace(key, Instance{.agent = task.agent_id}).first->second;
}

void Succession::adopt_all() {
  for (const auto& [key, row] : table_->instances()) adopt(key);
  if (table_->unseen().empty()) return;
  for (const auto& [key, row] : table_->rows()) {
    if (row.visible && table_->unseen().contains(*row.agent)) track(row.value->task()).lost = true;
  }
}

void Succession::adopt(const TaskKey& key) {
  const auto row = table_->instances().find(key);
  if (row == table_->instances().end()) return;
  const auto task = table_->task(key);
  if (task == nullptr || task->agent_id != row->second.agent) {
    return write(key, {}, row->second.agent);
  }
  Instance& instance = track(*task);
  instance.record = row->second.record;
  instance.lost = instance.record.replaced;
}

void Succession::begin(const Observation& observation) {
  observing_ = true;
  if (observation.snapshot) {
    ++snapshot_;
    snapshot_order_ = ++launches_;
    for (const auto& [app, instances] : apps_) unsettled_.insert(app);
  } else {
    // Events arrive in order, so a task that already serves preceded any loss in this event. A
    // snapshot does not tell the order.
    successors_.clear();
  }
  for (const TaskGone& gone : observation.tasks_gone) {
    const bool lost = gone.reason == GoneReason::lost;
    Instance* instance = touch(gone.key);
    if (instance == nullptr && lost) {
      if (const auto task = table_->task(gone.key)) instance = &track(*task);
    }
    if (instance == nullptr) continue;
    instance->reported_in = 0;
    instance->lost = lost;
    if (gone.reason == GoneReason::terminal && instance->record.single) {
      if (terminated_.size() == kMaxTerminated) terminated_.pop_front();
      terminated_.push_back(gone.key);
    }
  }
}

bool Succession::has_terminated(const TaskKey& key) const {
  return std::ranges::find(terminated_, key) != terminated_.end();
}

void Succession::report(const Task& task, bool is_new) {
  if (!task.single && (app_of_.empty() || !tracks(key_of(task)))) return;
  std::erase(terminated_, key_of(task));  // some schedulers reuse an ID
  Instance& instance = track(task);
  const bool launching = task.state == TaskState::staging || task.state == TaskState::starting;
  // Some schedulers reuse a task ID, and the new task must not inherit the record of the old one.
  if (!task.single || launching || instance.agent != task.agent_id) instance.record = {};
  instance.agent = task.agent_id;
  instance.reported_in = snapshot_;
  instance.lost = false;
  if (task.single && task.state == TaskState::running && !instance.record.single) {
    if (is_new && !std::exchange(instance.launching, true)) instance.launch_order = snapshot_order_;
    note_first_run(task, instance);
  }
  if (task.single && launching && !instance.launching) instance.launch_order = ++launches_;
  instance.launching = task.single && launching;
}

/// Fixes the task's start time. It never changes afterwards, whatever Mesos reports later.
void Succession::note_first_run(const Task& task, Instance& instance) {
  std::int64_t started_ms = task.started_ms;
  if (instance.launching) {
    // A launch that Mesos reported after another task ran is newer, regardless of clocks.
    // Concurrent launches keep their times, so that all containers of one pod instance win
    // together.
    for (const auto& [key, other] : apps_.at(app_of_.at(key_of(task)))) {
      if (other.record.single && other.run_order < instance.launch_order) {
        started_ms = std::max(started_ms, other.record.started_ms + 1);
      }
    }
  }
  instance.run_order = launches_;
  instance.record = {.single = true,
                     .started_ms = std::clamp<std::int64_t>(started_ms, 0, kMaxRecordTimeMs),
                     .replaced = false};
}

void Succession::note(const ClusterDelta& delta, bool new_tasks) {
  for (const Change<Task>& change : delta.tasks) {
    const Task& task = change.after != nullptr ? *change.after : *change.before;
    if (!app_of_.empty()) touch(key_of(task));
    if (change.before != nullptr && !change.before->agent_unreachable && task.agent_unreachable) {
      track(task).lost = true;
    }
    if (!new_tasks || !begins_to_serve(change)) continue;
    AppKey app = app_key_of(task);
    if (apps_.contains(app)) changed_.insert(app);
    ++successors_[std::move(app)];
  }
}

void Succession::set_unwanted(const TaskKey& key) {
  const auto app = app_of_.find(key);
  if (app == app_of_.end()) return;
  Instance& instance = apps_.at(app->second).at(key);
  if (!instance.lost || instance.record.replaced) return;
  instance.record.replaced = true;
  instance.record.started_ms = 0;  // so that it supersedes no other instance
  changed_.insert(app->second);
}

std::vector<RecordWrite> Succession::reconcile(const HoldDown<TaskKey>& held, bool settled) {
  if (settled) changed_.merge(std::exchange(unsettled_, {}));
  for (const AppKey& key : changed_) {
    const auto app = apps_.find(key);
    if (app == apps_.end()) continue;
    if (settled) forget_finished(app->second);
    decide(key, app->second, held, settled);
    if (app->second.empty()) apps_.erase(app);
  }
  if (!settled) unsettled_.merge(changed_);
  changed_.clear();
  if (settled && std::exchange(observing_, false)) successors_.clear();
  return std::exchange(writes_, {});
}

/// Stops tracking the tasks that have ended, and the tasks without MUSTER_SINGLE that are back.
void Succession::forget_finished(Instances& instances) {
  std::erase_if(instances, [this](const auto& entry) {
    const auto& [key, instance] = entry;
    const bool exists = is_reported(instance) || table_->tasks().contains(key);
    if (exists && (instance.record.single || instance.lost || instance.launching)) return false;
    write(key, {}, instance.agent);
    app_of_.erase(key);
    return true;
  });
}

/// Of two incarnations of one Marathon instance, the higher one is newer regardless of clocks.
const Succession::Instance* Succession::newest_single(const Instances& instances) {
  std::map<std::string_view, std::pair<std::uint64_t, const Instance*>> latest;
  for (const auto& [key, instance] : instances) {
    if (!instance.record.single) continue;
    const Incarnation incarnation = incarnation_of(key.task);
    auto& [number, best] = latest[incarnation.instance];
    if (best != nullptr && incarnation.number < number) continue;
    number = incarnation.number;
    best = &instance;
  }
  const Instance* newest = nullptr;
  for (const auto& [id, candidate] : latest) {
    const Instance* const instance = candidate.second;
    if (newest == nullptr || instance->record.started_ms >= newest->record.started_ms) {
      newest = instance;
    }
  }
  return newest;
}

void Succession::decide(const AppKey& app, Instances& instances, const HoldDown<TaskKey>& held,
                        bool settled) {
  const Instance* const newest = newest_single(instances);
  const auto successors = successors_.find(app);
  // Hold-down decides only at the end of an observation.
  const bool has_successor = settled && successors != successors_.end();
  for (auto& [key, instance] : instances) {
    bool& replaced = instance.record.replaced;
    if (instance.record.single) {
      replaced = &instance != newest || (replaced && !(settled && is_reported(instance)));
    } else if (instance.lost && !replaced && has_successor) {
      // Held tasks still carry traffic, so each successor replaces only one of them.
      const bool is_held = held.holds(key);
      replaced = !is_held || successors->second > 0;
      if (is_held && replaced) --successors->second;
    }
    write(key, instance.record, instance.agent);
  }
}

/// Queues the writes that make the table hold `record`. An empty record is not stored.
void Succession::write(const TaskKey& key, const InstanceRecord& record, const AgentId& agent) {
  const bool wanted = record != InstanceRecord{};
  const auto row = table_->instances().find(key);
  if (row != table_->instances().end()) {
    if (wanted && row->second.agent == agent && row->second.record == record) return;
    if (!wanted || row->second.agent != agent) {
      writes_.push_back({{ShardKind::agent, row->second.agent},
                         mark_key(RecordKind::instance, key),
                         std::nullopt});
    }
  }
  if (!wanted) return;
  writes_.push_back(
      {{ShardKind::agent, agent}, mark_key(RecordKind::instance, key), encode(record)});
}

std::vector<std::string> shared_single_vips(const Table& table) {
  std::map<std::pair<std::string, Protocol>, std::set<TaskKey>> serving;
  for (const auto& [key, row] : table.instances()) {
    const auto task = row.record.single ? table.task(key) : nullptr;
    if (task == nullptr || task->host_down || backend_weight(*task).value_or(0) == 0) continue;
    for (const TaskPort& port : task->ports) {
      for (const VipLabel& label : port.vips)
        serving[{to_string(label), label.protocol}].insert(key);
    }
  }
  std::vector<std::string> shared;
  for (const auto& [vip, tasks] : serving) {
    if (tasks.size() < 2) continue;
    std::string text =
        vip.first + " (" + tasks.begin()->task.str() + ", " + tasks.rbegin()->task.str() + ')';
    if (shared.empty() || shared.back() != text) shared.push_back(std::move(text));
  }
  return shared;
}

}  // namespace muster::cluster
