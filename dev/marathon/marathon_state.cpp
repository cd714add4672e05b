#include "dev/marathon/marathon_state.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include <boost/json/parse.hpp>

#include "base/assert.hpp"
#include "dev/marathon/marathon_instances.hpp"
#include "dev/marathon/marathon_json.hpp"
#include "dev/marathon/marathon_scheduler.hpp"
#include "dev/mesos/master_state.hpp"

namespace muster::dev {
namespace {

// Marathon's defaults of --local_port_min and --local_port_max.
constexpr std::uint16_t kFirstServicePort = 10000;
constexpr std::uint16_t kLastServicePort = 20000;
// The defaults of --reconciliation_initial_delay and --scale_apps_initial_delay.
constexpr double kInitialDelaySeconds = 15;
constexpr double kScaleCheckSeconds = 300;  // the default of --scale_apps_interval
constexpr WallTime kMillisecond = 1'000'000;

void fill_service_ports(App& app, std::set<std::uint16_t>& used) {
  std::uint16_t next = kFirstServicePort;
  for (AppPort& port : app.ports) {
    if (port.service_port != 0) continue;
    while (next < kLastServicePort && !used.insert(next).second) ++next;
    port.service_port = next;
  }
}

/// Returns the definition as the API shows it, where defaults and the order of keys do not matter,
/// together with the settings that only muster-dev has.
boost::json::value normalized_definition(const App& app) {
  return boost::json::array{
      boost::json::parse(marathon_definition({.app = app, .configured = "", .scaled = ""})),
      app.stand_in, app.has_discovery, app.id_template, app.name_template};
}

bool differs_only_in_scale(App changed, const App& current) {
  changed.instances = current.instances;
  changed.version = current.version;
  if (!changed.containers.empty() || !current.containers.empty()) return changed == current;
  return normalized_definition(changed) == normalized_definition(current);
}

/// Returns `app` as the successor of `current`, which is null for a new app.
Definition next_definition(App app, const Definition& current) {
  const std::string version = app.version;
  const bool is_scaling = current && differs_only_in_scale(app, current->app);
  return std::make_shared<const AppVersion>(
      AppVersion{.app = std::move(app),
                 .configured = is_scaling ? current->configured : version,
                 .scaled = version});
}

std::vector<DeploymentStep> steps_between(const Definition& current, const Definition& target) {
  if (!target) return {DeploymentStep::stop};
  if (!current) return {DeploymentStep::start, DeploymentStep::scale};
  return {target->configured == current->configured &&
                  differs_only_in_scale(target->app, current->app)
              ? DeploymentStep::scale
              : DeploymentStep::restart};
}

Definition current_definition(const AppRecord& record) {
  return record.deleted ? nullptr : record.target;
}

void forget_readiness(AppRecord& record) {
  for (Instance& instance : record.instances) {
    instance.ready.reset();
    instance.next_readiness_check = 0;
    instance.has_replaced = instance.skips_wait = false;
  }
}

}  // namespace

void assign_service_ports(std::vector<App>& apps) {
  std::set<std::uint16_t> used;
  for (const App& app : apps) {
    for (const AppPort& port : app.ports) used.insert(port.service_port);
  }
  for (App& app : apps) fill_service_ports(app, used);
}

Marathon::Marathon(std::uint64_t seed, WallTime now, MarathonOptions options)
    : options_{options},
      outbox_{.rng = Rng{seed}},
      rollback_version_{marathon_time(now)},
      last_version_{now} {
  elect(now);
}

// ---- changes -----------------------------------------------------------------------------------

std::string Marathon::next_version(WallTime now) {
  last_version_ = std::max(now, last_version_ + kMillisecond);
  return marathon_time(last_version_);
}

void Marathon::assign_ports(App& app) const {
  std::set<std::uint16_t> used;
  for (const AppPort& port : app.ports) used.insert(port.service_port);
  if (const AppRecord* record = find_app(app.id)) {  // an update keeps the assigned ports
    const std::vector<AppPort>& before = record->app().ports;
    for (std::size_t i = 0; i < std::min(before.size(), app.ports.size()); ++i) {
      if (app.ports[i].service_port == 0 && used.insert(before[i].service_port).second) {
        app.ports[i].service_port = before[i].service_port;
      }
    }
  }
  for (const auto& [id, record] : apps_) {
    if (record.deleted) continue;
    for (const AppPort& port : record.app().ports) used.insert(port.service_port);
  }
  fill_service_ports(app, used);
}

ChangeResult Marathon::put(App app, const ChangeRequest& request) {
  assign_ports(app);
  AppRecord& record = apps_[app.id];
  const Definition current = current_definition(record);
  if (current && !record.deployment && app.instances == current->app.instances &&
      differs_only_in_scale(app, current->app)) {
    return Change{.deployment_id = make_uuid(outbox_.rng), .version = current->app.version};
  }
  if (current || app.version.empty()) app.version = next_version(request.now);
  const Definition target = next_definition(std::move(app), current);
  return deploy(record, target,
                {.id = "", .version = target->app.version, .steps = steps_between(current, target)},
                request);
}

ChangeResult Marathon::scale(const std::string& app_id, unsigned instances,
                             const ChangeRequest& request) {
  App app = apps_.at(app_id).app();
  app.instances = instances;
  return put(std::move(app), request);
}

ChangeResult Marathon::kill_and_scale(const std::string& app_id, std::vector<std::string> task_ids,
                                      const ChangeRequest& request) {
  AppRecord& record = apps_.at(app_id);
  const unsigned instances = record.app().instances;
  const unsigned killed = std::min(instances, static_cast<unsigned>(task_ids.size()));
  ChangeResult change = scale(app_id, instances - killed, request);
  if (change && record.deployment) record.deployment->tasks_to_kill = std::move(task_ids);
  return change;
}

ChangeResult Marathon::restart(const std::string& app_id, const ChangeRequest& request) {
  AppRecord& record = apps_.at(app_id);
  AppVersion target = *record.target;
  const std::string version = next_version(request.now);
  target.configured = target.app.version = version;
  return deploy(record, std::make_shared<const AppVersion>(std::move(target)),
                {.id = "", .version = version, .steps = {DeploymentStep::restart}}, request);
}

ChangeResult Marathon::remove(const std::string& app_id, const ChangeRequest& request) {
  return deploy(apps_.at(app_id), nullptr,
                {.id = "", .version = next_version(request.now), .steps = {DeploymentStep::stop}},
                request);
}

std::optional<Change> Marathon::roll_back(const std::string& deployment_id, WallTime now) {
  store(now);
  AppRecord* record = find_deployment(deployment_id);
  if (record == nullptr) return std::nullopt;
  const Definition current = current_definition(*record);
  Definition target;
  if (const Definition& original = record->deployment->original) {
    App app = original->app;
    app.version = rollback_version_;
    const bool was_restart = record->deployment->steps.back() == DeploymentStep::restart;
    target = next_definition(std::move(app), was_restart ? nullptr : current);
  }
  return *deploy(*record, target,
                 {.id = "", .version = rollback_version_, .steps = steps_between(current, target)},
                 {.now = now, .force = true});
}

bool Marathon::stop_deployment(const std::string& deployment_id, WallTime now) {
  store(now);
  AppRecord* record = find_deployment(deployment_id);
  if (record != nullptr) cancel_deployment(*record, now);
  return record != nullptr;
}

ChangeResult Marathon::deploy(AppRecord& record, Definition target, Deployment plan,
                              const ChangeRequest& request) {
  const WallTime now = request.now;
  store(now);
  plan.id = make_uuid(outbox_.rng);
  if (record.deployment && !request.force) {
    const App& app = record.app();
    outbox_.emit(app, event_deployment_failed(app, plan, kLockedMessage, now));
    outbox_.emit(app, event_group_change_failed(plan.version, kLockedMessage, now));
    return Conflict{record.deployment->id};
  }
  if (record.deployment) cancel_deployment(record, now);
  forget_readiness(record);
  plan.original = current_definition(record);
  record.deleted = target == nullptr;
  if (target) record.target = std::move(target);
  record.deployment = std::move(plan);
  announce(record, now);
  pending_ = {.app_id = record.app().id, .version = record.deployment->version, .request = request};
  return Change{.deployment_id = record.deployment->id, .version = record.deployment->version};
}

void Marathon::announce(AppRecord& record, WallTime now) {
  const App& app = record.app();
  const Deployment& plan = *record.deployment;
  outbox_.emit(app, event_deployment_step("deployment_info", app, plan, plan.steps[0], now));
  if (record.deleted) {
    for (std::size_t i = 0; i < app.checks.size() && is_marathon_app(app); ++i) {
      outbox_.emit(app, event_of_app("remove_health_check_event", app.id, now));
    }
    record.schedules.clear();
  } else {
    schedule_checks(record, record.target, outbox_, now);
  }
  for (std::size_t i = 1; i < plan.steps.size(); ++i) {
    outbox_.emit(
        app, event_deployment_step("deployment_step_success", app, plan, plan.steps[i - 1], now));
    outbox_.emit(app, event_deployment_step("deployment_info", app, plan, plan.steps[i], now));
  }
}

void Marathon::store(WallTime now) {
  if (!pending_) return;
  const PendingChange change = *std::exchange(pending_, std::nullopt);
  AppRecord& record = apps_.at(change.app_id);
  const bool is_new = record.stored == nullptr;
  record.stored = current_definition(record);
  const App& app = record.app();
  outbox_.emit(app, event_group_changed(change.version, now));
  if (const ChangeRequest& request = change.request; !request.uri.empty()) {
    const char* pod_event = record.deleted ? "pod_deleted_event"
                            : is_new       ? "pod_created_event"
                                           : "pod_updated_event";
    outbox_.emit(app, app.containers.empty()
                          ? event_api_post(*record.target, request.client, request.uri, now)
                          : event_pod_change(pod_event, request.client, request.uri, now));
  }
  schedule(record, false, now);
}

void Marathon::cancel_deployment(AppRecord& record, WallTime now) {
  outbox_.emit(record.app(), event_deployment_failed(record.app(), *record.deployment,
                                                     "The upgrade has been cancelled", now));
  record.deployment.reset();
}

// ---- scheduling --------------------------------------------------------------------------------

void Marathon::schedule(AppRecord& record, bool check_scale, WallTime now) {
  InstanceLifecycle{record, outbox_, now}.remove_ended();
  if (!has_leader_ || (pending_ && pending_->app_id == record.app().id)) return;
  AppScheduler scheduler{record, outbox_, now};
  if (record.deployment) {
    scheduler.advance_deployment();
  } else if (check_scale) {
    scheduler.scale();
  }
}

void Marathon::advance(WallTime now) {
  if (pending_ && now >= pending_->request.now + kStoreMilliseconds * kMillisecond) store(now);
  if (!has_leader_) return;
  if (now >= next_reconciliation_) {
    next_reconciliation_ = now + wall_duration(options_.reconciliation_seconds);
    for (auto& [id, record] : apps_) {
      schedule(record, InstanceLifecycle{record, outbox_, now}.reconcile(), now);
    }
  }
  if (now >= next_scale_check_) {
    next_scale_check_ = now + wall_duration(kScaleCheckSeconds);
    for (auto& [id, record] : apps_) schedule(record, true, now);
  }
  std::erase_if(apps_, [](const auto& entry) {
    const AppRecord& record = entry.second;
    return record.deleted && !record.deployment && record.instances.empty();
  });
}

void Marathon::launch(const TaskRef& ref, const std::string& agent_id, Placement at, WallTime now) {
  AppRecord& record = apps_.at(ref.app_id);
  const auto instance = std::ranges::find(record.instances, ref.instance_id, &Instance::id);
  MUSTER_ASSERT(instance != record.instances.end() && instance->is_scheduled());
  InstanceLifecycle{record, outbox_, now}.launch(
      *instance, {.id = ref.task_id, .agent_id = agent_id, .at = std::move(at)});
}

void Marathon::update(const TaskRef& ref, const MesosStatus& status, std::size_t check) {
  if (Instance* instance = find_live(ref)) {
    AppRecord& record = apps_.at(ref.app_id);
    const bool check_scale =
        InstanceLifecycle{record, outbox_, status.time}.update(*instance, status, check);
    schedule(record, check_scale, status.time);
    return;
  }
  if (find_instance(ref) != nullptr) return;  // a late update of a task that has ended
  if (is_terminal(status.state)) {
    outbox_.events.push_back(event_unknown_instance_terminated(ref, status.time));
  } else if (status.state != MesosState::unreachable && status.state != MesosState::killing) {
    outbox_.orders.push_back({Order::Kind::kill, ref});  // an expunged task has returned
  }
}

// ---- checks ------------------------------------------------------------------------------------

std::vector<CheckJob> Marathon::due_checks(WallTime now) {
  std::vector<CheckJob> jobs;
  if (!has_leader_) return jobs;
  for (auto& [id, record] : apps_) collect_due_checks(record, now, jobs);
  return jobs;
}

void Marathon::record_result(const CheckJob& job, const std::optional<std::string>& failure,
                             WallTime now) {
  Instance* instance = find_live(job.task);
  if (instance == nullptr) return;
  record_check_result(*instance, job.check, failure, outbox_, now);
  schedule(apps_.at(job.task.app_id), false, now);
}

std::vector<CheckJob> Marathon::due_readiness_checks(WallTime now) {
  std::vector<CheckJob> jobs;
  if (!has_leader_) return jobs;
  for (auto& [id, record] : apps_) collect_due_readiness_checks(record, now, jobs);
  return jobs;
}

void Marathon::readiness_result(const CheckJob& job, unsigned status, WallTime now) {
  Instance* instance = find_live(job.task);
  if (instance == nullptr) return;
  AppRecord& record = apps_.at(job.task.app_id);
  record_readiness_result(record, *instance, status);
  schedule(record, false, now);
}

// ---- leader changes ----------------------------------------------------------------------------

void Marathon::discard_results(WallTime now) {
  store(now);
  for (auto& [id, record] : apps_) {
    forget_readiness(record);
    record.schedules.clear();
    for (Instance& instance : record.instances) {
      instance.earlier_results.clear();
      // The results of Mesos health checks survive, because they are part of the task status.
      std::erase_if(instance.results, [&instance](const auto& entry) {
        return !instance.app().checks[entry.first].by_mesos;
      });
    }
  }
  outbox_.events.clear();
}

void Marathon::abdicate(WallTime now) {
  discard_results(now);
  has_leader_ = false;
}

void Marathon::elect(WallTime now) {
  discard_results(now);
  has_leader_ = true;
  next_reconciliation_ =
      now + wall_duration(std::min(kInitialDelaySeconds, options_.reconciliation_seconds));
  next_scale_check_ = now + wall_duration(kInitialDelaySeconds);
  for (auto& [id, record] : apps_) {
    for (Instance& instance : record.instances) {
      recover_mesos_result(record, instance, now);
      if (!record.deployment || record.deleted || !instance.has_live_task()) continue;
      const bool is_new = instance.version() == record.deployment->version;
      instance.skips_wait =
          is_new ? instance.task->healthy == true : instance.goal != Goal::running;
    }
    if (record.deployment) {
      record.deployment->has_begun = false;  // so a restart stops its surplus again
      announce(record, now);
    }
    if (!record.deleted) {
      schedule_checks(record, record.target, outbox_, now);
      for (const Instance& instance : record.instances) {
        schedule_checks(record, instance.definition, outbox_, now);
      }
    }
    schedule(record, false, now);
  }
}

// ---- lookups -----------------------------------------------------------------------------------

const AppRecord* Marathon::find_app(const std::string& app_id) const {
  const auto found = apps_.find(app_id);
  return found == apps_.end() || found->second.deleted ? nullptr : &found->second;
}

const Instance* Marathon::find_instance(const TaskRef& ref) const {
  const auto app = apps_.find(ref.app_id);
  if (app == apps_.end()) return nullptr;
  const auto instance = std::ranges::find(app->second.instances, ref.instance_id, &Instance::id);
  return instance == app->second.instances.end() ? nullptr : &*instance;
}

Instance* Marathon::find_live(const TaskRef& ref) {
  const auto app = apps_.find(ref.app_id);
  if (app == apps_.end()) return nullptr;
  for (Instance& instance : app->second.instances) {
    if (instance.has_live_task() && instance.task->id == ref.task_id) return &instance;
  }
  return nullptr;
}

AppRecord* Marathon::find_deployment(const std::string& deployment_id) {
  for (auto& [id, record] : apps_) {
    if (record.deployment && record.deployment->id == deployment_id) return &record;
  }
  return nullptr;
}

std::vector<std::string> Marathon::take_events() {
  std::vector<std::string> events = std::exchange(outbox_.events, {});
  if (!has_leader_) events.clear();
  return events;
}

std::vector<Order> Marathon::take_orders() {
  return has_leader_ ? std::exchange(outbox_.orders, {}) : std::vector<Order>{};
}

}  // namespace muster::dev
