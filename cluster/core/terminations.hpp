#pragma once

#include <map>
#include <span>
#include <utility>
#include <vector>

#include "base/observation.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// The publisher's termination records. Such a record hides a task that the master reports as
/// terminated while the agent's local reporter (its speaker) still reports it. The speaker may be
/// down, or unable to reach its agent.
class Terminations {
 public:
  explicit Terminations(const Table& table) : table_{table} {}

  /// Returns the records to write and delete after an observation of the master.
  std::vector<RecordWrite> observe(const Observation&);
  /// Schedules the deletion of the records of tasks that their speaker no longer reports.
  void confirm(std::span<const RecordWrite> writes);
  /// Tracks a termination record from another publisher or from an earlier run of this node.
  void adopt(const TaskKey&, const TaskRow&);

  void schedule_deletion(RecordWrite deletion) { deletions_.push_back(std::move(deletion)); }
  bool has_deletions() const noexcept { return !deletions_.empty(); }
  std::vector<RecordWrite> take_deletions() { return std::exchange(deletions_, {}); }

 private:
  void append_termination(const TaskKey&, const AgentId&, std::vector<RecordWrite>& writes);

  const Table& table_;
  std::map<TaskKey, AgentId> terminated_;  // each with the agent whose shard has the record
  std::vector<RecordWrite> deletions_;
};

}  // namespace muster::cluster
