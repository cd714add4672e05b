#include "base/preference.hpp"

namespace muster {

TaskPreference preference_of(const Task& task) noexcept {
  const bool is_stopping = task.state == TaskState::killing;
  if (task.state != TaskState::running && !is_stopping) return TaskPreference::never;
  if (task.exclusion != Exclusion::none) return TaskPreference::never;
  // Mesos reports a passed check immediately, and hides failures in the grace period. A task that
  // waits for a Mesos check has therefore not passed it.
  if (task.health == Health::pending || health_of(task) == Health::unhealthy) {
    return TaskPreference::never;
  }
  if (is_stopping) return task.host_down ? TaskPreference::never : TaskPreference::stopping;
  if (task.host_down && !task.agent_unreachable) return TaskPreference::host_down;
  // A partition that hides the agent from Mesos usually fails Marathon's checks too.
  if (task.health_by_marathon == Health::pending) return TaskPreference::waiting;
  return task.agent_unreachable ? TaskPreference::agent_unreachable : TaskPreference::serving;
}

}  // namespace muster
