#include "marathon/core/health_tracker.hpp"

#include <algorithm>
#include <utility>

namespace muster::marathon {
namespace {

std::int64_t seconds(std::int64_t milliseconds) noexcept {
  return milliseconds / 1000;
}

/// Returns the time of the first success of any check, or 0.
std::int64_t first_success_of(const AppTask& task) noexcept {
  std::int64_t first = 0;
  for (const CheckResult& result : task.results) {
    const std::int64_t at = result.first_success;
    if (at != 0 && (first == 0 || at < first)) first = at;
  }
  return first;
}

/// Returns the newest timestamp in the list, which is a lower bound of Marathon's clock.
std::int64_t newest_time_of(const std::vector<App>& apps) noexcept {
  std::int64_t newest = 0;
  for (const App& app : apps) {
    for (const AppTask& task : app.tasks) {
      newest = std::max(newest, task.staged_at);
      for (const CheckResult& result : task.results) {
        newest = std::max({newest, result.last_success, result.last_failure});
      }
    }
  }
  return newest;
}

/// Returns the time at which the task became healthy. Marathon does not record the first success
/// after a failure, so the latest success is used then.
std::int64_t healthy_since(const AppTask& task) noexcept {
  std::int64_t since = 0;
  for (const CheckResult& result : task.results) {
    since = std::max(since, result.last_failure == 0 ? result.first_success : result.last_success);
  }
  return seconds(since);
}

}  // namespace

HealthTracker::HealthTracker(FrameworkId framework, std::vector<CheckedTask> known)
    : framework_{std::move(framework)} {
  for (CheckedTask& task : known) {
    if (task.key.framework == framework_)
      inherited_.insert_or_assign(task.key.task, std::move(task));
  }
}

MarathonUpdate HealthTracker::apply_all(std::vector<App> apps, bool interrupted, TimePoint now) {
  MarathonUpdate update = new_update();
  update.snapshot = !has_snapshot_;
  new_leader_ = !is_same_leader(apps, interrupted);
  if (new_leader_ || !has_snapshot_) baseline_time_ = newest_time_of(apps);
  if (new_leader_ && has_snapshot_) {
    update.task_lists_reset = true;
    warmup_end_ = now + kLeaderWarmup;
  }
  warming_up_ = now < warmup_end_;
  std::map<std::string, AppEntry> before;
  before.swap(apps_);
  for (App& app : apps) {
    auto known = before.extract(app.definition.id);
    if (known) apps_.insert(std::move(known));
    apply(std::move(app), now, update);
  }
  for (const auto& [id, app] : before) remove_app(id, app, update);
  publish_deleted_apps(update);
  has_snapshot_ = true;
  new_leader_ = false;
  inherited_.clear();
  return update;
}

MarathonUpdate HealthTracker::apply(App app, TimePoint now) {
  MarathonUpdate update = new_update();
  warming_up_ = now < warmup_end_;
  apply(std::move(app), now, update);
  return update;
}

MarathonUpdate HealthTracker::remove(const std::string& id) {
  MarathonUpdate update = new_update();
  const auto app = apps_.extract(id);
  if (!app) return update;
  remove_app(id, app.mapped(), update);
  publish_deleted_apps(update);
  return update;
}

void HealthTracker::remove_app(const std::string& id, const AppEntry& app, MarathonUpdate& update) {
  pending_.erase(id);
  awaiting_readiness_.erase(id);
  remove_tasks(app.tasks, update);
  update.apps_gone.push_back(id);
  deleted_.insert(id);
}

void HealthTracker::publish_deleted_apps(MarathonUpdate& update) {
  if (warming_up_) return;
  for (const std::string& id : std::exchange(deleted_, {})) {
    if (!apps_.contains(id)) update.task_lists.push_back({id, {}});
  }
}

void HealthTracker::publish_task_list(const std::string& id, AppEntry& app,
                                      MarathonUpdate& update) const {
  if (new_leader_ || warming_up_) {
    app.task_list_published = false;
    return;
  }
  if (std::exchange(app.task_list_published, true)) return;
  MarathonTaskList& list = update.task_lists.emplace_back(MarathonTaskList{id, {}});
  list.tasks.reserve(app.tasks.size());
  for (const auto& [task, entry] : app.tasks) list.tasks.push_back(task);
}

MarathonUpdate HealthTracker::release_pending() {
  MarathonUpdate update = new_update();
  for (const std::string& id : std::exchange(pending_, {})) {
    for (auto& [task, entry] : apps_.at(id).tasks) {
      if (!entry.published || entry.published->health != Health::pending) continue;
      if (entry.result.health == Health::pending) entry.result.health = Health::unchecked;
      entry.is_new = false;
      publish(entry, entry.result, true, update);
    }
  }
  awaiting_readiness_.clear();
  return update;
}

MarathonUpdate HealthTracker::new_update() const {
  MarathonUpdate update;
  update.framework = framework_;
  return update;
}

bool HealthTracker::is_same_leader(const std::vector<App>& apps, bool interrupted) const {
  if (!has_snapshot_) return matches_inherited_results(apps);
  bool lost = false;
  for (const App& app : apps) {
    const auto entry = apps_.find(app.definition.id);
    if (entry == apps_.end()) continue;
    for (const AppTask& task : app.tasks) {
      const auto known = entry->second.tasks.find(task.id);
      if (known == entry->second.tasks.end() || known->second.first_success == 0) continue;
      if (known->second.first_success == first_success_of(task)) return true;
      lost = true;
    }
  }
  return !interrupted && !lost;
}

/// Returns true if Marathon still reports a result that was inherited from the previous watcher.
bool HealthTracker::matches_inherited_results(const std::vector<App>& apps) const {
  for (const App& app : apps) {
    for (const AppTask& task : app.tasks) {
      const auto known = inherited_.find(task.id);
      const bool healthy = known != inherited_.end() && known->second.health == Health::healthy;
      if (healthy && known->second.since_seconds != 0 &&
          known->second.since_seconds == seconds(first_success_of(task))) {
        return true;
      }
    }
  }
  return false;
}

void HealthTracker::apply(App app, TimePoint now, MarathonUpdate& update) {
  const std::string id = app.definition.id;
  AppEntry& entry = apps_[id];
  std::map<TaskId, TaskEntry> before;
  before.swap(entry.tasks);
  pending_.erase(id);
  awaiting_readiness_.erase(id);
  const bool has_older_tasks = std::ranges::any_of(
      app.tasks, [&app](const AppTask& task) { return task.version < app.config_version; });
  const bool has_serving_tasks = std::ranges::any_of(app.tasks, [&before](const AppTask& task) {
    const auto known = before.find(task.id);
    if (known == before.end() || !task.started) return false;
    return !known->second.published || known->second.published->health == Health::healthy;
  });
  for (const AppTask& task : app.tasks) {
    if (entry.tasks.contains(task.id)) continue;
    auto known = before.extract(task.id);
    if (!known) entry.task_list_published = false;
    TaskEntry current = known ? std::move(known.mapped()) : new_entry(task);
    if (new_leader_) {
      // A pending task may have passed under the previous leader, so it keeps waiting only if other
      // tasks can take its traffic. The new leader repeats the health and readiness checks.
      const bool keeps_waiting =
          has_serving_tasks && current.published && current.published->health == Health::pending;
      current.is_new = !task.started || keeps_waiting;
      if (keeps_waiting) current.readiness = {};
    }
    CheckedTask result =
        update_task(current, task, app, {.has_older_tasks = has_older_tasks, .now = now});
    if (result.health == Health::pending) {
      pending_.insert(id);
      if (result.cause == kReadinessCause) awaiting_readiness_.insert(id);
    }
    publish(current, std::move(result), app.has_marathon_checks(), update);
    entry.tasks.emplace(task.id, std::move(current));
  }
  remove_tasks(before, update);
  if (!before.empty()) entry.task_list_published = false;
  publish_task_list(id, entry, update);
  const MarathonAppStatus status{id, app.instances, app.has_marathon_checks()};
  if (entry.status != status) update.app_statuses.push_back(entry.status.emplace(status));
  if (entry.definition == app.definition) return;
  entry.definition = std::move(app.definition);
  update.apps.push_back(*entry.definition);
}

/// Returns the combined result of the task's health and readiness checks.
CheckedTask HealthTracker::update_task(TaskEntry& entry, const AppTask& task, const App& app,
                                       Readiness::Context context) {
  if (entry.staged_at != 0 && task.staged_at > entry.staged_at) {
    // Old Marathon versions restart a task with a persistent volume under the same ID.
    entry.result.health = Health::unchecked;
    entry.readiness = {};
    entry.is_new = true;
    entry.staged_at = task.staged_at;
  }
  if (!app.has_marathon_checks()) entry.is_new = false;
  entry.first_success = first_success_of(task);
  entry.result = evaluate(entry, task, app);
  context.is_new = entry.is_new;
  const bool waits = entry.readiness.update(task, app, context);
  // The task receives traffic from now on, so a health check that is added later must not remove
  // it.
  if (!waits && !app.checked && task.started) entry.is_new = false;
  const Health health = entry.result.health;
  if (!waits || health == Health::unhealthy || health == Health::pending) return entry.result;
  return {entry.result.key, Health::pending, seconds(task.staged_at), kReadinessCause};
}

void HealthTracker::remove_tasks(const std::map<TaskId, TaskEntry>& tasks, MarathonUpdate& update) {
  for (const auto& [id, entry] : tasks) {
    if (entry.exempt) update.exempt_gone.push_back({framework_, id});
    if (!entry.published) continue;
    update.tasks_gone.push_back({framework_, id});
    --checked_;
  }
}

/// Creates the entry for a task that appears for the first time.
HealthTracker::TaskEntry HealthTracker::new_entry(const AppTask& task) const {
  TaskEntry out;
  out.result.health = Health::unchecked;
  const auto known = inherited_.find(task.id);
  if (known != inherited_.end()) out.result = known->second;
  const bool pending = out.result.health == Health::pending;
  const bool later = has_snapshot_ && (task.staged_at == 0 || task.staged_at > baseline_time_);
  out.staged_at = task.staged_at;
  out.is_new = !task.started || pending || later;
  return out;
}

CheckedTask HealthTracker::evaluate(const TaskEntry& before, const AppTask& task,
                                    const App& app) const {
  CheckedTask out;
  out.key = {framework_, task.id};
  out.health = Health::unchecked;
  if (!app.checked) return out;
  const auto since = [&before, &out](Health health, std::int64_t from) {
    out.health = health;
    out.since_seconds = before.result.health == health ? before.result.since_seconds : from;
  };
  const CheckResult* failure = nullptr;
  for (const CheckResult& result : task.results) {
    const bool newer = failure == nullptr || result.last_failure > failure->last_failure;
    if (result.failing && newer) failure = &result;
  }
  if (failure != nullptr) {
    since(Health::unhealthy, seconds(failure->last_failure));
    out.cause = failure->cause;
    return out;
  }
  // A task of an older version keeps that version's checks, whose number is unknown.
  const bool older = task.version < app.config_version;
  const bool has_all_results =
      !task.results.empty() && task.results.size() >= (older ? 1 : app.checks);
  const Health last = before.result.health;
  if (!has_all_results && (last == Health::unhealthy || last == Health::healthy)) {
    out = before.result;
  } else if (!has_all_results && before.is_new && (!older || last == Health::pending)) {
    since(Health::pending, seconds(task.staged_at));
  } else if (!task.results.empty()) {
    since(Health::healthy, healthy_since(task));
  }
  return out;
}

void HealthTracker::publish(TaskEntry& entry, CheckedTask result, bool app_has_checks,
                            MarathonUpdate& update) {
  const bool has_result = result.health != Health::unchecked;
  const bool exempt = app_has_checks && !has_result;
  if (exempt != std::exchange(entry.exempt, exempt)) {
    (exempt ? update.exempt : update.exempt_gone).push_back(result.key);
  }
  if (has_result && entry.published != result) {
    if (!entry.published) ++checked_;
    update.tasks.push_back(result);
    entry.published = std::move(result);
  } else if (!has_result && entry.published) {
    --checked_;
    update.tasks_gone.push_back(result.key);
    entry.published.reset();
  }
}

bool is_empty(const MarathonUpdate& update) noexcept {
  return !update.snapshot && update.tasks.empty() && update.tasks_gone.empty() &&
         update.apps.empty() && update.apps_gone.empty() && update.app_statuses.empty() &&
         update.exempt.empty() && update.exempt_gone.empty() && !update.connection &&
         !update.task_lists_reset && update.task_lists.empty();
}

}  // namespace muster::marathon
