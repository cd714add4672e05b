#include <algorithm>

#include "dev/marathon/marathon_json.hpp"
#include "dev/marathon/marathon_state.hpp"

// The health checks that Marathon runs itself, but for the questions to the tasks.

namespace muster::dev {

namespace {

constexpr double kFirstRoundSeconds = 5;  // at the most

WallTime in_wall(double seconds) {
  return static_cast<WallTime>(seconds * 1e9);
}

}  // namespace

std::optional<bool> health_of(const App& app, const Marathon::Instance& instance) {
  bool good = true;
  bool unknown = false;
  for (std::size_t i = 0; i < app.checks.size(); ++i) {
    if (app.checks[i].by_mesos && &app.checks[i] != mesos_check(app)) continue;
    const auto result = instance.results.find(i);
    unknown = unknown || result == instance.results.end();
    good = good && result != instance.results.end() && result->second.alive();
  }
  if (good) return true;
  return unknown ? std::nullopt : std::optional{false};
}

void Marathon::begin_rounds(AppRecord& record, WallTime now) {
  const App& app = record.app;
  Rounds& rounds = record.rounds[app.version];
  rounds.next.clear();
  for (const AppHealthCheck& check : app.checks) {
    rounds.next.push_back(now + in_wall(std::min(check.interval_seconds, kFirstRoundSeconds)));
    events_.push_back(event_check_added(app, check, now));
  }
}

std::vector<Marathon::Job> Marathon::due(WallTime now) {
  std::vector<Job> out;
  for (auto& [id, record] : apps_) {
    std::erase_if(record.rounds, [&record = record](const auto& entry) {
      return entry.first != record.app.version &&
             std::ranges::none_of(record.instances, [&](const auto& instance) {
               return instance.second.version == entry.first;
             });
    });
    for (auto& [version, rounds] : record.rounds) {
      for (std::size_t i = 0; i < rounds.next.size(); ++i) {
        const AppHealthCheck& check = record.app.checks[i];
        if (check.by_mesos || rounds.next[i] > now) continue;
        const WallTime interval = in_wall(check.interval_seconds);
        rounds.next[i] += interval;
        if (rounds.next[i] <= now) rounds.next[i] = now + interval;  // late: none is made up for
        for (auto& [instance_id, instance] : record.instances) {
          if (instance.version != version) continue;
          if (instance.state == MesosState::running) {
            out.push_back({.app_id = id, .task_id = instance.task_id, .check = i});
          } else {
            instance.results.erase(i);  // only now: a quick replacement inherits them
          }
        }
      }
    }
  }
  return out;
}

bool Marathon::result(const Job& job, const std::optional<std::string>& failure, WallTime now) {
  const auto [record, instance] = find(job.task_id);
  if (instance == nullptr) return false;
  const App& app = record->app;
  const AppHealthCheck& check = app.checks[job.check];
  const std::optional<bool> health_before = health_of(app, *instance);
  CheckResult& result = instance->results[job.check];
  const CheckResult before = result;
  bool kill = false;
  const bool grace = !result.first_success &&
                     instance->running.value_or(now) + in_wall(check.grace_period_seconds) > now;
  if (!failure) {
    if (!result.first_success) result.first_success = now;
    result.last_success = now;
    result.consecutive_failures = 0;
  } else if (!grace) {  // otherwise an empty result stays: "not decided"
    events_.push_back(event_check_failed(*instance, app, check, now));
    // Marathon compares before it counts the new failure, so its checks allow one more. Mesos
    // kills for its own.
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

void Marathon::lose_results(WallTime now) {
  for (auto& [id, record] : apps_) {
    for (auto& [instance_id, instance] : record.instances) {
      instance.ready.reset();
      instance.next_readiness_check = 0;
      // Those of Mesos' checks come back with the last status of each task.
      std::erase_if(instance.results, [&record = record](const auto& entry) {
        return !record.app.checks[entry.first].by_mesos;
      });
    }
    for (auto& [version, rounds] : record.rounds) {
      for (std::size_t i = 0; i < rounds.next.size(); ++i) {
        const double wait = std::min(record.app.checks[i].interval_seconds, kFirstRoundSeconds);
        rounds.next[i] = now + in_wall(wait);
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
    std::erase_if(instance.results, [&](const auto& entry) {  // what the task before left
      const CheckResult& result = entry.second;
      return std::max(result.last_success, result.last_failure) < instance.running;
    });
    return health_of(record.app, instance);
  }
  return std::nullopt;
}

}  // namespace muster::dev
