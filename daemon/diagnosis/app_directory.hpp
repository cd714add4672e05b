#pragma once

#include <string>
#include <string_view>

#include "base/app_name.hpp"
#include "daemon/apps/findings.hpp"
#include "daemon/queries/task_index.hpp"
#include "lb/io/balancer.hpp"

// Finds apps in the cluster view. These functions do not decode the tasks of other apps.
namespace muster::daemon {

/// Returns the tasks of the app, sorted by key.
TaskList tasks_of_app(const TaskIndex& index, AppName name);

/// A diagnosis of more tasks or backends must first wait in Queue::queries, because it occupies the
/// control thread, and keeps its decoded tasks while it waits for other nodes.
inline constexpr std::size_t kMaxDiagnosedItems = 500;
/// Returns true if the app or its VIPs exceed kMaxDiagnosedItems. `balancer` may be null.
bool is_large_app(const TaskIndex& index, const lb::Balancer* balancer, const AppName& name);

/// Returns the ID of an app whose labels list the virtual host, or an empty string.
std::string app_with_host(const TaskIndex& index, std::string_view host);

}  // namespace muster::daemon
