#pragma once

// Apps keep their routes without instances. The cluster state shows neither an app without tasks,
// nor whether an unhealthy app has served before. Each edge node therefore saves these apps in a
// file next to HAProxy's configuration.

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/task.hpp"

namespace muster::edge {

inline constexpr std::string_view kEmptyAppsFile = "empty_apps";
/// Further apps lose their routes with their last task. Each one occupies an HAProxy backend.
inline constexpr std::size_t kMaxEmptyApps = 10'000;

/// Marathon's information about an app. `definition` is null if Marathon does not list the app.
struct ScheduledApp {
  const MarathonApp* definition = nullptr;
  bool suspended = false;  // scaled to zero instances
};

/// The state that outlives an app's tasks.
struct AppMemory {
  /// The source of the app's labels and ports: one of its current tasks, or else its last one.
  std::shared_ptr<const Task> source;
  bool from_marathon = false;  // Marathon has listed the app, and decides when it is gone
  bool has_served = false;
  bool suspended = false;
  std::optional<std::chrono::sys_seconds> empty_since = {};
};

struct EmptyApp {
  FrameworkId framework;
  std::string id;
  std::string name;
  AppMemory memory;
};

/// Returns Marathon's labels for the task's app, or else the task's own labels.
const Labels& labels_of(const Task& task);

/// Returns the contents of kEmptyAppsFile: one line of `key=value` words for each app.
std::string empty_apps_text(const std::vector<EmptyApp>& apps);
/// Skips incomplete lines and unknown keys.
std::vector<EmptyApp> read_empty_apps(std::string_view text);

}  // namespace muster::edge
