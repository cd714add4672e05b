#include "daemon/queries/rollout.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <iterator>
#include <set>

#include "base/task_identity.hpp"
#include "base/task_origin.hpp"
#include "base/text.hpp"
#include "gossip/core/types.hpp"

namespace muster::daemon {
namespace {

/// A new task can appear this much older, because the scheduler runs on another host.
constexpr std::int64_t kClockSkewSeconds = 2;

std::string unready_reason(const Task& task) {
  if (task.exclusion != Exclusion::none) return "is " + std::string{to_string(task.exclusion)};
  if (task.host_down) return "is on an unreachable agent";
  if (task.state == TaskState::killing) {
    return is_from_mesos(task) ? "is being killed" : "has a DNS name without records";
  }
  if (task.state != TaskState::running) return "is not running yet";
  const Health health = health_of(task);
  return health == Health::pending     ? "is waiting for a successful health or readiness check"
         : health == Health::unhealthy ? "is unhealthy"
                                       : "";
}

std::string too_old_reason(const Task& task, const RolloutGoal& goal) {
  if (goal.since <= 0) return {};
  const auto created = goal.start_times->find(task);
  if (!created) return "has no known start time";
  return *created + kClockSkewSeconds < goal.since ? "was created before the given time" : "";
}

/// Returns a hint if the tasks belong to several frameworks, and an empty string otherwise.
std::string framework_hint(const AppTasks& tasks) {
  std::set<std::string> names;
  for (const auto& task : tasks) names.insert(task->framework_name);
  if (names.size() < 2) return {};
  return "; the name matches tasks of several frameworks (" + join(names) +
         "), so select one with --framework";
}

}  // namespace

AppTasks counted_tasks(const AppTasks& tasks, std::optional<std::size_t> instances) {
  const auto is_excluded = [](const auto& task) { return task->host_down && is_replaced(*task); };
  if (instances == 0U && std::ranges::all_of(tasks, is_excluded)) return {};
  AppTasks reachable;
  std::ranges::copy_if(tasks, std::back_inserter(reachable),
                       [](const auto& task) { return !task->host_down && !is_replaced(*task); });
  return reachable.empty() ? tasks : reachable;
}

std::string unfinished_reason(const AppTasks& tasks, const std::string& app,
                              const RolloutGoal& goal) {
  if (tasks.empty() && goal.instances != 0U) return "no task is named " + app;
  std::size_t unready = 0;
  std::string first_new;
  std::string first_old;
  for (const auto& task : tasks) {
    std::string reason = unready_reason(*task);
    if (reason.empty()) reason = too_old_reason(*task, goal);
    if (reason.empty()) continue;
    ++unready;
    // A new task that is not ready holds up the replacement of the old ones, so it is named first.
    std::string& first = too_old_reason(*task, goal).empty() ? first_new : first_old;
    if (first.empty()) first = task->id.str() + ' ' + reason;
  }
  if (unready > 0) {
    const bool are_all_old = std::ranges::all_of(tasks, [&goal](const auto& task) {
      return marathon_start_ms(task->id, task->name) && !too_old_reason(*task, goal).empty();
    });
    if (are_all_old) first_old.insert(0, "no new task has started; see Marathon's /v2/queue: ");
    return (first_new.empty() ? first_old : first_new) + " (" + std::to_string(unready) + " of " +
           plural(tasks.size(), "task") + " not ready)" + framework_hint(tasks);
  }
  const auto required = goal.instances ? goal.instances : goal.configured_instances;
  if (required && *required != tasks.size()) {
    return app + " has " + plural(tasks.size(), "task") +
           (goal.instances ? ", expected " : ", but Marathon expects ") +
           std::to_string(*required) + framework_hint(tasks);
  }
  return {};
}

std::string digest_of(const AppTasks& tasks) {
  std::string all;
  const auto add = [&all](std::string_view text) { all.append(text) += '\n'; };
  for (const auto& task : tasks) {
    add(task->framework_id.str());
    add(task->id.str());
    add(to_string(task->state));
    add(to_string(health_of(*task)));
    for (const TaskPort& port : task->ports) {
      for (const Endpoint& endpoint : port.endpoints) add(to_string(endpoint));
      for (const VipLabel& vip : port.vips) {
        add(host_text(vip));
        add(std::to_string(vip.port.number()));
      }
    }
  }
  std::array<char, 16> digits{};
  const auto end =
      std::to_chars(digits.data(), digits.data() + digits.size(), gossip::hash_text(all), 16).ptr;
  return {digits.data(), end};
}

}  // namespace muster::daemon
