#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/marathon_news.hpp"
#include "marathon/core/documents.hpp"
#include "marathon/core/readiness.hpp"

namespace muster::marathon {

/// Converts one Marathon's responses to updates of app definitions and task health.
///
/// - unhealthy: a check failed most recently. This persists until the next result, even across
/// leader changes.
/// - healthy: all checks succeeded most recently. This also persists while a result is missing.
/// - pending: a check has no result, and the task started under the current leader. A task that
/// waits for its readiness check is pending, too. It outlasts a leader change if other tasks serve.
/// - no result otherwise, so the task receives traffic. A new leader starts without results, and a
/// missing result never removes an active backend.
class HealthTracker {
 public:
  /// A new leader's task lists are withheld for this long, because it may still load its state.
  static constexpr Duration kLeaderWarmup{30'000};

  /// `known` contains the results that this node or another watcher published earlier.
  HealthTracker(FrameworkId framework, std::vector<CheckedTask> known);

  /// Applies the app list. The first update is a snapshot; later updates contain changes.
  ///
  /// `interrupted` means that the leader may have changed since the previous list. The leader is
  /// considered unchanged if a known result is still present.
  MarathonUpdate apply_all(std::vector<App> apps, bool interrupted, TimePoint now = {});
  /// Applies the response for one app.
  MarathonUpdate apply(App app, TimePoint now = {});
  /// Removes an app that no longer exists.
  MarathonUpdate remove(const std::string& id);
  /// Admits all pending tasks. Called after a long Marathon outage.
  MarathonUpdate release_pending();

  std::size_t apps() const noexcept { return apps_.size(); }
  /// Apps with pending tasks. They are polled, because a lost event would block those tasks.
  const std::set<std::string>& pending() const noexcept { return pending_; }
  /// The subset of pending() that waits for readiness checks, for which Marathon sends no events.
  const std::set<std::string>& awaiting_readiness() const noexcept { return awaiting_readiness_; }
  /// The number of tasks with a result.
  std::size_t checked() const noexcept { return checked_; }

 private:
  struct TaskEntry {
    CheckedTask result;  // of the health checks alone; Health::unchecked if there is none
    Readiness readiness;
    bool is_new = false;             // the task started under the current leader
    std::int64_t first_success = 0;  // changes when the leader changes
    std::int64_t staged_at = 0;
    std::optional<CheckedTask> published;  // the result in the last update
    bool exempt = false;                   // the last update listed the task as exempt
  };
  struct AppEntry {
    std::optional<MarathonApp> definition;  // as last published
    std::optional<MarathonAppStatus> status;
    std::map<TaskId, TaskEntry> tasks;
    bool task_list_published = false;
  };

  MarathonUpdate new_update() const;
  bool is_same_leader(const std::vector<App>& apps, bool interrupted) const;
  bool matches_inherited_results(const std::vector<App>& apps) const;
  void apply(App app, TimePoint now, MarathonUpdate& update);
  CheckedTask update_task(TaskEntry& entry, const AppTask& task, const App& app,
                          Readiness::Context context);
  void remove_tasks(const std::map<TaskId, TaskEntry>& tasks, MarathonUpdate& update);
  void remove_app(const std::string& id, const AppEntry& app, MarathonUpdate& update);
  void publish_task_list(const std::string& id, AppEntry& app, MarathonUpdate& update) const;
  void publish_deleted_apps(MarathonUpdate& update);
  TaskEntry new_entry(const AppTask& task) const;
  CheckedTask evaluate(const TaskEntry& before, const AppTask& task, const App& app) const;
  void publish(TaskEntry& entry, CheckedTask result, bool app_has_checks, MarathonUpdate& update);

  const FrameworkId framework_;
  std::map<TaskId, CheckedTask> inherited_;  // cleared after the first app list
  std::map<std::string, AppEntry> apps_;
  std::set<std::string> pending_;
  std::set<std::string> awaiting_readiness_;
  std::set<std::string> deleted_;  // apps whose empty task lists are withheld
  TimePoint warmup_end_{};
  bool warming_up_ = false;  // as of the latest response
  std::size_t checked_ = 0;
  bool has_snapshot_ = false;
  bool new_leader_ = false;         // the list being applied is a leader's first
  std::int64_t baseline_time_ = 0;  // the newest time in that list; later tasks are new
};

bool is_empty(const MarathonUpdate& update) noexcept;

}  // namespace muster::marathon
