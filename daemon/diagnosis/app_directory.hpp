#pragma once

#include <string>
#include <string_view>

#include "base/app_name.hpp"
#include "cluster/core/table.hpp"
#include "daemon/apps/findings.hpp"
#include "daemon/queries/task_index.hpp"

// Finds apps in the cluster view. These functions decode only the tasks that they return.
namespace muster::daemon {

/// Returns the tasks of the app, sorted by key.
TaskList tasks_of_app(const TaskIndex& index, AppName name);

/// Returns the ID of an app whose labels list the virtual host, or an empty string.
std::string app_with_host(const cluster::Table& view, std::string_view host);

}  // namespace muster::daemon
