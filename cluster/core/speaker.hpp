#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/observation.hpp"
#include "base/time.hpp"
#include "cluster/core/editor.hpp"
#include "cluster/core/hold_down.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

/// What this node says of the Mesos agent beside it, in the shard of that agent's tasks: what is
/// new in each of its answers, and of what it left out only what is believed (HoldDown). The end
/// of a task is believed at once: an agent names the tasks that ended. So what is merely missing is
/// doubted from the first task on, where it is more than the bar's share.
///
/// Sans-io, single-threaded.
class Speaker {
 public:
  using WallTime = Editor::WallTime;

  /// `known`: what stands in that shard, of an earlier life of this node or of another node.
  /// These tasks are stale, and are written only if the agent reports them.
  Speaker(HoldDownOptions hold_down, AgentId agent, std::string node,
          std::span<const RecordWrite> known, TimePoint now, WallTime wall);

  const AgentId& agent() const noexcept { return agent_; }
  ShardId shard() const { return {ShardKind::agent_tasks, agent_}; }

  /// A complete snapshot of that agent.
  std::vector<RecordWrite> observe(const Observation&, TimePoint now, WallTime wall);
  std::vector<RecordWrite> on_timer(TimePoint now, WallTime wall);
  std::optional<TimePoint> next_deadline() const { return editor_.next_deadline(); }

  std::size_t tasks() const noexcept { return editor_.tasks(); }
  std::size_t held() const noexcept { return editor_.held_tasks().size(); }
  const HoldDown<TaskKey>& held_tasks() const noexcept { return editor_.held_tasks(); }
  void end_task(const TaskKey& key, std::vector<RecordWrite>& out) { editor_.end_task(key, out); }
  std::optional<TimePoint> held_since() const { return editor_.held_since(); }
  std::vector<Problem> take_problems() { return editor_.take_problems(); }

 private:
  AgentId agent_;
  std::string node_;
  Editor editor_;
  bool spoken_ = false;
};

}  // namespace muster::cluster
