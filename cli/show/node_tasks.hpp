#pragma once

#include <string>

#include "api/cluster.hpp"
#include "cli/ask.hpp"

namespace muster::cli {

/// Returns the tasks on the node with this IP address or Mesos agent ID. The list is empty only for
/// a member of the cluster, so that a mistyped address does not pass for an idle node.
Result<api::Tasks, AskError> fetch_node_tasks(const Target& target, const std::string& node);

}  // namespace muster::cli
