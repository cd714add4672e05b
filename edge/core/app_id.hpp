#pragma once

#include <string>

#include "base/task.hpp"

namespace muster::edge {

/// Returns the ID of the app that a task belongs to, such as "/shop/web".
///
/// Marathon encodes the app ID in its task IDs. For other schedulers, the app is the task's DNS
/// name (the discovery name, or else the task name), unless the task ID has the form `APP.UUID` and
/// APP identifies the app better.
std::string app_id_of(const Task& task);

}  // namespace muster::edge
