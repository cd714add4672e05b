#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/marathon_news.hpp"
#include "marathon/core/documents.hpp"
#include "marathon/core/readiness.hpp"
#include "marathon/core/task_checks.hpp"

namespace muster::marathon {

/// Converts one Marathon's responses to updates of app definitions and task results.
///
/// Marathon stops listing a task before it ends, for example when its app is deleted. The task then
/// keeps its result until Mesos has ended it; see forget_ended_tasks().
class HealthTracker {
 public:
  /// `known` contains the results that this node or another watcher published earlier.
  HealthTracker(FrameworkId framework, std::vector<CheckedTask> known);

  /// Applies the app list. The first update is a snapshot; later updates contain changes.
  /// `interrupted` means that the leader may have changed since the previous response.
  MarathonUpdate apply_all(std::vector<App> apps, bool interrupted, TimePoint now = {});
  /// Applies the response for one app.
  MarathonUpdate apply(App app, TimePoint now = {});
  /// Removes an app that no longer exists.
  MarathonUpdate remove(const std::string& id);
  /// Takes effect with the next response for the deployment's apps.
  void end_deployment(std::string id, DeploymentOutcomes::Outcome outcome) {
    outcomes_.add(std::move(id), outcome);
  }
  /// Removes the results of the tasks that neither Marathon nor Mesos lists.
  MarathonUpdate forget_ended_tasks(const std::function<bool(const TaskKey&)>& is_in_mesos);

  std::size_t apps() const noexcept { return apps_.size(); }
  bool has_app(const std::string& id) const { return apps_.contains(id); }
  /// Apps with tasks that await their first health check, whose event could be lost.
  const std::set<std::string>& pending() const noexcept { return pending_; }
  /// Apps with readiness checks in progress, for which Marathon sends no events.
  const std::set<std::string>& awaiting_readiness() const noexcept { return awaiting_readiness_; }
  /// Apps that are part of a deployment.
  const std::set<std::string>& deploying() const noexcept { return deploying_; }
  /// The number of tasks with a result.
  std::size_t checked() const noexcept { return checked_; }

 private:
  /// Versions that no task has are dropped above this number. They are kept until then, because
  /// Marathon relaunches an instance with its own version.
  static constexpr std::size_t kMaxVersions = 32;

  struct TaskEntry {
    TaskChecks checks;
    std::optional<CheckedTask> published;  // the result in the last update
  };
  using Tasks = std::map<TaskId, TaskEntry>;
  struct AppEntry {
    std::optional<MarathonApp> definition;  // as last published
    std::optional<MarathonAppStatus> status;
    std::map<Version, CheckSet> versions;
    /// For the versions of running tasks whose definition this tracker has never seen.
    std::map<Version, bool> version_has_results;
    Tasks tasks;
  };

  MarathonUpdate new_update() const;
  void apply(App app, bool interrupted, TimePoint now, MarathonUpdate& update);
  static void remember_versions(const App& app, AppEntry& entry);
  static TaskChecks::Context context_of(const AppTask& task, const AppEntry& entry,
                                        const Readiness::Context& response);
  void unlist(Tasks& tasks);
  void remove_app(const std::string& id, AppEntry& app, MarathonUpdate& update);
  void publish(TaskEntry& entry, std::optional<CheckedTask> result, MarathonUpdate& update);

  const FrameworkId framework_;
  std::map<std::string, AppEntry> apps_;
  Tasks unlisted_;  // published tasks that Marathon does not list
  DeploymentOutcomes outcomes_;
  std::set<std::string> pending_;
  std::set<std::string> awaiting_readiness_;
  std::set<std::string> deploying_;
  std::size_t checked_ = 0;
  bool has_snapshot_ = false;
};

bool is_empty(const MarathonUpdate& update) noexcept;

}  // namespace muster::marathon
