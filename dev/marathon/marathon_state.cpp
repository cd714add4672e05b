#include "dev/marathon/marathon_state.hpp"

#include <algorithm>
#include <cstdio>
#include <ctime>
#include <set>
#include <utility>

#include "dev/marathon/marathon_json.hpp"
#include "dev/mesos/master_state.hpp"

namespace muster::dev {
namespace {

// Marathon's defaults of --local_port_min and --local_port_max.
constexpr std::uint16_t kFirstServicePort = 10000;
constexpr std::uint16_t kLastServicePort = 20000;

std::string_view condition_of(MesosState state) noexcept {
  switch (state) {
    case MesosState::staging:
      return "Staging";
    case MesosState::starting:
      return "Starting";
    case MesosState::running:
      return "Running";
    case MesosState::killing:
      return "Killing";
    case MesosState::finished:
      return "Finished";
    case MesosState::failed:
      return "Failed";
    case MesosState::killed:
      return "Killed";
    case MesosState::lost:
      return "Gone";
    case MesosState::unreachable:
      return "Unreachable";
  }
  return "Unknown";
}

constexpr double kFirstRoundSeconds = 5;  // the longest wait for the first check

WallTime to_wall_time(double seconds) {
  return static_cast<WallTime>(seconds * 1e9);
}

}  // namespace

std::string marathon_time(WallTime time) {
  const std::time_t seconds = time / 1'000'000'000;
  std::tm parts{};
  ::gmtime_r(&seconds, &parts);
  char text[32];
  const std::size_t size = std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts);
  std::snprintf(text + size, sizeof text - size, ".%03dZ",
                static_cast<int>(time / 1'000'000 % 1000));
  return text;
}

std::string instance_id(const std::string& task_id) {
  return task_id.substr(0, task_id.rfind("._app."));
}

void assign_service_ports(std::vector<App>& apps) {
  std::set<std::uint16_t> used;
  for (const App& app : apps) {
    for (const AppPort& port : app.ports) used.insert(port.service_port);
  }
  std::uint16_t next = kFirstServicePort;
  for (App& app : apps) {
    for (AppPort& port : app.ports) {
      if (port.service_port != 0) continue;
      while (next < kLastServicePort && !used.insert(next).second) ++next;
      port.service_port = next;
    }
  }
}

Marathon::Found Marathon::find(const std::string& task_id) {
  for (auto& [id, record] : apps_) {
    const auto instance = record.instances.find(instance_id(task_id));
    if (instance == record.instances.end()) continue;
    const bool same = instance->second.task_id == task_id;
    return {.app = &record, .instance = same ? &instance->second : nullptr};
  }
  return {.app = nullptr, .instance = nullptr};
}

void Marathon::add_app(App app, WallTime now) {
  if (!is_marathon_app(app)) return;
  if (app.version.empty()) app.version = marathon_time(now);
  AppRecord& record = apps_[app.id];
  record.configured = app.version;
  record.app = std::move(app);
  deploy(record, {"StartApplication", "ScaleApplication"}, now);
}

std::string Marathon::scale(const std::string& app_id, unsigned instances, WallTime now) {
  if (!apps_.contains(app_id)) return marathon_time(now);
  AppRecord& record = apps_.at(app_id);
  if (record.app.instances == instances) return record.app.version;
  record.app.instances = instances;
  record.app.version = marathon_time(now);
  deploy(record, {"ScaleApplication"}, now);
  end_deployment_if_done(record, now);
  return record.app.version;
}

void Marathon::deploy(AppRecord& record, std::vector<std::string> steps, WallTime now) {
  const App& app = record.app;
  if (record.deployment) {  // a forced deployment cancels the current one
    events_.push_back(event_deployment("deployment_failed", app.id, *record.deployment, 0, now));
  }
  const Deployment& deployment = record.deployment.emplace(
      Deployment{.id = make_uuid(rng_), .version = app.version, .steps = std::move(steps)});
  events_.push_back(event_deployment("deployment_info", app.id, deployment, 0, now));
  if (record.removed) {
    for (std::size_t i = 0; i < app.checks.size(); ++i) {
      events_.push_back(event_of_app("remove_health_check_event", app.id, now));
    }
    record.schedules.clear();
  } else {
    schedule_checks(record, now);
  }
  events_.push_back(event_group_changed(app.version, now));
  for (std::size_t step = 1; step < deployment.steps.size(); ++step) {
    events_.push_back(
        event_deployment("deployment_step_success", app.id, deployment, step - 1, now));
    events_.push_back(event_deployment("deployment_info", app.id, deployment, step, now));
  }
}

void Marathon::end_deployment_if_done(AppRecord& record, WallTime now) {
  const App& app = record.app;
  if (!record.deployment || record.instances.size() != app.instances) return;
  const bool done = std::ranges::all_of(record.instances, [&](const auto& entry) {
    const Instance& instance = entry.second;
    if (has_readiness_check(record, instance) && instance.ready != true) return false;
    return instance.state == MesosState::running && health_of(app, instance) == true;
  });
  if (done && !record.removed) end_deployment(record, now);
}

