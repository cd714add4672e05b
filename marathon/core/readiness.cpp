#include "marathon/core/readiness.hpp"

#include <algorithm>

namespace muster::marathon {
namespace {

/// Returns true if the app is as the deployment that launched `task` would leave it on success. A
/// rollback or a forced deployment changes the version, and a stopped upgrade leaves old tasks.
bool has_reached_goal(const App& app, const AppTask& task) {
  if (task.version != app.config_version) return task.version == app.version;  // a scaling
  return std::ranges::all_of(app.tasks, [&app](const AppTask& other) {
    return other.version == app.config_version || other.version == app.version;
  });
}

}  // namespace

void DeploymentOutcomes::add(std::string deployment, Outcome outcome) {
  if (entries_.size() == kMaxEntries) entries_.pop_back();
  entries_.emplace_front(std::move(deployment), outcome);
}

DeploymentOutcomes::Outcome DeploymentOutcomes::find(const std::string& deployment) const {
  const auto found =
      std::ranges::find(entries_, deployment, &decltype(entries_)::value_type::first);
  return found == entries_.end() ? Outcome::unknown : found->second;
}

void Readiness::update(const AppTask& task, std::optional<Duration> timeout,
                       const Context& context) {
  // A new leader repeats the checks, which must not remove a task that has passed.
  if (task.ready.value_or(false)) state_ = State::passed;
  if (state_ == State::passed) return;
  const App& app = *context.app;
  const bool has_result = task.ready.has_value() && !app.deployment.empty();
  const bool is_being_deployed = !app.deployment.empty() && task.version == app.version;
  const bool expects_result = is_being_deployed && timeout && deployment_.empty() &&
                              (state_ == State::undecided || state_ == State::waiting);
  if (has_result || expects_result) {
    state_ = State::waiting;
    deployment_ = app.deployment;
    if (is_being_deployed && app.version != app.config_version) scaled_config_ = app.config_version;
  }
  if (!task.started) return;
  if (state_ == State::undecided) state_ = State::not_checked;
  if (state_ == State::not_checked) return;
  const auto outcome = context.outcomes->find(deployment_);
  if (outcome == DeploymentOutcomes::Outcome::succeeded) {
    state_ = State::passed;
  } else if (outcome == DeploymentOutcomes::Outcome::canceled && app.deployment != deployment_) {
    const bool is_being_scaled = !app.deployment.empty() && has_current_config(task, app);
    state_ = is_being_scaled ? State::waiting : State::canceled;
  } else if (has_result) {
    had_result_ = true;
    deadline_.reset();
  } else if (state_ == State::waiting && outcome == DeploymentOutcomes::Outcome::unknown) {
    update_without_result(task, timeout.value_or(Duration{}), context);
  }
}

bool Readiness::has_current_config(const AppTask& task, const App& app) const noexcept {
  if (task.version == app.version || task.version == app.config_version) return true;
  if (!deployment_.empty()) return scaled_config_ == app.config_version;
  // Another watcher saw the task's deployment. The order of versions misleads only in a rollback.
  return app.config_version < task.version && task.version < app.version;
}

void Readiness::pass_overridden(const App& app,
                                std::span<const std::pair<const AppTask*, Readiness*>> tasks) {
  if (!app.deployment.empty()) return;
  bool has_unready_release = false;  // a task from the configuration's own deployment is unready
  bool has_ready_task = false;
  for (const auto& [task, readiness] : tasks) {
    if (!task->started || !readiness->has_current_config(*task, app)) continue;
    if (readiness->is_unready()) {
      has_unready_release = has_unready_release || task->version == app.config_version;
    } else if (readiness->state_ != State::not_checked || task->version == app.version) {
      has_ready_task = true;  // an earlier version's unchecked task may just have been relaunched
    }
  }
  if (has_unready_release && !has_ready_task) return;
  for (const auto& [task, readiness] : tasks) {
    const bool is_overridden =
        task->version != app.version && readiness->has_current_config(*task, app);
    if (is_overridden && task->started && readiness->is_unready()) {
      readiness->state_ = State::passed;
    }
  }
}

void Readiness::update_without_result(const AppTask& task, Duration timeout,
                                      const Context& context) {
  const App& app = *context.app;
  const bool is_in_progress = !app.deployment.empty() && app.deployment == deployment_;
  if (!deadline_) {
    // A leader discards a result only at the end of the step. A new leader has yet to check.
    const bool is_step_over = had_result_ && !context.interrupted;
    deadline_ = context.now + (is_step_over ? Duration{} : timeout + kResultMargin);
  }
  if (!has_reached_goal(app, task)) return;
  if (app.deployment.empty()) {
    state_ = State::deployed;
  } else if (is_in_progress && context.now >= *deadline_) {
    state_ = State::not_checked;  // the outcome of the remaining steps concerns other apps
  }
}

}  // namespace muster::marathon
