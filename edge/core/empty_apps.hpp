#pragma once

// Apps keep their routes without instances. The cluster state does not show an app without tasks,
// so each edge node saves these apps in a file next to HAProxy's configuration.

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
  bool suspended = false;     // scaled to zero instances
  bool has_app_list = false;  // the apps of this framework's Marathon are known
};

struct EmptyApp {
  FrameworkId framework;
  std::string id;
  std::string name;
  /// Has the labels and ports of the app's last task. Task::app is set if Marathon listed the app.
  std::shared_ptr<const Task> source;
  bool suspended = false;
  std::optional<std::chrono::sys_seconds> empty_since = {};
};

/// Returns Marathon's labels for the task's app, or else the task's own labels.
const Labels& labels_of(const Task& task);

/// Returns the contents of kEmptyAppsFile: one line of `key=value` words for each app.
std::string empty_apps_text(const std::vector<EmptyApp>& apps);
/// Skips incomplete lines and unknown keys.
std::vector<EmptyApp> read_empty_apps(std::string_view text);

}  // namespace muster::edge
