#pragma once

#include <cstdint>

#include "base/task.hpp"

namespace muster {

/// The order in which VIPs, DNS and the ingress prefer tasks, best first. The best class that has a
/// member receives all new connections. The classes between `serving` and `never` are last resorts.
enum class TaskPreference : std::uint8_t {
  serving,
  /// Mesos has lost the task's agent. The task was healthy and its host is up, so it probably
  /// works.
  agent_unreachable,
  /// Marathon has not reported the first health check, or a passed readiness check. Marathon kills
  /// an old task as soon as it sees its successor pass, which is before muster can know.
  waiting,
  /// The task is being killed, but may still listen.
  stopping,
  /// The task was healthy, but its host is unreachable or has rebooted.
  host_down,
  /// The task fails a check, is drained, replaced or not running, or is stopping on a lost host.
  never,
};

TaskPreference preference_of(const Task& task) noexcept;

constexpr bool is_last_resort(TaskPreference preference) noexcept {
  return preference != TaskPreference::serving && preference != TaskPreference::never;
}

}  // namespace muster
