#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/rng.hpp"
#include "dev/apps/app.hpp"
#include "dev/apps/task_plan.hpp"
#include "dev/mesos/master_model.hpp"

/// The data of the emulated Marathon: apps, instances and deployments. "App" includes pods.
namespace muster::dev {

/// "2015-04-02T09:37:00.596Z"
std::string marathon_time(WallTime time);

constexpr WallTime wall_duration(double seconds) noexcept {
  return static_cast<WallTime>(seconds * 1e9);
}

/// The settings that a real Marathon takes from its command line.
struct MarathonOptions {
  /// Mesos reports TASK_KILLING. Without this feature, a task is TASK_RUNNING until it exits.
  bool task_killing = true;
  double reconciliation_seconds = 600;
};

/// One version of an app. Each instance keeps the version that it was created with.
struct AppVersion {
  App app;
  std::string configured;  // the version of the last change other than scaling
  std::string scaled;      // the version of the last change other than a restart
};
using Definition = std::shared_ptr<const AppVersion>;

/// Identifies an instance and one of its tasks.
struct TaskRef {
  std::string app_id;
  std::string instance_id;
  std::string task_id;  // of a pod's first container; empty before the first launch
};

/// The history of one health check on one instance. Marathon keeps it only in the leader's memory.
struct CheckResult {
  std::optional<WallTime> first_success;
  std::optional<WallTime> last_success;
  std::optional<WallTime> last_failure;
  std::string last_failure_cause;
  unsigned consecutive_failures = 0;

  bool alive() const noexcept {
    return last_success && (!last_failure || *last_success > *last_failure);
  }
};

/// What Marathon wants an instance to do.
enum class Goal : std::uint8_t {
  running,
  stopped,         // keeps its ID and its persistent volume for a later launch
  decommissioned,  // is forgotten when its task has ended
};

/// The task that an instance was last launched with.
struct InstanceTask {
  std::string id;
  std::string agent_id;
  Placement at;
  MesosState state = MesosState::staging;
  std::vector<std::string> addresses = {};
  WallTime staged = 0;
  std::optional<WallTime> running = {};  // when the task started running
  std::optional<bool> healthy = {};      // as Mesos reports it
  WallTime unreachable_since = 0;
  bool inactive = false;  // unreachable for so long that it no longer counts as an instance
};

struct Instance {
  std::string id;    // "web.instance-UUID"
  std::string uuid;  // the last part of `id`
  Definition definition;
  Goal goal = Goal::running;
  unsigned incarnation = 0;  // the number of launches
  std::optional<InstanceTask> task = {};
  WallTime launch_after = 0;  // the end of the launch delay
  double launch_delay_seconds = 0;

  std::map<std::size_t, CheckResult> results = {};  // by index in App::checks
  std::vector<CheckResult> earlier_results = {};    // of a resident instance's earlier versions

  // The instance's part in the current deployment.
  std::optional<bool> ready = {};
  WallTime next_readiness_check = 0;
  bool has_replaced = false;  // an old instance was stopped in exchange for it
  bool skips_wait = false;    // a new leader found it stopping, or healthy according to Mesos

  const App& app() const noexcept { return definition->app; }
  const std::string& version() const noexcept { return definition->app.version; }
  TaskRef ref() const { return {app().id, id, task ? task->id : std::string{}}; }
  bool is_in(MesosState state) const noexcept { return task && task->state == state; }
  bool has_live_task() const noexcept { return task && !is_terminal(task->state); }
  /// Returns true if the instance waits for a launch.
  bool is_scheduled() const noexcept { return goal == Goal::running && !has_live_task(); }
  /// Returns true if the instance counts toward its app's `instances`.
  bool is_wanted() const noexcept { return goal == Goal::running && !(task && task->inactive); }
};

enum class DeploymentStep : std::uint8_t { start, scale, restart, stop };

struct Deployment {
  std::string id;
  std::string version;
  std::vector<DeploymentStep> steps;  // the last one does all the work
  Definition original = {};           // what a rollback restores; null if the app is new
  bool has_begun = false;
  bool starts_instances = false;  // otherwise, a scaling does not wait for health checks
  unsigned capacity = 0;          // the limit of old plus new instances in a restart
  std::vector<std::string> tasks_to_kill = {};  // a scaling stops these first
};

/// The health check schedule of one app version.
struct CheckSchedule {
  Definition definition;
  std::vector<WallTime> next;  // due times, parallel to App::checks
};

struct AppRecord {
  Definition target;     // the latest version; never null
  bool deleted = false;  // the record remains while instances are stopping
  /// The version that the API shows, which follows `target` after a moment. Null means 404.
  Definition stored;
  std::vector<Instance> instances;  // in the order of their creation
  std::vector<CheckSchedule> schedules;
  std::optional<Deployment> deployment;

  const App& app() const noexcept { return target->app; }
  /// Returns true if /v2/apps shows the app.
  bool is_listed() const noexcept { return stored && is_marathon_app(stored->app); }
};

/// A request to the Mesos agents.
struct Order {
  enum class Kind : std::uint8_t { launch, kill, kill_unhealthy };
  Kind kind;
  TaskRef task;
};

/// Collects the effects of Marathon's decisions, and supplies their random IDs.
struct Outbox {
  Rng rng;
  std::vector<std::string> events = {};
  std::vector<Order> orders = {};

  /// Drops the events of apps that imitate another scheduler.
  void emit(const App& app, std::string event) {
    if (app.id_template.empty()) events.push_back(std::move(event));
  }
};

}  // namespace muster::dev
