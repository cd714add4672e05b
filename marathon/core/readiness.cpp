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
  if (!app.deployment.empty()) latest_deployment_ = app.deployment;
  if (!task.started) return;
  if (state_ == State::undecided) state_ = State::not_checked;
  if (state_ == State::not_checked) return;
  const auto outcome = context.outcomes->find(deployment_);
  if (outcome == DeploymentOutcomes::Outcome::succeeded ||
      has_later_scaling_completed(task, context)) {
    state_ = State::passed;
  } else if (outcome == DeploymentOutcomes::Outcome::canceled && app.deployment != deployment_) {
    state_ = State::canceled;
  } else if (has_result) {
    had_result_ = true;
    deadline_.reset();
  } else if (state_ == State::waiting && outcome == DeploymentOutcomes::Outcome::unknown) {
    update_without_result(task, timeout.value_or(Duration{}), context);
  }
}

/// Returns true if a later scaling has completed. Without events, every scaling that ends is taken
/// to have completed, and so is the task's own.
bool Readiness::has_later_scaling_completed(const AppTask& task, const Context& context) const {
  const App& app = *context.app;
  if (scaled_config_ != app.config_version || task.version == app.version) return false;
  if (!app.deployment.empty()) return false;
  if (state_ != State::canceled &&
      context.outcomes->find(deployment_) == DeploymentOutcomes::Outcome::unknown) {
    return true;
  }
  const auto is_added = [&app](const AppTask& other) { return other.version == app.version; };
  return context.outcomes->find(latest_deployment_) == DeploymentOutcomes::Outcome::succeeded &&
         std::ranges::any_of(app.tasks, is_added);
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
