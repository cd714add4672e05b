#include "marathon/core/task_checks.hpp"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

namespace muster::marathon {
namespace {

constexpr std::int64_t kMillisecondsPerSecond = 1000;
/// A record has one cause, so that of an unhealthy task ends with its readiness after this text.
/// Part of the protocol, like kReadinessCause.
constexpr std::string_view kCauseSeparator = "; also waiting for the ";

/// Returns the time at which the task became healthy. Marathon does not record the first success
/// after a failure, so the latest success is used then.
std::int64_t healthy_since(const AppTask& task) noexcept {
  std::int64_t since = 0;
  for (const CheckResult& result : task.results) {
    since = std::max(since, result.last_failure == 0 ? result.first_success : result.last_success);
  }
  return since;
}

/// Returns null if no check is failing.
const CheckResult* latest_failure(const AppTask& task) noexcept {
  const CheckResult* failure = nullptr;
  for (const CheckResult& result : task.results) {
    const bool is_later = failure == nullptr || result.last_failure > failure->last_failure;
    if (result.failing && is_later) failure = &result;
  }
  return failure;
}

/// Returns true if all of the task's results are from Marathon's own checks. A result does not name
/// its check, but Mesos reports a running task's success only once.
bool has_only_marathon_results(const AppTask& task) noexcept {
  return task.grace_failures == 0 &&
         std::ranges::all_of(task.results, [&task](const CheckResult& result) {
           return result.first_success >= task.staged_at &&
                  result.last_success > result.first_success;
         });
}

}  // namespace

TaskChecks::TaskChecks(TaskKey key) : health_{std::move(key), Health::unchecked, 0, {}} {}

TaskChecks::TaskChecks(const CheckedTask& published) : health_{published} {
  const bool is_canceled = published.cause.ends_with(kCanceledCause);
  if (is_canceled || published.cause.ends_with(kReadinessCause)) {
    readiness_ = Readiness{is_canceled ? Readiness::State::canceled : Readiness::State::waiting};
    health_.cause = published.cause.substr(0, published.cause.rfind(kCauseSeparator));
    if (published.health == Health::pending) health_ = {published.key, Health::unchecked, 0, {}};
  } else if (published.health == Health::healthy) {
    readiness_ = Readiness{Readiness::State::passed};
  } else if (published.health == Health::unchecked) {
    readiness_ = Readiness{Readiness::State::not_checked};
  }
}

void TaskChecks::update(const AppTask& task, const Context& context) {
  // Old Marathon versions restart a task with a persistent volume under the same ID.
  if (staged_at_ != 0 && task.staged_at > staged_at_) *this = TaskChecks{health_.key};
  staged_at_ = task.staged_at;
  Results results = results_;
  if (results == Results::undecided) {
    results = choose_results(task, context);
    if (task.started) results_ = results;
    if (context.checks != nullptr) {
      check_count_ = context.checks->health_checks;
      mesos_check_count_ = context.checks->mesos_checks;
    }
  }
  update_health(task, results, *context.app);
  const CheckSet& checks = context.checks != nullptr ? *context.checks : context.app->checks;
  readiness_.update(task, checks.readiness_timeout, context);
}

TaskChecks::Results TaskChecks::choose_results(const AppTask& task, const Context& context) const {
  if (context.checks != nullptr) {
    return context.checks->run_by_marathon ? Results::required : Results::ignored;
  }
  if (context.version_has_results && !context.is_first_response) {
    return *context.version_has_results ? Results::required : Results::optional;
  }
  // Tasks keep their version when an app is scaled, so most unknown versions have the current
  // checks.
  const bool is_checked =
      health_.health != Health::unchecked || !task.results.empty() || task.grace_failures > 0;
  const bool may_serve = context.is_first_response && task.started && !is_checked;
  return context.app->checks.run_by_marathon && !may_serve ? Results::required : Results::optional;
}

void TaskChecks::update_health(const AppTask& task, Results results, const App& app) {
  if (results == Results::ignored) return set_health(Health::unchecked, 0);
  if (const CheckResult* const failure = latest_failure(task)) {
    return set_health(Health::unhealthy, failure->last_failure, failure->cause);
  }
  const Health last = health_.health;
  const bool has_failed = last == Health::unhealthy && health_.cause != kGracePeriodCause;
  const std::size_t checks = check_count_.value_or(
      std::min(app.checks.health_checks, task.results.size() + task.grace_failures));
  // A leader that resumes a deployment never lists the Mesos results of that deployment's tasks.
  const std::size_t omitted = has_only_marathon_results(task) ? mesos_check_count_ : 0;
  if (!task.results.empty() && task.results.size() + omitted >= checks) {
    // Successes of what are probably Mesos checks are not worth a record.
    if (last != Health::unchecked || results == Results::required || app.checks.run_by_marathon) {
      set_health(Health::healthy, healthy_since(task));
    }
  } else if (has_failed) {
    return;
  } else if (task.grace_failures > 0) {
    set_health(Health::unhealthy, task.staged_at, kGracePeriodCause);
  } else if (last == Health::unhealthy ||
             (last != Health::healthy && results == Results::required)) {
    set_health(Health::pending, task.staged_at);
  }
}

void TaskChecks::set_health(Health health, std::int64_t since_ms, std::string cause) {
  if (health != health_.health) health_.since_seconds = since_ms / kMillisecondsPerSecond;
  health_.health = health;
  health_.cause = std::move(cause);
}

CheckedTask TaskChecks::result() const {
  const Readiness::State state = readiness_.state();
  const bool is_canceled = state == Readiness::State::canceled;
  const bool waits = is_canceled || state == Readiness::State::waiting;
  if (!waits) return health_;
  const char* const cause = is_canceled ? kCanceledCause : kReadinessCause;
  if (health_.health != Health::unhealthy) {
    return {health_.key, Health::pending, staged_at_ / kMillisecondsPerSecond, cause};
  }
  CheckedTask both = health_;
  both.cause.append(kCauseSeparator).append(cause);
  return both;
}

}  // namespace muster::marathon
