#include "dev/marathon/marathon_scheduler.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include "dev/marathon/marathon_checks.hpp"
#include "dev/marathon/marathon_json.hpp"

namespace muster::dev {

namespace {

/// Scaling down stops the instances with the lowest rank first.
int scale_down_rank(const Instance& instance) noexcept {
  if (instance.is_in(MesosState::unreachable)) return 0;
  if (!instance.task) return 1;
  if (instance.is_in(MesosState::staging)) return 2;
  if (instance.is_in(MesosState::starting)) return 3;
  return instance.is_in(MesosState::running) ? 4 : 5;
}

/// A restart stops these instances first. It ignores Marathon's own checks and readiness.
bool lacks_mesos_health(const Instance& instance) noexcept {
  return mesos_check(instance.app()) != nullptr &&
         !(instance.task && instance.task->healthy == true);
}

std::size_t excess(std::size_t count, std::size_t limit) noexcept {
  return count > limit ? count - limit : 0;
}

}  // namespace

void AppScheduler::advance_deployment() {
  if (!record_.deployment) return;
  Deployment& deployment = *record_.deployment;
  const DeploymentStep step = deployment.steps.back();
  const bool is_complete = step == DeploymentStep::stop      ? advance_stop()
                           : step == DeploymentStep::restart ? advance_restart(deployment)
                                                             : advance_scale(deployment);
  deployment.has_begun = true;
  lifecycle_.remove_ended();
  if (!is_complete) return;
  const App& app = record_.app();
  if (step == DeploymentStep::stop) {
    outbox_.emit(app, event_of_app("app_terminated_event", app.id, now_));
  }
  outbox_.emit(app, event_deployment_step("deployment_step_success", app, deployment, step, now_));
  outbox_.emit(app, event_deployment_success(app, deployment, now_));
  record_.deployment.reset();
}

void AppScheduler::scale() {
  const App& app = record_.app();
  const std::size_t target = record_.deleted ? 0 : app.instances;
  std::vector<Instance*> wanted = wanted_instances();
  if (wanted.size() > target) {
    if (!app.kills_oldest_first) std::ranges::reverse(wanted);
    std::ranges::stable_sort(wanted, {}, [&app](const Instance* instance) {
      const WallTime staged = instance->task ? instance->task->staged : 0;
      return std::pair{scale_down_rank(*instance), app.kills_oldest_first ? staged : -staged};
    });
    for (std::size_t i = 0; i < wanted.size() - target; ++i) lifecycle_.stop(*wanted[i]);
  }
  for (std::size_t count = wanted.size(); count < target; ++count) lifecycle_.start();
  lifecycle_.remove_ended();
}

bool AppScheduler::advance_scale(Deployment& deployment) {
  if (wanted_instances().size() < record_.app().instances) deployment.starts_instances = true;
  for (Instance* instance : wanted_instances()) {
    if (std::ranges::count(deployment.tasks_to_kill, instance->ref().task_id) > 0) {
      lifecycle_.stop(*instance);
    }
  }
  scale();
  if (stopping_count() > 0) return false;
  return !deployment.starts_instances ||
         std::ranges::all_of(wanted_instances(),
                             [this](const Instance* instance) { return is_available(*instance); });
}

bool AppScheduler::advance_stop() {
  for (Instance& instance : record_.instances) {
    if (instance.goal != Goal::decommissioned) lifecycle_.stop(instance);
  }
  return stopping_count() == 0;
}

void AppScheduler::begin_restart(Deployment& deployment) {
  const App& app = record_.app();
  const std::size_t present = wanted_instances().size();
  const auto minimum =
      static_cast<unsigned>(std::ceil(app.instances * app.minimum_health_capacity));
  deployment.capacity = static_cast<unsigned>(app.instances * (1 + app.maximum_over_capacity));
  std::size_t surplus = excess(present, minimum);
  if (minimum == deployment.capacity && present >= minimum) {
    // The strategy leaves no room for a new instance, so one of its limits has to give way.
    if (app.resident) {
      ++surplus;
    } else {
      ++deployment.capacity;
    }
  }
  stop_old(surplus);
}

bool AppScheduler::advance_restart(Deployment& deployment) {
  if (!deployment.has_begun) begin_restart(deployment);
  std::size_t started = 0;
  std::size_t available = 0;
  for (Instance& instance : record_.instances) {
    if (is_old(instance)) {
      // A restart does not relaunch old instances, or wait for lost ones.
      const bool is_down = !instance.has_live_task() || instance.task->inactive;
      if (instance.goal == Goal::running && is_down) lifecycle_.stop(instance);
    } else if (instance.is_wanted()) {
      ++started;
      if (!is_available(instance)) continue;
      ++available;
      if (!std::exchange(instance.has_replaced, true)) stop_old(1);
    }
  }
  const std::size_t target = record_.app().instances;
  if (available >= target) stop_old(record_.instances.size());
  const std::size_t others = wanted_instances().size() - started + stopping_count();
  for (; started < target && started + others < deployment.capacity; ++started) lifecycle_.start();
  return available >= target && others == 0;
}

void AppScheduler::stop_old(std::size_t count) {
  std::vector<Instance*> old = wanted_instances();
  std::erase_if(old, [this](const Instance* instance) { return !is_old(*instance); });
  std::ranges::stable_partition(
      old, [](const Instance* instance) { return lacks_mesos_health(*instance); });
  for (std::size_t i = 0; i < std::min(count, old.size()); ++i) lifecycle_.stop(*old[i]);
}

bool AppScheduler::is_old(const Instance& instance) const {
  return instance.version() != record_.app().version;
}

bool AppScheduler::is_available(const Instance& instance) const {
  if (has_readiness_check(record_, instance) && instance.ready != true) return false;
  return instance.is_in(MesosState::running) &&
         (instance.skips_wait || task_health(instance) == true);
}

std::vector<Instance*> AppScheduler::wanted_instances() {
  std::vector<Instance*> wanted;
  for (Instance& instance : record_.instances) {
    if (instance.is_wanted()) wanted.push_back(&instance);
  }
  return wanted;
}

std::size_t AppScheduler::stopping_count() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(record_.instances, [](const Instance& instance) {
        return instance.goal != Goal::running && instance.has_live_task() && !instance.skips_wait &&
               !instance.is_in(MesosState::unreachable);
      }));
}

}  // namespace muster::dev
