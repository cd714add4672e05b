#pragma once

#include <set>
#include <vector>

#include "base/cluster_delta.hpp"
#include "cluster/core/checks.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Finds the tasks on unreachable agents that Marathon no longer wants: their app was deleted, or
/// has its configured number of serving instances without them. Such a task may run an old version
/// indefinitely, so it must not be a last resort. An expunged task is not unwanted for that reason:
/// by default, Marathon expunges a task as soon as it is unreachable.
///
/// Tasks that Mesos reports are never unwanted, and nothing is decided while Marathon is
/// disconnected. Sans-I/O and single-threaded.
class UnwantedTasks {
 public:
  /// Takes each change of the view.
  void note(const ClusterDelta& delta);

  /// Returns the argument for Cluster::set_unwanted().
  std::vector<TaskKey> find(const Table& view, const Checks& checks) const;

 private:
  std::set<TaskKey> unreachable_;  // without pods, which Marathon's app list does not contain
};

}  // namespace muster::cluster