void Marathon::end_deployment(AppRecord& record, WallTime now) {
  const App& app = record.app;
  const Deployment& deployment = *record.deployment;
  const std::size_t last = deployment.steps.size() - 1;
  events_.push_back(event_deployment("deployment_step_success", app.id, deployment, last, now));
  events_.push_back(event_deployment("deployment_success", app.id, deployment, last, now));
  record.deployment.reset();
}

void Marathon::launch(const std::string& app_id, const std::string& task_id,
                      const std::string& agent_id, Placement at, WallTime now) {
  if (!apps_.contains(app_id)) return;
  AppRecord& record = apps_.at(app_id);
  Instance& instance = record.instances[instance_id(task_id)];
  // Results belong to the instance, so the new task inherits them until the next check.
  instance = {.task_id = task_id,
              .agent_id = agent_id,
              .version = record.app.version,
              .at = std::move(at),
              .addresses = {},
              .staged = now,
              .running = {},
              .results = std::move(instance.results)};
  events_.push_back(event_instance(instance, record.app, "Scheduled", false, now));
  events_.push_back(event_instance(instance, record.app, "Provisioned", true, now));
}

void Marathon::update(const std::string& task_id, const MesosStatus& status) {
  const auto [record, instance] = find(task_id);
  if (instance == nullptr) return;
  const App& app = record->app;
  const bool changed = instance->state != status.state;
  instance->state = status.state;
  if (!status.networks.empty()) instance->addresses = status.networks.front().addresses;
  if (!instance->running && status.state == MesosState::running) instance->running = status.time;
  events_.push_back(event_status(*instance, app, status.message, status.time));
  if (changed) {
    events_.push_back(
        event_instance(*instance, app, condition_of(status.state), true, status.time));
  }
  const AppHealthCheck* check = mesos_check(app);
  if (status.healthy && check != nullptr) {
    const auto check_index = static_cast<std::size_t>(check - app.checks.data());
    record_result({.app_id = app.id, .task_id = task_id, .check = check_index},
                  *status.healthy ? std::nullopt : std::optional<std::string>{""}, status.time);
  }
  end_deployment_if_done(*record, status.time);
}

void Marathon::expunge(const std::string& task_id, WallTime now) {
  const auto [record, instance] = find(task_id);
  if (instance == nullptr) return;
  record->instances.erase(instance_id(task_id));
  end_deployment_if_done(*record, now);
  drop_if_gone(*record, now);
}

void Marathon::remove(const std::string& app_id, WallTime now) {
  if (!apps_.contains(app_id)) return;
  AppRecord& record = apps_.at(app_id);
  record.removed = true;
  record.app.version = marathon_time(now);
  record.app.instances = 0;
  deploy(record, {"StopApplication"}, now);
  drop_if_gone(record, now);
}

void Marathon::drop_if_gone(AppRecord& record, WallTime now) {
  if (!record.removed || !record.instances.empty()) return;
  events_.push_back(event_of_app("app_terminated_event", record.app.id, now));
  end_deployment(record, now);
  apps_.erase(std::string{record.app.id});
}

std::vector<std::string> Marathon::take_events() {
  return std::exchange(events_, {});
}

// ---- health checks -----------------------------------------------------------------------------

// Schedules Marathon's own health checks and records their results. MarathonServer runs the probes.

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
    std::erase_if(record.schedules, [&owner = record](const auto& entry) {
      return entry.first != owner.app.version &&
             std::ranges::none_of(owner.instances, [&](const auto& instance) {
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
      std::erase_if(instance.results, [&owner = record](const auto& entry) {
        return !owner.app.checks[entry.first].by_mesos;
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

// ---- readiness checks --------------------------------------------------------------------------

// Marathon's readiness checks. They run only during a deployment and produce no events.

bool has_readiness_check(const Marathon::AppRecord& record, const Marathon::Instance& instance) {
  return record.app.readiness_check && record.deployment &&
         instance.version == record.deployment->version;
}

std::vector<Marathon::Job> Marathon::due_readiness_checks(WallTime now) {
  std::vector<Job> jobs;
  for (auto& [id, record] : apps_) {
    for (auto& [key, instance] : record.instances) {
      if (!has_readiness_check(record, instance) || instance.state != MesosState::running ||
          instance.ready == true || instance.next_readiness_check > now) {
        continue;
      }
      instance.next_readiness_check =
          now + static_cast<WallTime>(record.app.readiness_check->interval_seconds * 1e9);
      jobs.push_back({.app_id = id, .task_id = instance.task_id, .check = 0});
    }
  }
  return jobs;
}

void Marathon::readiness_result(const Job& job, unsigned status, WallTime now) {
  const auto [record, instance] = find(job.task_id);
  if (instance == nullptr || !has_readiness_check(*record, *instance) || instance->ready == true)
    return;
  const std::vector<unsigned>& statuses = record->app.readiness_check->ready_statuses;
  instance->ready = std::ranges::find(statuses, status) != statuses.end();
  end_deployment_if_done(*record, now);
}

}  // namespace muster::dev
