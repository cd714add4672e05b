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
#include "daemon/diagnosis/reasons.hpp"

namespace muster::daemon {

/// The instances of one app, and their history as far as this node has seen it.
struct TrackedApp {
  /// A task that is out of service, or has an invalid label.
  struct ImpairedTask {
    Reason reason = Reason::ok;
    bool is_faulty = false;  // its state is not a normal part of a deployment
    AgentId agent = {};
  };

  /// Without the scheduler's number, the tasks that start or stop do not count.
  std::uint64_t wanted() const { return configured ? *configured : usable + faulty; }

  std::map<std::string, std::int64_t> tasks_by_name = {};
  std::map<VipLabel, std::int64_t> vips = {};  // with their task counts; kept until a task starts
  std::map<TaskKey, ImpairedTask> impaired = {};
  std::optional<std::uint32_t> configured = {};  // by the scheduler; 0 after a deletion
  std::uint64_t tasks = 0;
  std::uint64_t usable = 0;
  std::uint64_t faulty = 0;
  bool is_up = false;  // it has a usable instance
  bool has_served = false;
  TimePoint up_or_down_since = {};
  std::optional<TimePoint> incomplete_since = {};  // since when instances are missing
  TimePoint progress_at = {};                      // when a task last became usable
  TimePoint changed_at = {};
};

/// Keeps a TrackedApp for each app, also after its last task has ended. The cost of apply() is
/// proportional to the changes.
class AppTracker {
 public:
  /// How long an app without tasks is kept if the scheduler does not want any.
  static constexpr Duration kRetention{600'000};
  /// Above this number of unsettled apps, those without tasks are not kept.
  static constexpr std::size_t kMaxUnsettled = 10'000;

  /// Returns the reason of a task's first label error, or Reason::ok.
  using LabelCheck = std::function<Reason(const Task&)>;
  void apply(const ClusterDelta& delta, const LabelCheck& check_labels, TimePoint now);
  /// Takes the result of Scheduler::instance_counts().
  void set_configured(const std::map<std::string, std::optional<std::uint32_t>>& counts,
                      TimePoint now);
  /// Adds an app whose tasks may have ended before this node saw them.
  void add(const std::string& id, TimePoint now);
  void expire(TimePoint now);

  const std::map<std::string, TrackedApp>& apps() const noexcept { return apps_; }
  /// Returns the IDs of the apps with missing instances or impaired tasks.
  const std::set<std::string>& unsettled() const noexcept { return unsettled_; }
  /// Returns the IDs of the apps whose tasks declare the VIP, or else of those that last did.
  /// `vip` is the result of vip_label().
  std::vector<std::string> apps_of(const std::string& vip) const;

 private:
  void unindex_vips(const std::string& id, const TrackedApp& app);
  void update(const std::string& id, TrackedApp& app, TimePoint now);

  std::map<std::string, TrackedApp> apps_;
  std::set<std::string> unsettled_;
  /// The task counts of TrackedApp::vips, by VIP and app.
  std::map<std::pair<std::string, std::string>, std::int64_t> apps_by_vip_;
  bool has_complete_state_ = false;
  bool has_configured_ = false;
};

}  // namespace muster::daemon
