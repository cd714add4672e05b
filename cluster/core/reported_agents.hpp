#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "base/observation.hpp"
#include "base/time.hpp"
#include "cluster/core/records.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Limits a follower's doubt to the agents that a recovering master still waits for.
///
/// A follower serves its unconfirmed tasks until the publisher's state is complete. Until then, the
/// publisher marks each agent that the master has reported. A marked agent's shard lists all of its
/// tasks, so the follower drops the others.
class ReportedAgents {
 public:
  /// Mesos announces an agent shortly before its tasks.
  static constexpr Duration kTaskDelay{2'000};

  /// On the publisher, returns the marks for an observation that has been published.
  std::vector<RecordWrite> mark(const Observation& observation);
  /// On the publisher, returns the deletions of all marks, once the state is complete.
  std::vector<RecordWrite> unmark_all();

  /// Takes replicated records of any kind.
  void receive(std::span<const RecordWrite> writes, TimePoint now);
  /// On a follower, returns the deletions of the tasks that have ended.
  std::vector<RecordWrite> take_ended(const Table& table, TimePoint now);
  std::optional<TimePoint> next_deadline() const;

 private:
  std::set<AgentId> marked_;
  std::set<AgentId> listed_;  // by a master that has not shown any task yet
  bool shows_tasks_ = false;
  std::map<AgentId, TimePoint> due_;
};

}  // namespace muster::cluster
