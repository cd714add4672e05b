#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/rng.hpp"
#include "dev/apps/app.hpp"
#include "dev/apps/task_plan.hpp"
#include "dev/mesos/master_model.hpp"

/// The state of the emulated Marathon: apps, instances and health check results. Like the emulated
/// master, it shares no code with muster's parser.
namespace muster::dev {

/// "2015-04-02T09:37:00.596Z"
std::string marathon_time(WallTime time);
/// Returns `web.instance-UUID` for `web.instance-UUID._app.2`. A replacement task has the same
/// instance ID.
std::string instance_id(const std::string& task_id);
/// Assigns a unique service port to each port without one, as Marathon does when it stores an app.
void assign_service_ports(std::vector<App>& apps);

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

/// Deterministic and without I/O: times are passed in, and IDs derive from the seed. Formatted
/// events accumulate until take_events().
class Marathon {
 public:
  struct Instance {
    std::string task_id;
    std::string agent_id;
    std::string version;  // the app version at launch
    Placement at;
    MesosState state = MesosState::staging;
    std::vector<std::string> addresses;
    WallTime staged = 0;
    std::optional<WallTime> running;             // when the task started running
    std::map<std::size_t, CheckResult> results;  // by index in App::checks
    std::optional<bool> ready = {};              // the readiness result in the current deployment
    WallTime next_readiness_check = 0;
  };
  struct Deployment {
    std::string id;
    std::string version;
    std::vector<std::string> steps;  // "StartApplication", "ScaleApplication"
  };
  /// The health check schedule of one app version.
  struct CheckSchedule {
    std::vector<WallTime> next;  // due times, parallel to App::checks
  };
  struct AppRecord {
    App app;                 // the current version and the target number of instances
    std::string configured;  // the version of the last change other than scaling
    std::map<std::string, Instance> instances;       // by instance id
    std::map<std::string, CheckSchedule> schedules;  // by version
    std::optional<Deployment> deployment;
    bool removed = false;  // deleted, but instances are still stopping
  };
  /// A check that is due.
  struct Job {
    std::string app_id;
    std::string task_id;
    std::size_t check = 0;
  };

  explicit Marathon(std::uint64_t seed) : rng_{seed} {}

  // Called by the launcher.
  void add_app(App app, WallTime now);
  /// Returns the app's new version.
  std::string scale(const std::string& app_id, unsigned instances, WallTime now);
  /// Deletes the app once its last instance has been expunged.
  void remove(const std::string& app_id, WallTime now);
  void launch(const std::string& app_id, const std::string& task_id, const std::string& agent_id,
              Placement at, WallTime now);
  /// Applies a Mesos status update. `status.healthy` is set only for Mesos health checks.
  void update(const std::string& task_id, const MesosStatus& status);
  /// Removes an instance that will not be restarted.
  void expunge(const std::string& task_id, WallTime now);

  // Health checks.
  std::vector<Job> due_checks(WallTime now);
  /// Records a check's result; `failure` holds the cause if it failed. Returns true if the task has
  /// failed too often and must be killed.
  bool record_result(const Job& job, const std::optional<std::string>& failure, WallTime now);
  /// Emulates a leader change: discards Marathon's check results and restarts the schedule.
  void discard_results(WallTime now);
  /// Like health_of(), but ignores results inherited from the instance's previous task.
  std::optional<bool> healthy(const std::string& task_id) const;

  // Readiness checks.
  std::vector<Job> due_readiness_checks(WallTime now);
  /// `status` is the HTTP status of the task's response, or 0 if there was none.
  void readiness_result(const Job& job, unsigned status, WallTime now);

  const std::map<std::string, AppRecord>& apps() const noexcept { return apps_; }
  std::vector<std::string> take_events();

 private:
  struct Found {
    AppRecord* app;
    Instance* instance;  // null if the instance now has another task
  };
  Found find(const std::string& task_id);
  void schedule_checks(AppRecord& record, WallTime now);
  void deploy(AppRecord& record, std::vector<std::string> steps, WallTime now);
  void end_deployment_if_done(AppRecord& record, WallTime now);
  void end_deployment(AppRecord& record, WallTime now);
  void drop_if_gone(AppRecord& record, WallTime now);

  Rng rng_;
  std::map<std::string, AppRecord> apps_;
  std::vector<std::string> events_;
};

/// Returns whether all active checks pass, or nothing while any of them has no result.
std::optional<bool> health_of(const App& app, const Marathon::Instance& instance);

/// Returns true if the current deployment checks this instance's readiness.
bool has_readiness_check(const Marathon::AppRecord& record, const Marathon::Instance& instance);

}  // namespace muster::dev
