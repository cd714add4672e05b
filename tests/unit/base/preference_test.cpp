#include "base/preference.hpp"

#include <doctest/doctest.h>

using namespace muster;

TEST_CASE("the preference of a task follows from its state, checks, host and exclusion") {
  enum class Host : std::uint8_t { up, down, agent_lost };
  struct Row {
    TaskState state;
    Health by_mesos;
    Health by_marathon;
    Host host;
    TaskPreference expected;
  };
  using enum Health;
  constexpr TaskState kRunning = TaskState::running;
  constexpr TaskState kKilling = TaskState::killing;
  const Row rows[] = {
      {kRunning, unchecked, unchecked, Host::up, TaskPreference::serving},
      {kRunning, healthy, healthy, Host::up, TaskPreference::serving},
      {kRunning, unchecked, healthy, Host::agent_lost, TaskPreference::agent_unreachable},
      {kRunning, unchecked, pending, Host::up, TaskPreference::waiting},
      {kRunning, healthy, pending, Host::up, TaskPreference::waiting},
      {kKilling, healthy, unchecked, Host::up, TaskPreference::stopping},
      {kRunning, healthy, unchecked, Host::down, TaskPreference::host_down},
      // A failing task is never a last resort.
      {kRunning, unhealthy, unchecked, Host::up, TaskPreference::never},
      {kRunning, healthy, unhealthy, Host::up, TaskPreference::never},
      {kRunning, unhealthy, pending, Host::up, TaskPreference::never},
      {kRunning, pending, unchecked, Host::up, TaskPreference::never},
      {kKilling, unchecked, unhealthy, Host::up, TaskPreference::never},
      {kRunning, unchecked, unhealthy, Host::agent_lost, TaskPreference::never},
      // Waiting for Marathon removes no last resort.
      {kKilling, unchecked, pending, Host::up, TaskPreference::stopping},
      {kRunning, unchecked, pending, Host::agent_lost, TaskPreference::waiting},
      {kRunning, unchecked, pending, Host::down, TaskPreference::host_down},
      {kKilling, unchecked, pending, Host::down, TaskPreference::never},
      {kKilling, healthy, unchecked, Host::down, TaskPreference::never},
      {TaskState::staging, unchecked, pending, Host::up, TaskPreference::never},
      {TaskState::killed, healthy, healthy, Host::up, TaskPreference::never},
  };
  for (const Row& row : rows) {
    CAPTURE(&row - rows);
    Task task;
    task.state = row.state;
    task.health = row.by_mesos;
    task.health_by_marathon = row.by_marathon;
    task.host_down = row.host != Host::up;
    task.agent_unreachable = row.host == Host::agent_lost;
    CHECK(preference_of(task) == row.expected);
    for (const auto exclusion : {Exclusion::drained, Exclusion::replaced, Exclusion::superseded}) {
      task.exclusion = exclusion;
      CHECK(preference_of(task) == TaskPreference::never);
    }
  }
}
