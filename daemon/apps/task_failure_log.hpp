#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "api/diagnosis.hpp"
#include "base/time.hpp"
#include "mesos/core/task_failure.hpp"

namespace muster::daemon {

/// Turns task failures into recent changes, on every node.
///
/// Only a node that observes Mesos learns why a task has ended, so it shares its latest failures
/// as app facts. Their kind is no FactKind, because a single failure does not affect an app's
/// health.
class TaskFailureLog {
 public:
  static constexpr std::size_t kMaxShared = 20;
  static constexpr Duration kShareTime{15'000};

  /// Adds a failure that this node has observed. It displaces the oldest of kMaxShared.
  void add(mesos::TaskFailure failure, TimePoint now);
  /// Returns this node's recent failures, for the other nodes.
  std::vector<api::AppFact> shared_facts(TimePoint now) const;
  /// Returns a line for each failure of this node and of `remote` that is new.
  std::vector<std::string> take_lines(const std::vector<api::AppFact>& remote, TimePoint now);

 private:
  struct Entry {
    mesos::TaskFailure failure;
    TimePoint at;
  };

  std::deque<Entry> local_;
  std::size_t displaced_ = 0;                  // failures that never got a line
  std::map<std::string, TimePoint> reported_;  // when each task's fact was last seen
};

}  // namespace muster::daemon
