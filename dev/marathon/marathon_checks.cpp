#include <algorithm>

#include "dev/marathon/marathon_json.hpp"
#include "dev/marathon/marathon_state.hpp"

// Schedules Marathon's own health checks and records their results. MarathonServer runs the probes.

namespace muster::dev {

namespace {

constexpr double kFirstRoundSeconds = 5;  // the longest wait for the first check

WallTime to_wall_time(double seconds) {
  return static_cast<WallTime>(seconds * 1e9);
}

}  // namespace

std::optional<bool> health_of(const App& app, const Marathon::Instance& instance) {
  bool all_pass = true;
  bool unknown = false;
  for (std::size_t i = 0; i < app.checks.size(); ++i) {
    if (app.checks[i].by_mesos && &app.checks[i] != mesos_check(app)) continue;
    const auto result = instance.results.find(i);
    unknown = unknown || result == instance.results.end();
    all_pass = all_pass && result != instance.results.end() && result->second.alive();
  }
  if (all_pass) return true;
  return unknown ? std::nullopt : std::optional{false};
}

void Marathon::schedule_checks(AppRecord& record, WallTime now) {
  const App& app = record.app;
  CheckSchedule& schedule = record.schedules[app.version];
  schedule.next.clear();
  for (const AppHealthCheck& check : app.checks) {
    schedule.next.push_back(now +
                            to_wall_time(std::min(check.interval_seconds, kFirstRoundSeconds)));
    events_.push_back(event_check_added(app, check, now));
  }
}

std::vector<Marathon::Job> Marathon::due_checks(WallTime now) {
  std::vector<Job> out;
  for (auto& [id, record] : apps_) {
    std::erase_if(record.schedules, [&record = record](const auto& entry) {
      return entry.first != record.app.version &&
             std::ranges::none_of(record.instances, [&](const auto& instance) {
               return instance.second.version == entry.first;
             });
    });
    for (auto& [version, schedule] : record.schedules) {
      for (std::size_t i = 0; i < schedule.next.size(); ++i) {
        const AppHealthCheck& check = record.app.checks[i];
        if (check.by_mesos || schedule.next[i] > now) continue;
        const WallTime interval = to_wall_time(check.interval_seconds);
        schedule.next[i] += interval;
        if (schedule.next[i] <= now) schedule.next[i] = now + interval;  // skips missed rounds
        for (auto& [instance_id, instance] : record.instances) {
          if (instance.version != version) continue;
          if (instance.state == MesosState::running) {
            out.push_back({.app_id = id, .task_id = instance.task_id, .check = i});
          } else {
            instance.results.erase(i);  // a replacement that is running by then inherits the result
          }
        }
      }
    }
  }
  return out;
}

bool Marathon::record_result(const Job& job, const std::optional<std::string>& failure,
                             WallTime now) {
  const auto [record, instance] = find(job.task_id);
  if (instance == nullptr) return false;
  const App& app = record->app;
  const AppHealthCheck& check = app.checks[job.check];
  const std::optional<bool> health_before = health_of(app, *instance);
  CheckResult& result = instance->results[job.check];
  const CheckResult before = result;
  bool kill = false;
  const bool in_grace_period =
      !result.first_success &&
      instance->running.value_or(now) + to_wall_time(check.grace_period_seconds) > now;
  if (!failure) {
    if (!result.first_success) result.first_success = now;
    result.last_success = now;
    result.consecutive_failures = 0;
  } else if (!in_grace_period) {  // a failure in the grace period leaves an empty result
    events_.push_back(event_check_failed(*instance, app, check, now));
    // Marathon compares before it counts the new failure, so it tolerates one extra failure. Mesos
    // kills the tasks that fail Mesos health checks.
    kill = !check.by_mesos && check.max_consecutive_failures > 0 &&
           before.consecutive_failures >= check.max_consecutive_failures;
    if (kill) events_.push_back(event_unhealthy_kill(*instance, app, before, now));
    result.last_failure = now;
    result.last_failure_cause = *failure;
    ++result.consecutive_failures;
  }
  if (const std::optional<bool> health = health_of(app, *instance); health != health_before) {
    events_.push_back(event_health_changed(*instance, app, health, now));
  }
  if (result.alive() != before.alive()) {
    events_.push_back(event_check_changed(*instance, app, result.alive(), now));
  }
  end_deployment_if_done(*record, now);
  return kill;
}

void Marathon::discard_results(WallTime now) {
  for (auto& [id, record] : apps_) {
    for (auto& [instance_id, instance] : record.instances) {
      instance.ready.reset();
      instance.next_readiness_check = 0;
      // The results of Mesos health checks survive, because they are part of the task status.
      std::erase_if(instance.results, [&record = record](const auto& entry) {
        return !record.app.checks[entry.first].by_mesos;
      });
    }
    for (auto& [version, schedule] : record.schedules) {
      for (std::size_t i = 0; i < schedule.next.size(); ++i) {
        const double wait = std::min(record.app.checks[i].interval_seconds, kFirstRoundSeconds);
        schedule.next[i] = now + to_wall_time(wait);
      }
    }
  }
  events_.clear();
}

std::optional<bool> Marathon::healthy(const std::string& task_id) const {
  for (const auto& [id, record] : apps_) {
    const auto found = record.instances.find(instance_id(task_id));
    if (found == record.instances.end()) continue;
    Instance instance = found->second;
    std::erase_if(instance.results, [&](const auto& entry) {  // ignores the previous task's results
      const CheckResult& result = entry.second;
      return std::max(result.last_success, result.last_failure) < instance.running;
    });
    return health_of(record.app, instance);
  }
  return std::nullopt;
}

}  // namespace muster::dev
