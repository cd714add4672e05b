#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/app_name.hpp"
#include "base/task.hpp"

namespace muster::daemon {

/// The information about apps that only their scheduler has. Control thread only.
class Scheduler {
 public:
  enum class Connection : std::uint8_t {
    unconfigured,  // on all nodes
    unreachable,
    connected,  // through this node or another
  };

  virtual ~Scheduler() = default;

  virtual Connection connection() const = 0;
  /// Parses an `app` parameter, taking into account apps that have no tasks.
  virtual AppName parse_app(const std::string& text) const = 0;
  /// Returns the app's definition, or null. The result is valid until the next update.
  virtual const MarathonApp* find_app(const FrameworkId& framework,
                                      const std::string& id) const = 0;
  /// Returns true if the app is known to be scaled to zero instances.
  virtual bool is_suspended(const FrameworkId& framework, const std::string& id) const = 0;
  /// Returns all such apps. The definitions are valid until the next update.
  virtual std::vector<std::pair<FrameworkId, const MarathonApp*>> suspended_apps() const = 0;
  /// Returns the last known number of instances of each app, by ID.
  virtual std::map<std::string, std::optional<std::uint32_t>> instance_counts() const = 0;
  /// Selects the apps whose tasks fail or do not launch, and returns the explanations that the
  /// scheduler has given for them so far. Only the node that queries the scheduler has any.
  virtual std::map<std::string, std::string> explain_launches(
      const std::set<std::string>& apps) = 0;
  /// Returns the apps that are part of a deployment, but have no launch queued. They are known only
  /// while explain_launches() has selected an app.
  virtual std::set<std::string> unqueued_apps() const = 0;
  /// Returns true if find_app() knows the apps of this framework.
  virtual bool has_app_list(const FrameworkId& framework) const = 0;
  /// Returns why the scheduler's checks exclude the task from new connections, or an empty string.
  virtual std::string health_reason(const TaskKey& key) const = 0;
  /// Adds the health_reason(), unless that is empty.
  void add_health_reason(const TaskKey& key, std::map<TaskKey, std::string>& reasons) const {
    if (std::string reason = health_reason(key); !reason.empty()) reasons[key] = std::move(reason);
  }
  /// Returns the unready tasks whose deployment was canceled, so that no check will admit them.
  virtual std::set<TaskKey> canceled_tasks() const = 0;
  /// Returns true if the task fails a check after its grace period, but is pending so that it
  /// remains a last resort.
  virtual bool is_failing_last_resort(const TaskKey& key) const = 0;
  /// Returns the total number of instances that the apps of these tasks should have, if known.
  virtual std::optional<std::size_t> configured_instances(
      std::span<const std::shared_ptr<const Task>> tasks) const = 0;
};

}  // namespace muster::daemon
