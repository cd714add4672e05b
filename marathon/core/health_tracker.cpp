#include "marathon/core/health_tracker.hpp"

#include <algorithm>
#include <utility>

namespace muster::marathon {
namespace {

bool has_result(const std::optional<CheckedTask>& task) noexcept {
  return task && task->health != Health::unchecked;
}

}  // namespace

HealthTracker::HealthTracker(FrameworkId framework, std::vector<CheckedTask> known)
    : framework_{std::move(framework)} {
  for (CheckedTask& task : known) {
    if (task.key.framework != framework_) continue;
    if (unlisted_.try_emplace(task.key.task, TaskEntry{TaskChecks{task}, task}).second &&
        task.health != Health::unchecked) {
      ++checked_;
    }
  }
}

MarathonUpdate HealthTracker::apply_all(std::vector<App> apps, bool interrupted, TimePoint now) {
  MarathonUpdate update = new_update();
  std::map<std::string, AppEntry> before;
  before.swap(apps_);
  for (App& app : apps) {
    auto known = before.extract(app.definition.id);
    if (known) apps_.insert(std::move(known));
    apply(std::move(app), interrupted, now, update);
  }
  for (auto& [id, app] : before) remove_app(id, app, update);
  if (std::exchange(has_snapshot_, true)) return update;

  // A snapshot also lists the inherited results that have not changed.
  update.snapshot = true;
  update.tasks.clear();
  update.tasks_gone.clear();
  const auto add_results = [&update](const Tasks& tasks) {
    for (const auto& [id, task] : tasks) {
      if (task.published) update.tasks.push_back(*task.published);
    }
  };
  for (const auto& [id, app] : apps_) add_results(app.tasks);
  add_results(unlisted_);
  return update;
}

MarathonUpdate HealthTracker::apply(App app, TimePoint now) {
  MarathonUpdate update = new_update();
  apply(std::move(app), false, now, update);
  return update;
}

MarathonUpdate HealthTracker::remove(const std::string& id) {
  MarathonUpdate update = new_update();
  if (auto app = apps_.extract(id)) remove_app(id, app.mapped(), update);
  return update;
}

MarathonUpdate HealthTracker::forget_ended_tasks(
    const std::function<bool(const TaskKey&)>& is_in_mesos) {
  MarathonUpdate update = new_update();
  for (auto task = unlisted_.begin(); task != unlisted_.end();) {
    if (is_in_mesos({framework_, task->first})) {
      ++task;
    } else {
      publish(task->second, std::nullopt, update);
      task = unlisted_.erase(task);
    }
  }
  return update;
}

MarathonUpdate HealthTracker::new_update() const {
  MarathonUpdate update;
  update.framework = framework_;
  return update;
}

void HealthTracker::apply(App app, bool interrupted, TimePoint now, MarathonUpdate& update) {
  const std::string id = app.definition.id;
  AppEntry& entry = apps_[id];
  remember_versions(app, entry);
  const Readiness::Context response{&app, &outcomes_, interrupted, now};
  const bool has_checks =
      app.checks.needs_marathon() || std::ranges::any_of(app.tasks, [&](const AppTask& task) {
        const TaskChecks::Context context = context_of(task, entry, response);
        return context.checks != nullptr ? context.checks->needs_marathon()
                                         : context.version_has_results.value_or(false);
      });
  Tasks before = std::exchange(entry.tasks, {});
  pending_.erase(id);
  awaiting_readiness_.erase(id);
  deploying_.erase(id);
  if (!app.deployment.empty()) deploying_.insert(id);
  std::vector<std::pair<const AppTask*, Readiness*>> listed;
  for (const AppTask& task : app.tasks) {
    if (entry.tasks.contains(task.id)) continue;
    auto known = before.contains(task.id) ? before.extract(task.id) : unlisted_.extract(task.id);
    TaskEntry current =
        known ? std::move(known.mapped()) : TaskEntry{TaskChecks{TaskKey{framework_, task.id}}, {}};
    current.checks.update(task, context_of(task, entry, response));
    const Health health = current.checks.health();
    if (task.started && health != Health::pending && !entry.versions.contains(task.version)) {
      entry.version_has_results[task.version] |= health != Health::unchecked;
    }
    if (health == Health::pending) pending_.insert(id);
    TaskEntry& stored = entry.tasks.emplace(task.id, std::move(current)).first->second;
    listed.emplace_back(&task, &stored.checks.readiness());
  }
  Readiness::pass_overridden(app, listed);
  for (const auto& [task, readiness] : listed) {
    TaskEntry& current = entry.tasks.at(task->id);
    const CheckedTask result = current.checks.result();
    if (result.cause == kReadinessCause && task->started && !app.deployment.empty()) {
      awaiting_readiness_.insert(id);
    }
    // The other nodes hold back a new task of an app with checks until it has a record.
    const bool needs_record = has_checks || result.health != Health::unchecked;
    publish(current, needs_record ? std::optional{result} : std::nullopt, update);
  }
  unlist(before);
  const MarathonAppStatus status{id, app.instances, has_checks};
  if (entry.status != status) update.app_statuses.push_back(entry.status.emplace(status));
  if (entry.definition == app.definition) return;
  entry.definition = std::move(app.definition);
  update.apps.push_back(*entry.definition);
}

TaskChecks::Context HealthTracker::context_of(const AppTask& task, const AppEntry& entry,
                                              const Readiness::Context& response) {
  TaskChecks::Context context{response};
  context.is_first_response = !entry.status;
  if (const auto known = entry.versions.find(task.version); known != entry.versions.end()) {
    context.checks = &known->second;
  }
  const auto observed = entry.version_has_results.find(task.version);
  if (observed != entry.version_has_results.end()) context.version_has_results = observed->second;
  return context;
}

void HealthTracker::remember_versions(const App& app, AppEntry& entry) {
  if (entry.versions.size() + entry.version_has_results.size() >= kMaxVersions) {
    std::set<Version> used;
    for (const AppTask& task : app.tasks) used.insert(task.version);
    const auto is_unused = [&used](const auto& known) { return !used.contains(known.first); };
    std::erase_if(entry.versions, is_unused);
    std::erase_if(entry.version_has_results, is_unused);
  }
  if (app.config_version != Version{}) entry.versions[app.config_version] = app.checks;
  entry.versions[app.version] = app.checks;
}

void HealthTracker::unlist(Tasks& tasks) {
  std::erase_if(tasks, [](const auto& task) { return !task.second.published; });
  unlisted_.merge(tasks);
}

void HealthTracker::remove_app(const std::string& id, AppEntry& app, MarathonUpdate& update) {
  pending_.erase(id);
  awaiting_readiness_.erase(id);
  deploying_.erase(id);
  unlist(app.tasks);
  update.apps_gone.push_back(id);
}

void HealthTracker::publish(TaskEntry& entry, std::optional<CheckedTask> result,
                            MarathonUpdate& update) {
  if (entry.published == result) return;
  if (has_result(entry.published)) --checked_;
  if (has_result(result)) ++checked_;
  if (result) {
    update.tasks.push_back(*result);
  } else {
    update.tasks_gone.push_back(entry.published->key);
  }
  entry.published = std::move(result);
}

bool is_empty(const MarathonUpdate& update) noexcept {
  return !update.snapshot && update.tasks.empty() && update.tasks_gone.empty() &&
         update.apps.empty() && update.apps_gone.empty() && update.app_statuses.empty() &&
         !update.connection;
}

}  // namespace muster::marathon
