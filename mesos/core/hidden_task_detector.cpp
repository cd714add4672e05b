#include "mesos/core/hidden_task_detector.hpp"

#include <string>

#include "mesos/core/hidden_tasks.hpp"

namespace muster::mesos {

HiddenTaskDetector::Action HiddenTaskDetector::on_snapshot(const Snapshot& snapshot) {
  if (snapshot.shows_work) has_hidden_usage_ = false;
  if (snapshot.shows_work || snapshot.blind || snapshot.tables.agents.empty()) return Action::none;
  if (has_agent_tasks_ && !snapshot.tables.frameworks.empty()) return Action::none;
  return Action::read_summary;
}

void HiddenTaskDetector::complete(Snapshot& snapshot, std::optional<bool> in_use,
                                  const MasterState& previous, bool serves_tasks) {
  snapshot.is_usage_unknown = !in_use;
  if (in_use) has_hidden_usage_ = *in_use;
  // A failed request does not end an outage that an earlier response has proven.
  const bool is_proven = previous.blind() && has_hidden_usage_;
  const bool is_suspect = snapshot.tables.frameworks.empty() && (previous.blind() || serves_tasks);
  snapshot.blind = in_use.value_or(is_proven || is_suspect);
  if (!snapshot.blind) return;
  snapshot.problems.add("credentials", "Mesos state", std::string{hidden_tasks_error(snapshot)});
}

/// Only a new snapshot can tell idle agents from hidden tasks, or list the tasks that were hidden.
HiddenTaskDetector::Action HiddenTaskDetector::on_event(const MasterState& state) {
  const bool has_recovered_without_tasks = state.may_hide_tasks() && !state.recovering();
  const bool has_regained_permissions = state.blind() && state.shows_work();
  return has_recovered_without_tasks || has_regained_permissions ? Action::resubscribe
                                                                 : Action::none;
}

HiddenTaskDetector::Action HiddenTaskDetector::on_timer(const MasterState& state) const {
  if (state.shows_work()) return Action::none;
  if (state.blind() || state.may_hide_tasks()) return Action::resubscribe;
  if (state.agents() == 0 || (has_agent_tasks_ && state.frameworks() > 0)) return Action::none;
  return Action::read_summary;
}

/// An event may have listed a task during the request.
HiddenTaskDetector::Action HiddenTaskDetector::on_summary(const MasterState& state,
                                                          std::optional<bool> in_use) {
  return in_use.value_or(false) && !state.shows_work() ? Action::resubscribe : Action::none;
}

}  // namespace muster::mesos
