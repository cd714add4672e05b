#include "dev/marathon/marathon_checks.hpp"

#include <algorithm>

#include "dev/marathon/marathon_json.hpp"

namespace muster::dev {

namespace {

constexpr double kFirstRoundSeconds = 5;  // the longest wait for the first check

/// Returns whether all checks pass, or nothing while any of them has no result.
std::optional<bool> combined_health(const App& app,
                                    const std::map<std::size_t, CheckResult>& results) {
  bool all_pass = true;
  for (std::size_t i = 0; i < app.checks.size(); ++i) {
    if (app.checks[i].by_mesos && &app.checks[i] != mesos_check(app)) continue;
    const auto result = results.find(i);
    if (result == results.end()) return std::nullopt;
    all_pass = all_pass && result->second.alive();
  }
  return all_pass;
}

/// Adds a success of the Mesos check, unless that check has a result.
void add_mesos_result(const App& app, WallTime time, std::map<std::size_t, CheckResult>& results) {
  const auto index = static_cast<std::size_t>(mesos_check(app) - app.checks.data());
  if (const auto [result, is_new] = results.try_emplace(index); is_new) {
    result->second.first_success = result->second.last_success = time;
  }
}

void collect_round(AppRecord& record, const Definition& definition, std::size_t check,
                   std::vector<CheckJob>& jobs) {
  for (Instance& instance : record.instances) {
    if (instance.definition != definition) continue;
    if (instance.is_in(MesosState::running)) {
      jobs.push_back({.task = instance.ref(), .check = check});
    } else if (!instance.has_live_task() || instance.task->inactive) {
      instance.results.erase(check);  // a task that is launched before this round inherits it
    }
  }
}

}  // namespace

void schedule_checks(AppRecord& record, const Definition& definition, Outbox& outbox,
                     WallTime now) {
  const App& app = definition->app;
  if (!is_marathon_app(app)) return;  // only Mesos checks these tasks
  if (std::ranges::count(record.schedules, definition, &CheckSchedule::definition) > 0) return;
  CheckSchedule& schedule = record.schedules.emplace_back();
  schedule.definition = definition;
  for (const AppHealthCheck& check : app.checks) {
    schedule.next.push_back(now +
                            wall_duration(std::min(check.interval_seconds, kFirstRoundSeconds)));
    outbox.emit(app, event_check_added(app, check, now));
  }
}

void collect_due_checks(AppRecord& record, WallTime now, std::vector<CheckJob>& jobs) {
  std::erase_if(record.schedules, [&record](const CheckSchedule& schedule) {
    return schedule.definition != record.target &&
           std::ranges::find(record.instances, schedule.definition, &Instance::definition) ==
               record.instances.end();
  });
  for (CheckSchedule& schedule : record.schedules) {
    for (std::size_t i = 0; i < schedule.next.size(); ++i) {
      const AppHealthCheck& check = schedule.definition->app.checks[i];
      if (check.by_mesos || schedule.next[i] > now) continue;
      const WallTime interval = wall_duration(check.interval_seconds);
      schedule.next[i] += interval;
      if (schedule.next[i] <= now) schedule.next[i] = now + interval;  // skips missed rounds
      collect_round(record, schedule.definition, i, jobs);
    }
  }
}

void record_check_result(Instance& instance, std::size_t check_index,
                         const std::optional<std::string>& failure, Outbox& outbox, WallTime now) {
  const App& app = instance.app();
  const AppHealthCheck& check = app.checks[check_index];
  const std::optional<bool> health_before = combined_health(app, instance.results);
  CheckResult& result = instance.results[check_index];
  const CheckResult before = result;
  const bool in_grace_period =
      !result.first_success &&
      instance.task->running.value_or(now) + wall_duration(check.grace_period_seconds) > now;
  if (!failure) {
    if (!result.first_success) result.first_success = now;
    result.last_success = now;
    result.consecutive_failures = 0;
  } else if (!in_grace_period) {  // a failure in the grace period leaves an empty result
    outbox.emit(app, event_check_failed(instance, check, now));
    // Marathon compares before it counts the new failure, so it tolerates one extra failure. Mesos
    // kills the tasks that fail Mesos health checks.
    if (!check.by_mesos && check.max_consecutive_failures > 0 &&
        before.consecutive_failures >= check.max_consecutive_failures) {
      outbox.emit(app, event_unhealthy_kill(instance, before, now));
      outbox.orders.push_back({Order::Kind::kill_unhealthy, instance.ref()});
    }
    result.last_failure = now;
    result.last_failure_cause = *failure;
    ++result.consecutive_failures;
  }
  if (const auto health = combined_health(app, instance.results); health != health_before) {
    outbox.emit(app, event_health_changed(instance, health, now));
  }
  if (result.alive() != before.alive()) {
    outbox.emit(app, event_check_changed(instance, result.alive(), now));
  }
}

std::optional<bool> task_health(const Instance& instance) {
  const App& app = instance.app();
  if (!instance.task) return std::nullopt;
  if (!is_marathon_app(app)) return app.checks.empty() ? true : instance.task->healthy;
  std::map<std::size_t, CheckResult> own = instance.results;
  std::erase_if(own, [&instance](const auto& entry) {
    const CheckResult& result = entry.second;
    return std::max(result.last_success, result.last_failure) < instance.task->staged;
  });
  if (instance.task->healthy == true) add_mesos_result(app, instance.task->staged, own);
  return combined_health(app, own);
}

void recover_mesos_result(const AppRecord& record, Instance& instance, WallTime now) {
  const App& app = instance.app();
  const AppHealthCheck* const check = mesos_check(app);
  if (check == nullptr || !is_marathon_app(app) || !instance.has_live_task()) return;
  if (record.deployment && instance.version() == record.deployment->version) {
    instance.results.erase(static_cast<std::size_t>(check - app.checks.data()));
  } else if (instance.task->healthy == true) {
    add_mesos_result(app, now, instance.results);
  }
}

bool has_readiness_check(const AppRecord& record, const Instance& instance) {
  return instance.app().readiness_check && record.deployment &&
         instance.version() == record.deployment->version;
}

void collect_due_readiness_checks(AppRecord& record, WallTime now, std::vector<CheckJob>& jobs) {
  for (Instance& instance : record.instances) {
    if (!has_readiness_check(record, instance) || !instance.is_in(MesosState::running) ||
        instance.ready == true || instance.next_readiness_check > now) {
      continue;
    }
    instance.next_readiness_check =
        now + wall_duration(instance.app().readiness_check->interval_seconds);
    jobs.push_back({.task = instance.ref()});
  }
}

void record_readiness_result(const AppRecord& record, Instance& instance, unsigned status) {
  if (!has_readiness_check(record, instance) || instance.ready == true) return;
  instance.ready = std::ranges::count(instance.app().readiness_check->ready_statuses, status) > 0;
}

}  // namespace muster::dev
