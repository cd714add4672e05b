#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/whole.hpp"

namespace muster::testing {

/// A Mesos cluster whose master forgets completed tasks, freezes and fails over, and whose agents
/// reuse ports and addresses as early as they can. It also keeps the truth about every task.
class FaultyMesos final : public Feed {
 public:
  static constexpr unsigned kAgents = 3;
  static constexpr std::size_t kCompletedTasks = 2;  // Mesos remembers 1,000

  struct Life {
    Task task;
    std::optional<TimePoint> ended;
    bool lost = false;  // Mesos has not confirmed the end, so hold-down may keep the task
  };

  /// `name` is the prefix of all IDs. The agents have the addresses 10.`network`.0.x.
  FaultyMesos(std::string name, std::uint8_t network);

  std::vector<Observation> hear(std::size_t node, bool anew, TimePoint now) override;
  MesosLeader leader() const override { return {name_ + std::to_string(term_), "master:5050"}; }
  bool is_frozen() const override { return frozen_; }
  /// Returns the state of an agent. It forgets a completed task after a second.
  Observation of_agent(unsigned agent, TimePoint now) const;

  /// Starts and ends tasks of an app until it has `instances`.
  void scale(const std::string& app, std::size_t instances, TimePoint now);
  /// Ends the agent's tasks, and registers an agent with a new ID at the same address.
  /// `id` is the ID of an agent that has moved here from another cluster.
  void replace_agent(unsigned agent, TimePoint now, const AgentId& id = {});
  const AgentId& agent_id(unsigned agent) const { return agents_[agent].id; }
  /// The leader stops sending until the next failover.
  void freeze() { frozen_ = true; }
  /// Elects a master that knows no task until its agent reregisters.
  void fail_over();
  void reregister(unsigned agent);

  /// Returns null for a task of another cluster.
  const Life* find(const TaskKey& key) const;
  const std::set<TaskKey>& running() const noexcept { return running_; }
  /// Changes whenever a task starts or ends.
  std::uint64_t revision() const noexcept { return 2 * lives_.size() - running_.size(); }

 private:
  struct Reader {
    unsigned term = 0;
    std::size_t next = 0;  // an index into events_
  };

  Agent new_agent(unsigned index);
  void launch(const std::string& app);
  void end(const TaskKey& key, GoneReason reason, TimePoint now);
  bool is_registered(const AgentId& agent) const { return !recovering_.contains(agent); }
  void emit(Observation event);
  Observation snapshot() const;

  std::string name_;
  std::uint8_t network_;
  Framework framework_;
  std::vector<Agent> agents_;
  std::map<TaskKey, Life> lives_;
  std::set<TaskKey> running_;
  unsigned next_id_ = 0;

  // The state of the leading master.
  unsigned term_ = 1;
  bool frozen_ = false;
  std::set<AgentId> recovering_;
  std::deque<TaskKey> completed_;
  std::vector<Observation> events_;
  std::map<std::size_t, Reader> readers_;
};

}  // namespace muster::testing
