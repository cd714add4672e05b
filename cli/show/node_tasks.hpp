#pragma once

#include <set>
#include <span>
#include <string>
#include <utility>

#include "api/cluster.hpp"
#include "api/queries.hpp"
#include "cli/ask.hpp"

namespace muster::cli {

struct NodeTasks {
  api::Tasks tasks;
  /// No task is listed and the node's host is down, so it may run tasks that Mesos has lost.
  bool is_unreachable = false;
};

/// Lists the tasks on one node, repeatedly if needed.
class NodeTaskReader {
 public:
  /// `node` is an IP address or a Mesos agent ID.
  NodeTaskReader(const Target& target, std::string node)
      : target_{target}, node_{std::move(node)} {}

  /// The list is empty only for a member of the cluster, or a node that had tasks in an earlier
  /// call. A mistyped address therefore does not pass for an idle node.
  Result<NodeTasks, AskError> fetch(Duration limit = kAnswerLimit);

 private:
  const Target& target_;
  std::string node_;
  std::set<std::string> agent_addresses_;  // of the tasks of earlier calls
};

/// Reports NodeTasks::is_unreachable, and returns the exit status.
int complain_about_unreachable_node(const std::string& node);

/// Returns the request for the connections of these tasks.
std::string connections_path(std::span<const std::string> tasks);

/// Returns true if the count is complete, and no task has or receives connections.
bool is_idle(const api::Connections& connections);

/// Counts the connections of a node's tasks for `muster drained --node`. Tasks can start and end
/// during the wait, so each count covers the current tasks and those of all earlier counts.
class NodeConnectionCounter {
 public:
  NodeConnectionCounter(const Target& target, const std::string& node)
      : target_{target}, reader_{target, node} {}

  /// `limit` applies to each request.
  Result<api::Connections, AskError> count(Duration limit);
  /// Returns NodeTasks::is_unreachable of the last count, which is then incomplete.
  bool is_unreachable() const noexcept { return is_unreachable_; }

 private:
  Result<api::Connections, AskError> count_with(const api::Tasks& current, Duration limit);

  const Target& target_;
  NodeTaskReader reader_;
  std::set<std::string> counted_;  // the daemon remembers these IDs after their tasks have ended
  bool is_unreachable_ = false;
};

}  // namespace muster::cli
