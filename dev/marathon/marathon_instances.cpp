#include "dev/marathon/marathon_instances.hpp"

#include <algorithm>
#include <array>
#include <cstdio>

#include "dev/apps/task_group.hpp"
#include "dev/marathon/marathon_checks.hpp"
#include "dev/marathon/marathon_json.hpp"
#include "dev/mesos/master_state.hpp"

namespace muster::dev {

namespace {

// A task that ran this long did not fail at startup, so the launch delay starts over.
constexpr double kStableSeconds = 20;

std::string_view condition_of(const InstanceTask& task) noexcept {
  switch (task.state) {
    case MesosState::staging:
      return "Provisioned";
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
      return task.inactive ? "UnreachableInactive" : "Unreachable";
  }
  return "Unknown";
}

/// Returns a version 1 UUID (RFC 9562, section 5.1), which holds the time in 100 ns since 1582.
std::string time_uuid(Rng& rng, WallTime now) {
  constexpr std::uint64_t kTicksUntil1970 = 0x01B21DD213814000;
  const std::uint64_t ticks = kTicksUntil1970 + static_cast<std::uint64_t>(now) / 100;
  std::array<char, 20> time{};
  std::snprintf(
      time.data(), time.size(), "%08x-%04x-1%03x", static_cast<unsigned>(ticks & 0xFFFFFFFF),
      static_cast<unsigned>(ticks >> 32 & 0xFFFF), static_cast<unsigned>(ticks >> 48 & 0xFFF));
  return time.data() + make_uuid(rng).substr(18);
}

}  // namespace

void InstanceLifecycle::start() {
  auto instance = std::ranges::find_if(record_.instances, [](const Instance& candidate) {
    return candidate.goal == Goal::stopped && !candidate.has_live_task();
  });
  if (instance == record_.instances.end()) {
    std::string uuid = time_uuid(outbox_.rng, now_);
    std::string id = task_id(record_.app().id, uuid, 1);
    id.resize(id.rfind("._app."));
    instance = record_.instances.insert(
        instance, {.id = std::move(id), .uuid = std::move(uuid), .definition = record_.target});
  } else {
    for (const auto& [check, result] : std::exchange(instance->results, {})) {
      instance->earlier_results.push_back(result);
    }
    instance->definition = record_.target;
    instance->goal = Goal::running;
    instance->launch_after = 0;
    instance->launch_delay_seconds = 0;
  }
  outbox_.emit(instance->app(), event_instance(*instance, "Scheduled", now_));
  outbox_.orders.push_back({Order::Kind::launch, instance->ref()});
}

void InstanceLifecycle::stop(Instance& instance) {
  const bool keeps_volume = instance.task && record_.app().resident && !record_.deleted;
  instance.goal = keeps_volume ? Goal::stopped : Goal::decommissioned;
  if (instance.is_in(MesosState::unreachable)) {
    // A kill cannot reach the task now, and follows when its agent returns.
    if (keeps_volume) return;
    expunge(instance);
    emit_condition(instance);
    return;
  }
  outbox_.orders.push_back({Order::Kind::kill, instance.ref()});
  if (instance.task) emit_condition(instance);  // a new goal repeats the current condition
}

void InstanceLifecycle::launch(Instance& instance, InstanceTask task) {
  ++instance.incarnation;
  instance.task = std::move(task);
  instance.task->staged = now_;
  instance.ready.reset();
  instance.next_readiness_check = 0;
  emit_condition(instance);
}

bool InstanceLifecycle::update(Instance& instance, const MesosStatus& status, std::size_t check) {
  InstanceTask& task = *instance.task;
  const bool changed = task.state != status.state;
  const bool returned = changed && task.state == MesosState::unreachable;
  const bool lost = changed && status.state == MesosState::unreachable;
  const bool was_replaced = task.inactive;
  task.state = status.state;
  if (!status.networks.empty()) task.addresses = status.networks.front().addresses;
  if (!task.running && status.state == MesosState::running) task.running = now_;
  if (returned) task.inactive = false;
  if (lost) {
    task.addresses.clear();
    task.unreachable_since = now_;
    task.inactive = is_overdue(instance, instance.app().inactive_after_seconds);
  }
  emit_status(instance, status, check);
  if (changed) emit_condition(instance);
  update_mesos_health(instance, status);

  if (is_terminal(task.state)) {
    if (instance.goal == Goal::running) schedule_relaunch(instance);
    return true;
  }
  if (lost && (instance.goal == Goal::decommissioned ||
               is_overdue(instance, instance.app().expunge_after_seconds))) {
    expunge(instance);
    return true;
  }
  if (returned && instance.goal != Goal::running) {
    outbox_.orders.push_back({Order::Kind::kill, instance.ref()});
  }
  return task.inactive != was_replaced;
}

bool InstanceLifecycle::reconcile() {
  bool needs_replacement = false;
  for (Instance& instance : record_.instances) {
    if (!instance.is_in(MesosState::unreachable)) continue;
    if (!instance.task->inactive && is_overdue(instance, instance.app().inactive_after_seconds)) {
      instance.task->inactive = needs_replacement = true;
      emit_status(instance, {.state = MesosState::unreachable});
      emit_condition(instance);
    }
    if (is_overdue(instance, instance.app().expunge_after_seconds)) {
      expunge(instance);
      emit_condition(instance);
    }
  }
  return needs_replacement;
}

void InstanceLifecycle::remove_ended() {
  std::erase_if(record_.instances, [](const Instance& instance) {
    return instance.goal == Goal::decommissioned && !instance.has_live_task();
  });
}

void InstanceLifecycle::emit_condition(const Instance& instance) {
  outbox_.emit(instance.app(), event_instance(instance, condition_of(*instance.task), now_));
}

void InstanceLifecycle::emit_status(const Instance& instance, const MesosStatus& status,
                                    std::size_t check) {
  for (const TaskUpdate& update :
       instance_updates(instance.app(), instance.task->id, status, check)) {
    outbox_.emit(instance.app(), event_status(instance, update.task_id, status.message, now_));
  }
}

void InstanceLifecycle::update_mesos_health(Instance& instance, const MesosStatus& status) {
  const App& app = instance.app();
  const AppHealthCheck* check = mesos_check(app);
  if (check == nullptr) return;
  InstanceTask& task = *instance.task;
  const bool is_running = status.state == MesosState::running;
  if (is_running && !status.healthy) return;
  const std::optional<bool> health = is_running ? status.healthy : std::nullopt;
  // An app's instance is forgotten at once. A pod's instance outlives its first container.
  const bool is_forgotten = instance.goal == Goal::decommissioned && is_terminal(status.state) &&
                            app.containers.size() < 2;
  if (std::exchange(task.healthy, health) != health && !is_forgotten) {
    outbox_.emit(app, event_health_changed(instance, health, now_));
  }
  if (!status.healthy || !is_marathon_app(app)) return;
  record_check_result(instance, static_cast<std::size_t>(check - app.checks.data()),
                      *status.healthy ? std::nullopt : std::optional<std::string>{""}, outbox_,
                      now_);
}

void InstanceLifecycle::schedule_relaunch(Instance& instance) {
  const App& app = instance.app();
  double& delay = instance.launch_delay_seconds;
  if (now_ - instance.task->staged >= wall_duration(kStableSeconds)) delay = 0;
  if (instance.task->state != MesosState::killed) {
    delay = std::min(delay == 0 ? app.backoff_seconds : delay * app.backoff_factor,
                     app.max_launch_delay_seconds);
    instance.launch_after = now_ + wall_duration(delay);
  }
  outbox_.orders.push_back({Order::Kind::launch, instance.ref()});
}

bool InstanceLifecycle::is_overdue(const Instance& instance, double seconds) const {
  return instance.app().replaces_unreachable &&
         now_ - instance.task->unreachable_since >= wall_duration(seconds);
}

void InstanceLifecycle::expunge(Instance& instance) {
  instance.goal = Goal::decommissioned;
  instance.task->state = MesosState::killed;
}

}  // namespace muster::dev
