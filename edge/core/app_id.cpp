#include "edge/core/app_id.hpp"

#include <algorithm>
#include <string_view>

#include "base/text.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kInstanceMarker = ".instance-";
constexpr std::size_t kUuidLength = 36;

/// Returns the container name of a pod's task, or an empty string. Pod task IDs have the form
/// `shop_pod.instance-<uuid>.web`, and app task IDs `shop_web.instance-<uuid>._app.1`.
std::string_view container_of(const TaskId& task) {
  const std::string_view id = task.str();
  const std::size_t mark = id.rfind(kInstanceMarker);
  if (mark == std::string_view::npos) return {};
  const std::size_t end = mark + kInstanceMarker.size() + kUuidLength;
  if (id.size() <= end + 1 || id[end] != '.') return {};
  const std::string_view rest = id.substr(end + 1, id.find('.', end + 1) - end - 1);
  return rest.starts_with('_') ? std::string_view{} : rest;
}

/// Marathon can run under any framework name. It names the tasks of /shop/web `web.shop`.
bool is_marathon_task(const Task& task, std::string_view name, std::string_view prefix) {
  const bool has_marker = task.id.str().size() > prefix.size() + 1 + kUuidLength;
  if (has_marker || ascii_lower(task.framework_name).find("marathon") != std::string::npos)
    return true;
  std::string reversed;
  for (const std::string_view part : split(prefix, "_")) {
    reversed.insert(0, std::string{part} + (reversed.empty() ? "" : "."));
  }
  return reversed == name;
}

/// Returns true if the name, rather than the task ID prefix, is likely common to all instances.
bool name_identifies_app(const Task& task, std::string_view name, std::string_view prefix) {
  if (name.starts_with(prefix)) return false;  // `web-1` with the ID `web.UUID`
  const bool numbered = prefix.back() >= '0' && prefix.back() <= '9';
  return !task.discovery_name.empty() || (numbered && !name.empty());
}

}  // namespace

std::string app_id_of(const Task& task) {
  if (task.app) return task.app->id;
  const std::string& name = task.discovery_name.empty() ? task.name : task.discovery_name;
  std::string id{task_prefix(task.id)};
  if (id.empty() || (!is_marathon_task(task, name, id) && name_identifies_app(task, name, id))) {
    return '/' + name;
  }
  std::ranges::replace(id, '_', '/');  // Marathon app IDs contain no underscores
  if (const std::string_view container = container_of(task.id); !container.empty()) {
    id.append("/").append(container);
  }
  return '/' + id;
}

}  // namespace muster::edge
