#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "dev/marathon/marathon_checks.hpp"
#include "dev/marathon/marathon_model.hpp"

namespace muster::dev {

/// Assigns a unique service port to each port without one, as Marathon does when it stores an app.
void assign_service_ports(std::vector<App>& apps);

/// The time from a deployment's first event until the API shows the new definition.
inline constexpr unsigned kStoreMilliseconds = 20;

/// The circumstances of a request that changes an app.
struct ChangeRequest {
  WallTime now = 0;
  bool force = false;  // cancels the app's deployment, instead of failing
  /// The request's path, if Marathon announces it in an api_post_event or a pod's event.
  std::string uri = {};
  std::string client = {};  // its IP address
};

struct Change {
  std::string deployment_id;
  std::string version;
};

/// The app is locked by a deployment.
struct Conflict {
  std::string deployment_id;
};

using ChangeResult = Result<Change, Conflict>;

/// The emulated Marathon, which makes all scheduling decisions. It is deterministic and without
/// I/O: times are passed in, and IDs derive from the seed. Events and orders accumulate until they
/// are taken. Like the emulated master, it shares no code with muster's parser.
class Marathon {
 public:
  Marathon(std::uint64_t seed, WallTime now, MarathonOptions options = {});

  // Changes. Each starts a deployment, whose work begins when the change has been stored.
  /// Creates or updates an app. It gets a new version, unless it is new and already has one.
  ChangeResult put(App app, const ChangeRequest& request);
  /// These three require that the app exists.
  ChangeResult scale(const std::string& app_id, unsigned instances, const ChangeRequest& request);
  ChangeResult restart(const std::string& app_id, const ChangeRequest& request);
  ChangeResult remove(const std::string& app_id, const ChangeRequest& request);
  /// Stops these tasks of an existing app, and reduces its instances by their number.
  ChangeResult kill_and_scale(const std::string& app_id, std::vector<std::string> task_ids,
                              const ChangeRequest& request);
  /// Cancels a deployment and deploys what it replaced. Returns nothing if the ID is unknown.
  std::optional<Change> roll_back(const std::string& deployment_id, WallTime now);
  /// Cancels a deployment and leaves the instances as they are. Returns false if the ID is unknown.
  bool stop_deployment(const std::string& deployment_id, WallTime now);
  /// Stores the last change without waiting for kStoreMilliseconds.
  void store(WallTime now);

  /// Does the work that is due by `now`. Call it many times a second.
  void advance(WallTime now);

  // Reports from the Mesos agents.
  /// Records the launch of a scheduled instance.
  void launch(const TaskRef& ref, const std::string& agent_id, Placement at, WallTime now);
  /// Applies a status update. `status.healthy` is set only for Mesos health checks, and covers all
  /// containers of a pod. `check` is the index of the check whose result caused the update.
  void update(const TaskRef& ref, const MesosStatus& status, std::size_t check = 0);

  // Health and readiness checks. Results for a task that has ended are ignored.
  std::vector<CheckJob> due_checks(WallTime now);
  /// `failure` holds the cause if the check failed.
  void record_result(const CheckJob& job, const std::optional<std::string>& failure, WallTime now);
  std::vector<CheckJob> due_readiness_checks(WallTime now);
  /// `status` is the HTTP status of the task's response, or 0 if there was none.
  void readiness_result(const CheckJob& job, unsigned status, WallTime now);

  // Leader changes.
  /// Discards what a leader keeps only in memory: check results and unsent events.
  void discard_results(WallTime now);
  /// Like discard_results(), and also suspends all scheduling until elect().
  void abdicate(WallTime now);
  /// Starts a new leader, which restarts the checks and resumes the deployments.
  void elect(WallTime now);
  bool has_leader() const noexcept { return has_leader_; }

  const MarathonOptions& options() const noexcept { return options_; }
  /// Includes deleted apps whose tasks are still stopping.
  const std::map<std::string, AppRecord>& apps() const noexcept { return apps_; }
  /// Returns null if the app is unknown or deleted.
  const AppRecord* find_app(const std::string& app_id) const;
  /// Ignores the task ID. Returns null if the instance is unknown.
  const Instance* find_instance(const TaskRef& ref) const;
  std::vector<std::string> take_events();
  /// Returns nothing while there is no leader.
  std::vector<Order> take_orders();

 private:
  /// A change that was announced, but is not stored yet.
  struct PendingChange {
    std::string app_id;
    std::string version;
    ChangeRequest request;
  };

  std::string next_version(WallTime now);
  void assign_ports(App& app) const;
  /// `target` is null to delete the app. Fails if the app is locked.
  ChangeResult deploy(AppRecord& record, Definition target, Deployment plan,
                      const ChangeRequest& request);
  void announce(AppRecord& record, WallTime now);
  void cancel_deployment(AppRecord& record, WallTime now);
  AppRecord* find_deployment(const std::string& deployment_id);
  /// Returns the instance if `ref` names its current task, and that task has not ended.
  Instance* find_live(const TaskRef& ref);
  /// Advances the app's deployment. If it has none, `check_scale` corrects the instance count.
  void schedule(AppRecord& record, bool check_scale, WallTime now);

  MarathonOptions options_;
  Outbox outbox_;
  std::map<std::string, AppRecord> apps_;
  std::optional<PendingChange> pending_;
  bool has_leader_ = true;
  std::string rollback_version_;
  WallTime last_version_;
  WallTime next_reconciliation_ = 0;
  WallTime next_scale_check_ = 0;
};

}  // namespace muster::dev
