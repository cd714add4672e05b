#include <algorithm>
#include <utility>

#include "base/external_vip.hpp"
#include "cluster/core/editor.hpp"

// Keeps the tasks of unseen agents: Mesos agents that are unreachable while their hosts are alive.
namespace muster::cluster {

/// Returns true if the agent's tasks are presumed to run although Mesos has lost the agent.
bool Editor::outlives(const Agents::value_type& agent) const {
  return agent.second.unseen || (options_.outlived && options_.outlived(agent.first) != nullptr);
}

/// Called before removing anything because its agent is missing. Returns true if the agent is
/// unseen, in which case its tasks stay and its record is marked accordingly.
bool Editor::keep_unseen(Agents::value_type& agent, Writes& out) {
  auto& [id, owner] = agent;
  if (owner.unseen) return true;
  // If the master lists the agent, its missing tasks have really terminated.
  if (!owner.published || owner.seen == snapshot_ || !options_.outlived) return false;
  const auto known = options_.outlived(id);
  if (known == nullptr) return false;
  auto encoded = encode(AgentRecord{*known, true});
  if (!encoded) return false;
  note_unseen(owner);
  owner.hash = content_hash(*encoded);
  out.push_back({{ShardKind::agent, id}, record_key(id), std::move(*encoded)});
  return true;
}

bool Editor::keep_unseen(const TaskKey& key, Writes& out) {
  const auto task = tasks_.find(key);
  return task != tasks_.end() && keep_unseen(*task->second.agent, out);
}

/// Makes the tasks of the agents that a snapshot omits last resorts, however many tasks they run.
/// If many agents are missing, the master is more likely at fault, and hold-down decides.
void Editor::keep_missing_agents(Writes& out) {
  if (recovering_) return;
  std::vector<Agents::value_type*> missing;
  for (auto& agent : agents_) {
    const Owner& owner = agent.second;
    if (owner.published && !owner.leaving && owner.seen != snapshot_) missing.push_back(&agent);
  }
  const std::size_t lost = missing.size() + unseen_;
  const HoldDownOptions& limits = options_.hold_down;
  if (lost >= limits.min_weight && lost * 100 > agents_.size() * limits.max_percent) return;
  for (Agents::value_type* const agent : missing) {
    const bool has_tasks = agent->second.tasks + agent->second.told > 0;
    if (has_tasks && keep_unseen(*agent, out)) hold_agents_.forget(agent->first);
  }
}

void Editor::note_unseen(Owner& agent) {
  agent.unseen = agent.leaving = true;
  agent.unseen_since = last_now_;
  ++unseen_;
  review_ = true;  // sets unseen_due_
}

void Editor::forget_unseen(Owner& agent) {
  if (std::exchange(agent.unseen, false)) --unseen_;
}

/// Returns the tasks that the master has not reported since its last snapshot, except for those
/// that are held or on unseen agents.
std::vector<HoldDown<TaskKey>::Candidate> Editor::unaccounted() const {
  std::vector<HoldDown<TaskKey>::Candidate> tasks;
  for (const auto& [key, task] : tasks_) {
    if (task.seen == snapshot_ || task.agent->second.unseen || hold_tasks_.holds(key)) continue;
    if (key.framework.str() == kExternalFramework) continue;  // not in Mesos snapshots
    tasks.push_back({key, task.weight, GoneReason::lost});
  }
  return tasks;
}

/// After an unseen agent returns, holds the tasks that the master has not reported again. Mesos
/// announces the agent together with its running tasks, or shortly before them.
void Editor::hold_unaccounted(TimePoint heard) {
  if (!std::exchange(returned_, false)) return;
  for (const auto& task : unaccounted()) hold_tasks_.hold(task.key, task.weight, true, heard);
}

/// Applies the usual hold-down rules to unseen agents whose host has died, or that have been unseen
/// for kUnseen.
void Editor::review_unseen(TimePoint now, Writes& out) {
  if (busy() || (!review_ && (!unseen_due_ || now < *unseen_due_))) return;
  review_ = false;
  unseen_due_.reset();
  std::vector<AgentId> expired;
  for (auto& [id, owner] : agents_) {
    if (!owner.unseen) continue;
    const TimePoint due = owner.unseen_since + kUnseen;
    if (now < due && options_.outlived && options_.outlived(id) != nullptr) {
      unseen_due_ = unseen_due_ ? std::min(*unseen_due_, due) : due;
      continue;
    }
    forget_unseen(owner);
    owner.seen = snapshot_;  // prevents keep_unseen() from keeping it again
    expired.push_back(id);
  }
  if (expired.empty()) return;
  for (const TaskKey& key : hold_tasks_.judge(unaccounted(), weight_, recovering_, heard_(now))) {
    remove_task(key, out);
  }
  for (const AgentId& id : expired) {
    if (const auto agent = agents_.find(id); agent != agents_.end()) {
      drop_if_done(agents_, agent, out);
    }
  }
}

}  // namespace muster::cluster
