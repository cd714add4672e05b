#pragma once

// The identity of a task: its app, its start time and its policy groups.
//
// These functions use only fields that every release replicates, so all nodes agree on the results.
// mesos/core adds the facts that only Mesos has: Task::started_ms and the group labels.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/task.hpp"

namespace muster {

/// Returns true if the ID and name follow Marathon's conventions. The ID is the app path
/// (`shop_web.`) and a version 1 UUID. The name is the reversed path (`web.shop`), or a container
/// name in a pod.
bool is_marathon_task(const TaskId& id, std::string_view name);

/// Returns the ID of a task's app, which is unique within the framework.
///
/// - Marathon: the path in the task ID, `/shop/web`. Each container of a pod is an app.
/// - Other schedulers: the discovery name, or else the task name. If the task ID has the form
///   `APP.UUID`, APP unites numbered names such as `web-1` and `web-2`.
std::string app_id_of(const TaskId& id, std::string_view name, std::string_view discovery_name);
std::string app_id_of(const Task& task);

/// Returns true if the scheduler has stated the app, through a Marathon task ID or a discovery
/// name. Otherwise app_id_of() infers it from a name that unrelated services may share.
bool has_declared_app(const Task& task);

/// Returns the app's name for reports: `web.shop` for a Marathon app.
const std::string& app_name_of(const Task& task);

/// Returns the Unix time, in milliseconds, at which Marathon created the task. Returns nothing for
/// other schedulers, and for a restarted instance, which keeps the UUID of its first task.
std::optional<std::int64_t> marathon_start_ms(const TaskId& id, std::string_view name);

/// Returns the value of MUSTER_GROUP on one of the task's networks, or an empty string.
std::string_view group_of(const Task& task, std::string_view network);

}  // namespace muster
