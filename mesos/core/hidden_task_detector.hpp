#pragma once

#include <cstdint>
#include <optional>

#include "mesos/core/master_state.hpp"
#include "mesos/core/snapshot.hpp"

namespace muster::mesos {

/// Decides whether a subscription that lists no tasks shows an idle cluster, or hides the tasks
/// because muster lacks permissions.
///
/// Without view_roles, a subscription does not show the used resources either. The caller therefore
/// reads them from /state-summary when this class returns Action::read_summary.
class HiddenTaskDetector {
 public:
  enum class Action : std::uint8_t { none, read_summary, resubscribe };

  /// `has_agent_tasks`: the agents supply the tasks, so a master that lists frameworks is trusted.
  explicit HiddenTaskDetector(bool has_agent_tasks) : has_agent_tasks_{has_agent_tasks} {}

  /// Call this for each snapshot of a subscription. If it returns `read_summary`, pass the result
  /// to complete() before the snapshot is applied.
  Action on_snapshot(const Snapshot& snapshot);
  /// Sets Snapshot::blind. `in_use` is empty if the request has failed. `previous` has the state
  /// before this snapshot, and `serves_tasks` is true if this node has tasks to lose.
  void complete(Snapshot& snapshot, std::optional<bool> in_use, const MasterState& previous,
                bool serves_tasks);

  /// Call this after each event that has been applied to `state`.
  static Action on_event(const MasterState& state);
  /// Call this periodically, because no event announces a hidden task or a change of permissions.
  /// If it returns `read_summary`, pass the result to on_summary().
  Action on_timer(const MasterState& state) const;
  static Action on_summary(const MasterState& state, std::optional<bool> in_use);

 private:
  bool has_agent_tasks_;
  bool has_hidden_usage_ = false;  // according to the last summary that complete() has received
};

}  // namespace muster::mesos
