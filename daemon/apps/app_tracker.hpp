#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/time.hpp"
#include "daemon/apps/app_fact.hpp"

namespace muster::daemon {

/// The instances of one app, and their history as far as this node has seen it.
struct TrackedApp {
  /// A task that is out of service, or has an invalid label.
  struct ImpairedTask {
    Reason reason = Reason::ok;
    bool is_faulty = false;  // its state is not a normal part of a deployment
    AgentId agent = {};
    TimePoint changed_at = {};
  };

  /// The recent kills of tasks that failed their health check.
  struct HealthKills {
    std::uint64_t count = 0;
    TimePoint first = {};
    TimePoint last = {};
    std::uint64_t generations = 0;  // that were killed, each a replacement of the previous one
    std::set<TaskKey> replacements = {};  // the tasks of the next generation
    bool had_started = false;             // a killed task was past its grace period

    /// A deployment also kills unhealthy tasks, but not their replacements. Forced deployments can
    /// do so to tasks that are still starting.
    bool is_loop() const { return count >= 3 && generations >= (had_started ? 2U : 3U); }
  };

  /// Returns true if tasks are missing, but not because the app has lost all of them.
  bool may_await_deployment() const {
    return tasks == usable && tasks < configured && (is_up || !has_served);
  }
  /// Without the scheduler's number, the tasks that start or stop do not count.
  std::uint64_t wanted() const { return configured ? *configured : usable + faulty; }

  std::map<std::string, std::int64_t> tasks_by_name = {};
  std::map<VipLabel, std::int64_t> vips = {};  // with their task counts; kept while it has no task
  std::vector<VipLabel> ended_task_vips = {};  // of the task that ended last
  bool has_kept_vip = false;                   // when it last dropped a VIP, it kept another one
  std::map<TaskKey, ImpairedTask> impaired = {};
  std::set<std::string> edge_groups = {};        // of the latest usable task
  std::optional<std::uint32_t> configured = {};  // by the scheduler; 0 after a deletion
  bool is_deleted = false;
  TimePoint configured_at = {};
  std::uint64_t tasks = 0;
  std::uint64_t usable = 0;
  std::uint64_t healthy = 0;  // usable, and known to pass a health check
  std::uint64_t faulty = 0;
  bool is_up = false;  // it has a usable instance
  bool has_served = false;
  bool may_have_served = false;  // before this daemon started
  bool was_up_briefly = false;   // before its latest outage
  bool is_relaunched =
      false;  // the latest usable task continues an instance, so it is no new release
  TimePoint up_or_down_since = {};
  TimePoint stable_until = TimePoint::min();  // when it last went down after more than a brief run
  std::optional<TimePoint> incomplete_since = {};  // since when instances are missing
  TimePoint progress_at = {};                      // when a task last became usable
  TimePoint changed_at = {};
  TimePoint shrunk_at = {};                      // when a task last stopped being usable
  TimePoint route_failed_at = TimePoint::min();  // when requests last failed despite usable tasks
  /// When each usable task became so, oldest first. Assumes that the oldest task ends first.
  std::vector<TimePoint> usable_since = {};
  std::vector<TimePoint> recoveries =
      {};  // the last two times that an unhealthy task ended an outage
  HealthKills health_kills = {};
};

/// Keeps a TrackedApp for each app, also after its last task has ended. The cost of apply() is
/// proportional to the changes.
class AppTracker {
 public:
  /// How long an app without tasks is kept if the scheduler does not want any.
  static constexpr Duration kRetention{600'000};
  /// Above this number of unsettled apps, those without tasks are not kept.
  static constexpr std::size_t kMaxUnsettled = 10'000;
  static constexpr std::size_t kMaxFormerVips = 10'000;
  /// Exceeds the delay of facts from other nodes.
  static constexpr std::chrono::seconds kSettleTime{15};
  /// Failures that are further apart are no loop. Marathon's backoff is up to 5 minutes.
  static constexpr std::chrono::seconds kMaxLoopPeriod{360};

  /// Returns the reason of a task's first label error, or Reason::ok.
  using LabelCheck = std::function<Reason(const Task&)>;
  void apply(const ClusterDelta& delta, const LabelCheck& check_labels, TimePoint now);
  /// Takes the result of Scheduler::instance_counts().
  void set_configured(const std::map<std::string, std::optional<std::uint32_t>>& counts,
                      TimePoint now);
  /// Adds a current fact to the history of its app.
  void observe(const AppFact& fact, TimePoint now);
  void expire(TimePoint now);

  const std::map<std::string, TrackedApp>& apps() const noexcept { return apps_; }
  /// Returns the IDs of the apps with missing instances or impaired tasks.
  const std::set<std::string>& unsettled() const noexcept { return unsettled_; }
  /// Returns the IDs of the apps whose tasks declare the VIP, or else of those that last did.
  /// `vip` is the result of vip_label().
  std::vector<std::string> apps_of(const std::string& vip) const;
  /// Returns the IDs of the apps that have a task with this name, as app_name_of() returns it.
  std::vector<std::string> apps_named(const std::string& name) const;

 private:
  void add(const std::string& id, TimePoint now);
  void index_vips(const std::string& id, TrackedApp& app);
  void unindex_vips(const std::string& id, const TrackedApp& app);
  void update(const std::string& id, TrackedApp& app, TimePoint now);

  std::map<std::string, TrackedApp> apps_;
  std::set<std::string> unsettled_;
  /// The task counts of TrackedApp::vips, by VIP and app.
  std::map<std::pair<std::string, std::string>, std::int64_t> apps_by_vip_;
  std::map<std::string, std::string> former_apps_;  // by the VIP that they no longer declare
  /// Pairs of a task name and an app ID, except where the ID follows from the name.
  std::set<std::pair<std::string, std::string>> irregular_names_;
  bool has_complete_state_ = false;
  bool has_configured_ = false;
};

}  // namespace muster::daemon
