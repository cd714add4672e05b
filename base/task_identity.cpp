#include "base/task_identity.hpp"

#include <algorithm>

#include "base/app.hpp"
#include "base/app_name.hpp"
#include "base/marathon_id.hpp"
#include "base/policy_labels.hpp"

namespace muster {
namespace {

constexpr std::size_t kUuidVersionOffset = 14;
constexpr std::string_view kDecimalDigits = "0123456789";

std::string path_of_prefix(std::string_view prefix) {
  std::string path = '/' + std::string{prefix};
  std::ranges::replace(path, '_', '/');  // Marathon app IDs contain no underscores
  return path;
}

bool is_reversed_path(std::string_view name, std::string_view prefix) {
  if (name.size() != prefix.size() || name.empty()) return false;
  return !prefix.contains('_') ? name == prefix
                               : name == marathon_task_name(path_of_prefix(prefix));
}

bool ends_with_digit(std::string_view text) {
  return !text.empty() && kDecimalDigits.contains(text.back());
}

/// Returns true for `web-1` or `web1` with the prefix `web`.
bool is_numbered_instance(std::string_view name, std::string_view prefix) {
  if (prefix.empty() || !name.starts_with(prefix)) return false;
  name.remove_prefix(prefix.size());
  if (name.find_first_of("-_. ") == 0) name.remove_prefix(1);
  return !name.empty() && name.find_first_not_of(kDecimalDigits) == std::string_view::npos;
}

/// Infers the app of a task that has an ID of the form `APP.UUID` and no discovery name.
std::string inferred_app_id(std::string_view prefix, std::string_view name) {
  if (name.empty() || name.starts_with(prefix)) return path_of_prefix(prefix);
  if (ends_with_digit(prefix)) return '/' + std::string{name};  // the ID numbers the instances
  const bool name_adds_nothing =
      ends_with_digit(name) || prefix.ends_with(name) || name.contains(prefix);
  // Either part may be generic, as in `task.UUID` named `orders` or `orders.UUID` named `postgres`.
  return path_of_prefix(prefix) + (name_adds_nothing ? "" : '/' + std::string{name});
}

}  // namespace

bool is_marathon_task(const TaskId& id, std::string_view name) {
  const auto parts = parse_marathon_id(id);
  if (!parts) return false;
  // Marathon uses time-based UUIDs (version 1); most other schedulers use random ones.
  return parts->has_marker ||
         (parts->uuid[kUuidVersionOffset] == '1' && is_reversed_path(name, parts->path));
}

std::string app_id_of(const TaskId& id, std::string_view name, std::string_view discovery_name) {
  const auto parts = parse_marathon_id(id);
  const std::string_view dns_name = discovery_name.empty() ? name : discovery_name;
  if (!parts || parts->path.empty()) return '/' + std::string{dns_name};
  const std::string_view prefix = parts->path;
  if (parts->has_marker) {
    const std::string_view container = parts->container;
    return path_of_prefix(prefix) + (container.empty() ? "" : '/' + std::string{container});
  }
  if (dns_name == prefix || is_reversed_path(dns_name, prefix) ||
      is_numbered_instance(dns_name, prefix)) {
    return path_of_prefix(prefix);
  }
  return discovery_name.empty() ? inferred_app_id(prefix, name) : '/' + std::string{discovery_name};
}

std::string app_id_of(const Task& task) {
  return app_id_of(task.id, task.name, task.discovery_name);
}

bool has_declared_app(const Task& task) {
  return is_marathon_task(task.id, task.name) ||
         (!task.discovery_name.empty() &&
          !is_numbered_instance(task.discovery_name, task_prefix(task.id)));
}

const std::string& app_name_of(const Task& task) {
  const bool use_task_name = task.discovery_name.empty() || is_marathon_task(task.id, task.name);
  return use_task_name ? task.name : task.discovery_name;
}

std::optional<std::int64_t> marathon_start_ms(const TaskId& id, std::string_view name) {
  if (!is_marathon_task(id, name) || is_restarted_task(id)) return std::nullopt;
  return uuid_time_ms(id);
}

std::string_view group_of(const Task& task, std::string_view network) {
  const auto label = task.edge_labels->find(group_key(network));
  return label == task.edge_labels->end() ? std::string_view{} : label->second;
}

}  // namespace muster
