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

/// The emulated Marathon: what it knows of apps, and what it finds out by its own checks. Like the
/// emulated master it shares nothing with the parser that reads it.
namespace muster::dev {

/// "2015-04-02T09:37:00.596Z"
std::string marathon_time(WallTime time);
/// Of `web.instance-UUID._app.2` that without `._app.2`: a replacement has the same.
std::string instance_id(const std::string& task_id);
/// Gives each port that has none a service port of its own, as Marathon does when it stores apps.
void assign_service_ports(std::vector<App>& apps);

/// What one check has found of one instance. It is in the leader's memory, and nowhere else.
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

/// Deterministic and sans-io: times come in as arguments, ids from the seed. Events are kept until
/// take_events(), each as the stream sends it.
class Marathon {
 public:
  struct Instance {
    std::string task_id;
    std::string agent_id;
    std::string version;  // of the app when this task was launched
    Placement at;
    MesosState state = MesosState::staging;
    std::vector<std::string> addresses;
    WallTime staged = 0;
    std::optional<WallTime> running;             // since then
    std::map<std::size_t, CheckResult> results;  // by the check's place in the app
    std::optional<bool> ready = {};              // the readiness result in the current deployment
    WallTime next_readiness_check = 0;
  };
  struct Deployment {
    std::string id;
    std::string version;
    std::vector<std::string> steps;  // "StartApplication", "ScaleApplication"
  };
  /// The checks of one version of an app, which begin together.
  struct Rounds {
    std::vector<WallTime> next;  // parallel to App::checks
  };
  struct AppRecord {
    App app;  // `version` is that of its last change, `instances` what is wanted
    std::string configured;
    std::map<std::string, Instance> instances;  // by instance id
    std::map<std::string, Rounds> rounds;       // by version
    std::optional<Deployment> deployment;
    bool removed = false;  // its last instances are ending
  };
  /// A check to do now.
  struct Job {
    std::string app_id;
    std::string task_id;
    std::size_t check = 0;
  };

  explicit Marathon(std::uint64_t seed) : rng_{seed} {}

  // What the launcher does.
  void add_app(App app, WallTime now);
  /// Returns the app's new version.
  std::string scale(const std::string& app_id, unsigned instances, WallTime now);
  /// It goes once its last instance has.
  void remove(const std::string& app_id, WallTime now);
  void launch(const std::string& app_id, const std::string& task_id, const std::string& agent_id,
              Placement at, WallTime now);
  /// Mesos tells it of a task; `healthy` only if Mesos checks that.
  void update(const std::string& task_id, const MesosStatus& status);
  /// The instance is not wanted any more, and its task is over.
  void expunge(const std::string& task_id, WallTime now);

  // Its own checks, in marathon_checks.cpp.
  std::vector<Job> due(WallTime now);
  /// A result, `failure` saying why it is bad. True: the task has failed too often and is to be
  /// killed.
  bool result(const Job& job, const std::optional<std::string>& failure, WallTime now);
  /// Another leader: it knows of no result, and begins its checks anew.
  void lose_results(WallTime now);
  /// All checks have found this very task good; nothing while one has not asked it.
  std::optional<bool> healthy(const std::string& task_id) const;

  // Readiness checks, in marathon_readiness.cpp.
  std::vector<Job> due_readiness_checks(WallTime now);
  /// `status` is the HTTP status of the task's response, or 0 if there was none.
  void readiness_result(const Job& job, unsigned status, WallTime now);

  const std::map<std::string, AppRecord>& apps() const noexcept { return apps_; }
  std::vector<std::string> take_events();

 private:
  struct Found {
    AppRecord* app;
    Instance* instance;  // null if it has another task by now
  };
  Found find(const std::string& task_id);
  void begin_rounds(AppRecord& record, WallTime now);
  void deploy(AppRecord& record, std::vector<std::string> steps, WallTime now);
  void end_deployment_if_done(AppRecord& record, WallTime now);
  void end_deployment(AppRecord& record, WallTime now);
  void drop_if_gone(AppRecord& record, WallTime now);
  void note(AppRecord& record, Instance& instance, std::size_t check, const CheckResult& before,
            WallTime now);

  Rng rng_;
  std::map<std::string, AppRecord> apps_;
  std::vector<std::string> events_;
};

/// Whether all checks that are run have a result and all are good; nothing while one has none.
std::optional<bool> health_of(const App& app, const Marathon::Instance& instance);

/// Returns true if the current deployment checks this instance's readiness.
bool has_readiness_check(const Marathon::AppRecord& record, const Marathon::Instance& instance);

}  // namespace muster::dev
