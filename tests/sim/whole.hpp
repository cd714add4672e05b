#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cluster/core/coordinator.hpp"
#include "tests/sim/cluster.hpp"
#include "tests/unit/cluster/samples.hpp"

/// Whole nodes, gossip and cluster/core together, with emulated masters and agents and virtual
/// time.
namespace muster::testing {

using namespace std::chrono_literals;
using cluster::Participant;

/// A master, as the nodes that observe it hear it.
class Feed {
 public:
  virtual ~Feed() = default;
  /// What it has said since this node last heard it; `anew`: from a snapshot on.
  virtual std::vector<Observation> hear(std::size_t node, bool anew, TimePoint now) = 0;
  /// Returns the response to GET_MASTER.
  virtual MesosLeader leader() const = 0;
  /// A frozen master keeps its connections open, but sends nothing.
  virtual bool is_frozen() const { return false; }
  /// Returns true if the master responds, but does not show its tasks.
  virtual bool hides_tasks() const { return false; }
};

/// The tasks there are. Every node that can reach it is told all of them at once, whenever one
/// changes.
struct World final : Feed {
  std::map<TaskKey, Task> tasks;
  std::set<unsigned> agents{0, 1, 2, 3};
  bool recovering = false;
  bool is_hiding = false;  // see hides_tasks()
  std::uint64_t changes = 0;
  std::map<TaskKey, AgentId> ended;
  std::map<std::size_t, std::uint64_t> heard;  // of `changes`, by each node

  std::vector<Observation> hear(std::size_t node, bool anew, TimePoint) override {
    if (std::exchange(heard[node], changes) == changes && !anew) return {};
    return {snapshot()};
  }
  MesosLeader leader() const override { return {"world", "master:5050"}; }
  bool hides_tasks() const override { return is_hiding; }
  void add(const std::string& id, const std::string& vip, unsigned agent) {
    Task task = testing::make_task(id, "a" + std::to_string(agent));
    task.ports[0].vips = {{VipName{vip}, testing::port(80), Protocol::tcp}};
    tasks.insert_or_assign(key_of(task), task);
    ++changes;
  }
  void remove(const std::string& id) {
    const auto task = tasks.find(testing::key(id));
    if (task == tasks.end()) return;
    ended.insert_or_assign(task->first, task->second.agent_id);
    tasks.erase(task);
    ++changes;
  }
  Observation snapshot() const {
    Observation all;
    all.snapshot = true;
    all.recovering = recovering;
    all.frameworks = {testing::make_framework("f1")};
    for (const unsigned agent : agents) {
      all.agents.push_back(testing::make_agent("a" + std::to_string(agent)));
    }
    for (const auto& [key, task] : tasks) {
      if (knows(task)) all.tasks.push_back(task);
    }
    return all;
  }
  bool knows(const Task& task) const {
    return agents.contains(static_cast<unsigned>(std::stoul(task.agent_id.str().substr(1))));
  }
  /// What the agent of this number says of itself. It remembers what ended.
  Observation of_agent(unsigned agent) const {
    const AgentId id{"a" + std::to_string(agent)};
    Observation all;
    all.snapshot = true;
    all.frameworks = {testing::make_framework("f1")};
    all.agents = {testing::make_agent(id.str())};
    for (const auto& [key, task] : tasks) {
      if (task.agent_id == id) all.tasks.push_back(task);
    }
    for (const auto& [key, where] : ended) {
      if (where == id) all.tasks_gone.push_back({key, GoneReason::terminal});
    }
    return all;
  }
};

/// The control thread of one daemon.
struct Seat {
  explicit Seat(const cluster::ClusterOptions& options) : cluster{options} {}
  cluster::Cluster cluster;
  std::optional<Participant> participant;  // set after the state is restored
  std::unique_ptr<cluster::CoordinatorIo> io;
  std::optional<cluster::Coordinator> coordinator;
  std::deque<std::function<void()>> callbacks;  // of gossip::Node, in their order
  std::optional<Observation> told;              // what its agent said last
  TimePoint next_poll{};
  TimePoint next_tick{};
  bool observing = false;
  bool anew = true;
  bool querying = false;
  std::size_t queries = 0;  // for the leader
  std::size_t elections = 0;
};

class Whole {
 public:
  /// What the agent beside a node answers; nothing: it does not.
  using AgentOf = std::function<std::optional<Observation>(std::size_t)>;

  /// The settings of one node, which apply from its next start.
  struct Host {
    bool has_masters = true;
    bool observes = true;  // needs masters
    std::vector<std::size_t> join{0, 1, 2, 3};
    std::chrono::seconds clock_error{0};
  };

  Whole(std::size_t nodes, std::uint64_t seed, AgentOf agents = nullptr,
        std::map<std::size_t, Host> settings = {});
  void kill(std::size_t i) {
    net.kill(i);
    seats.erase(i);
  }
  /// With `disk`, what Cluster::save() gave.
  void restart(std::size_t i, const std::vector<std::byte>& disk = {});
  void run_for(Duration time);
  /// Replicates the records that a test has written through the node's Cluster.
  void flush(std::size_t i) { deliver(i, *seats.at(i), {}); }
  std::vector<std::size_t> publishers() const;
  /// Returns the node's wall clock, with its error.
  cluster::Cluster::WallTime wall(std::size_t i);
  /// Everybody serves what the master says, at the same addresses.
  bool equal(const World& master) const;

  gossip::sim::Cluster net;
  std::map<std::size_t, std::unique_ptr<Seat>> seats;
  std::function<Feed*(std::size_t)> reach_of;  // null: none within reach
  AgentOf agent_of;                            // null: nobody asks agents
  std::map<std::size_t, Host> hosts;
  std::set<std::size_t> silent;               // nodes that leave it to the master, once booted
  std::function<void()> after_turn;           // every 20 ms
  std::function<void(std::size_t)> on_start;  // after the saved state is restored
  std::function<void(std::size_t, const ClusterDelta&)> on_delta;  // each later change of a view
  /// How much of an observation is worked off in a turn; what else arrives comes in between.
  std::size_t records_a_turn = std::numeric_limits<std::size_t>::max();

 private:
  class Io;

  void queue_callbacks(std::size_t i, gossip::Effects& fx);
  void queue_records(std::size_t i, Seat& seat, std::vector<gossip::RecordWrite> records);
  void turn(std::size_t i, Seat& seat);
  void hear_master(std::size_t i, Seat& seat);
  void hear_agent(std::size_t i, Seat& seat);
  void work(std::size_t i, Seat& seat);
  void deliver(std::size_t i, Seat& seat, const ClusterDelta& delta);
};

inline void fill(World& master, int tasks) {
  for (int i = 0; i < tasks; ++i) {
    master.add("t" + std::to_string(i), "app" + std::to_string(i / 2) + ".marathon",
               static_cast<unsigned>(i % 4));
  }
}

}  // namespace muster::testing
