#include "cluster/core/reported_agents.hpp"

#include <algorithm>
#include <utility>

#include "base/task_origin.hpp"

namespace muster::cluster {
namespace {

RecordWrite mark_of(const AgentId& agent, bool present) {
  RecordWrite write{{ShardKind::agent, agent}, {RecordKind::reported_agent, agent.str()}, {}};
  if (present) write.value = std::vector{std::byte{kRecordVersion}};
  return write;
}

}  // namespace

std::vector<RecordWrite> ReportedAgents::mark(const Observation& observation) {
  if (observation.snapshot) {
    listed_.clear();
    shows_tasks_ = false;
  }
  for (const Agent& agent : observation.agents) listed_.insert(agent.id);
  // A master that shows no task at all may be hiding them from this node.
  shows_tasks_ =
      shows_tasks_ || !observation.task_slices.empty() ||
      std::ranges::any_of(observation.tasks, [](const Task& task) { return is_from_mesos(task); });
  std::vector<RecordWrite> writes;
  if (!shows_tasks_) return writes;
  for (const AgentId& agent : std::exchange(listed_, {})) {
    if (!is_from_mesos(agent)) continue;
    marked_.insert(agent);
    writes.push_back(mark_of(agent, true));
  }
  return writes;
}

std::vector<RecordWrite> ReportedAgents::unmark_all() {
  std::vector<RecordWrite> writes;
  for (const AgentId& agent : std::exchange(marked_, {})) writes.push_back(mark_of(agent, false));
  return writes;
}

void ReportedAgents::receive(std::span<const RecordWrite> writes, TimePoint now) {
  for (const RecordWrite& write : writes) {
    if (write.key.kind != RecordKind::reported_agent || !is_in_place(write)) continue;
    if (!write.value) {
      marked_.erase(write.shard.agent);
    } else if (marked_.size() < kMaxOtherRecords) {
      marked_.insert(write.shard.agent);
      // Whole seconds limit the number of passes over the table.
      due_.try_emplace(write.shard.agent,
                       std::chrono::ceil<std::chrono::seconds>(now + kTaskDelay));
    }
  }
}

std::vector<RecordWrite> ReportedAgents::take_ended(const Table& table, TimePoint now) {
  std::set<AgentId> agents;
  std::erase_if(due_, [&](const auto& entry) {
    return entry.second <= now && agents.insert(entry.first).second;
  });
  if (agents.empty() || table.all_confirmed()) return {};
  std::vector<RecordWrite> ended = table.unconfirmed_tasks();
  std::erase_if(ended, [&](const RecordWrite& task) { return !agents.contains(task.shard.agent); });
  return ended;
}

std::optional<TimePoint> ReportedAgents::next_deadline() const {
  if (due_.empty()) return std::nullopt;
  return std::ranges::min_element(due_, {}, &decltype(due_)::value_type::second)->second;
}

}  // namespace muster::cluster
