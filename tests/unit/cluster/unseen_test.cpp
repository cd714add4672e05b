#include <chrono>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cluster/core/cluster.hpp"
#include "samples.hpp"

// Unseen agents: the Mesos agent is down for longer than its ping timeout, but its host is alive.

using namespace muster;
using namespace muster::cluster;
using namespace muster::testing;
using namespace std::chrono_literals;

namespace {

constexpr TimePoint kStart{1000s};
constexpr Cluster::WallTime kWall{1'700'000'000s};

std::string address_of(int agent) {
  return "10.0.1." + std::to_string(agent);
}

/// A Mesos cluster with the agents a1, a2, ..., each with its own address and tasks.
struct Mesos {
  std::map<int, int> agents;  // the number of tasks, by agent number

  Agent agent(int number, const std::string& id = {}) const {
    const std::string name = id.empty() ? "a" + std::to_string(number) : id;
    return {AgentId{name}, name, {ip(address_of(number))}, port(5051)};
  }
  static std::string task_id(int agent, int task) {
    return "t" + std::to_string(agent) + "-" + std::to_string(task);
  }
  std::vector<Task> tasks_of(int number) const {
    std::vector<Task> tasks;
    for (int i = 0; i < agents.at(number); ++i) {
      Task task = make_task(task_id(number, i), "a" + std::to_string(number));
      task.ports[0].endpoints = {{ip(address_of(number)), port(31000 + static_cast<unsigned>(i))}};
      tasks.push_back(std::move(task));
    }
    return tasks;
  }
  /// Returns a snapshot that omits the agent `without`.
  Observation state(int without = 0) const {
    Observation all;
    all.snapshot = true;
    all.frameworks = {make_framework("f1")};
    for (const auto& [number, tasks] : agents) {
      if (number == without) continue;
      all.agents.push_back(agent(number));
      for (Task& task : tasks_of(number)) all.tasks.push_back(std::move(task));
    }
    return all;
  }
  /// Returns the event for a lost agent: it reports the tasks as lost, but does not mention the
  /// agent.
  Observation lost(int number) const {
    Observation event;
    for (const Task& task : tasks_of(number)) {
      event.tasks_gone.push_back({key_of(task), GoneReason::lost});
    }
    return event;
  }
};

struct Fixture {
  explicit Fixture(std::map<int, int> agents = {{1, 1}, {2, 1}, {3, 1}},
                   ClusterOptions options = {})
      : mesos{std::move(agents)}, cluster{options} {
    for (const auto& [number, tasks] : mesos.agents) set_member(number, MemberStatus::alive);
    if (!options.replicated) observe(mesos.state());
  }
  ClusterDelta observe(const Observation& observation) {
    return cluster.observe(observation, now, kWall + (now - kStart));
  }
  void set_member(int number, MemberStatus status, const std::string& boot = "one") {
    Member member;
    member.id = NodeId{"n" + std::to_string(number)};
    member.status = status;
    member.endpoints = {{ip(address_of(number)), port(61420)}};
    member.metadata = {{std::string{kBootKey}, boot}};
    cluster.set_members({&member, 1}, now);
    pass(0s);
  }
  void pass(Duration time) {
    const TimePoint end = now + time;
    for (int calls = 0; calls < 100; ++calls) {
      wants_snapshot = cluster.take_wants_snapshot(now) || wants_snapshot;
      const auto due = cluster.next_deadline();
      if (!due || *due > end) break;
      now = std::max(now, *due);
      cluster.on_timer(now, kWall + (now - kStart));
    }
    now = end;
  }
  void lose(int number) {
    observe(mesos.lost(number));
    observe(mesos.state(number));
  }
  /// Returns "in" (serving), "last" (a last resort) or "gone".
  std::string task(const std::string& id) const {
    const auto found = cluster.view().task(key(id));
    return found == nullptr ? "gone" : found->host_down ? "last" : "in";
  }

  Mesos mesos;
  Cluster cluster;
  TimePoint now = kStart;
  bool wants_snapshot = false;  // set when the cluster requests a new snapshot
};

}  // namespace

TEST_SUITE_BEGIN("cluster/core/unseen");

TEST_CASE("tasks on a live host become last resorts when their agent is lost") {
  Fixture nodes;
  nodes.observe(nodes.mesos.lost(2));
  CHECK(nodes.task("t2-0") == "in");
  CHECK(nodes.cluster.take_wants_snapshot(nodes.now));  // to learn whether the agent exists
  nodes.observe(nodes.mesos.state(2));
  CHECK(nodes.task("t2-0") == "last");
  CHECK(nodes.task("t1-0") == "in");
  CHECK(nodes.cluster.view().unseen() == std::set{AgentId{"a2"}});
  CHECK(nodes.cluster.view().vips().size() == 1);
  // Repeated polls report the same loss, which must not count as a mass disappearance.
  for (int i = 0; i < 200; ++i) {
    nodes.pass(5s);
    CHECK(nodes.observe(nodes.mesos.state(2)).empty());
  }
  CHECK(nodes.cluster.status(nodes.now).held_tasks == 0);
}

TEST_CASE("both instances of an app stay when their agents are lost one after the other") {
  Fixture nodes{{{1, 1}, {2, 1}}};
  nodes.lose(1);
  nodes.mesos.agents.erase(1);
  nodes.lose(2);
  CHECK(nodes.task("t1-0") == "last");
  CHECK(nodes.task("t2-0") == "last");
}

TEST_CASE("a lost task is removed if its agent is still registered") {
  Fixture nodes;
  nodes.observe(nodes.mesos.lost(2));
  Observation all = nodes.mesos.state();
  std::erase_if(all.tasks, [](const Task& task) { return task.agent_id == AgentId{"a2"}; });
  nodes.observe(all);
  CHECK(nodes.task("t2-0") == "gone");
}

TEST_CASE("an explicit termination applies on an unseen agent, and removes the agent's record") {
  Fixture nodes;
  nodes.lose(2);
  nodes.observe(gone("t2-0", GoneReason::terminal));
  CHECK(nodes.task("t2-0") == "gone");
  CHECK_FALSE(nodes.cluster.view().agents().contains(AgentId{"a2"}));
  CHECK(nodes.cluster.view().unseen().empty());
}

TEST_CASE("a returning agent restores the tasks that it reports, and the others are removed") {
  Fixture nodes{{{1, 1}, {2, 2}}};
  nodes.lose(2);
  Observation back;
  back.agents = {nodes.mesos.agent(2)};
  back.tasks = {nodes.mesos.tasks_of(2)[0]};
  nodes.observe(back);
  CHECK(nodes.cluster.view().unseen().empty());
  CHECK(nodes.task("t2-0") == "in");
  CHECK(nodes.task("t2-1") == "in");  // held, in case it is reported shortly
  nodes.pass(20s);
  CHECK(nodes.task("t2-0") == "in");
  CHECK(nodes.task("t2-1") == "gone");
}

TEST_CASE(
    "a host failure removes the tasks, whether it precedes or follows the loss of the agent") {
  for (const bool before : {true, false}) {
    CAPTURE(before);
    Fixture nodes;
    if (before) nodes.set_member(2, MemberStatus::host_down);
    nodes.lose(2);
    if (!before) nodes.set_member(2, MemberStatus::host_down);
    nodes.pass(0s);
    CHECK(nodes.task("t2-0") == "gone");
    CHECK(nodes.cluster.view().agents().size() == 2);
  }
}

TEST_CASE("tasks are not kept after a reboot, or after the agent registers with a new ID") {
  Fixture nodes;
  nodes.set_member(2, MemberStatus::host_down);
  nodes.set_member(2, MemberStatus::alive, "two");
  nodes.lose(2);
  CHECK(nodes.task("t2-0") == "gone");

  nodes.lose(3);
  CHECK(nodes.task("t3-0") == "last");
  Observation reregistered;
  reregistered.agents = {nodes.mesos.agent(3, "new")};
  nodes.observe(reregistered);
  nodes.pass(0s);
  CHECK(nodes.task("t3-0") == "gone");
}

TEST_CASE("tasks are kept only for a known live host, and for at most a day") {
  Fixture nodes;
  nodes.set_member(1, MemberStatus::left);
  nodes.lose(1);
  CHECK(nodes.task("t1-0") == "gone");
  nodes.mesos.agents.erase(1);
  nodes.set_member(2, MemberStatus::daemon_down);
  nodes.lose(2);
  CHECK(nodes.task("t2-0") == "last");
  nodes.pass(Editor::kUnseen - 1min);
  CHECK(nodes.task("t2-0") == "last");
  nodes.pass(2min);
  CHECK(nodes.task("t2-0") == "gone");

  Cluster alone;  // without gossip
  Mesos mesos{{{1, 1}, {2, 1}}};
  alone.set_self({}, Endpoint{ip(address_of(1)), port(5051)});
  alone.observe(mesos.state(), kStart, kWall);
  Observation none = mesos.state(1);
  none.agents.clear();
  none.tasks.clear();
  alone.observe(none, kStart, kWall);
  CHECK(alone.view().task(key("t1-0")) != nullptr);  // this node's own host is alive
  CHECK(alone.view().task(key("t2-0")) == nullptr);
}

TEST_CASE("the tasks of one lost agent become last resorts immediately, however many they are") {
  for (const bool reported_locally : {false, true}) {
    CAPTURE(reported_locally);
    Fixture nodes{{{1, 1}, {2, 12}}};
    if (reported_locally) {
      Observation own = nodes.mesos.state();
      own.agents = {nodes.mesos.agent(2)};
      own.tasks = nodes.mesos.tasks_of(2);
      nodes.cluster.observe_agent(own, nodes.now, kWall);
      nodes.pass(20s);
    }
    nodes.lose(2);
    CHECK(nodes.task("t2-0") == "last");
    CHECK(nodes.task("t1-0") == "in");
    CHECK(nodes.cluster.status(nodes.now).held_tasks == 0);
  }
}

TEST_CASE("when many agents disappear together, their tasks are held and receive traffic") {
  std::map<int, int> agents;
  for (int number = 1; number <= 11; ++number) agents[number] = 1;
  Fixture nodes{agents};
  nodes.mesos.agents = {{1, 1}};
  nodes.observe(nodes.mesos.state());
  CHECK(nodes.task("t2-0") == "in");
  CHECK(nodes.cluster.status(nodes.now).held_tasks == 10);
  nodes.pass(11min);
  CHECK(nodes.task("t2-0") == "last");
  CHECK(nodes.cluster.status(nodes.now).held_tasks == 0);
}

TEST_CASE("locally reported tasks also become last resorts") {
  Fixture nodes;
  Observation own = nodes.mesos.state();
  own.agents = {nodes.mesos.agent(2)};
  own.tasks = nodes.mesos.tasks_of(2);
  nodes.cluster.observe_agent(own, nodes.now, kWall);
  nodes.pass(20s);
  nodes.lose(2);
  CHECK(nodes.task("t2-0") == "last");
  nodes.observe(nodes.mesos.state());
  CHECK(nodes.task("t2-0") == "in");
  nodes.lose(2);
  nodes.set_member(2, MemberStatus::host_down);
  nodes.pass(0s);
  CHECK(nodes.task("t2-0") == "gone");
}

TEST_CASE("if the local Mesos agent is down, its tasks are kept until the master reports them") {
  ClusterOptions options;
  options.speaks = true;
  Fixture nodes{{{1, 1}, {2, 1}, {3, 1}}, options};
  Observation own = nodes.mesos.state();
  own.agents = {nodes.mesos.agent(2)};
  own.tasks = nodes.mesos.tasks_of(2);
  nodes.cluster.observe_agent(own, nodes.now, kWall);
  nodes.pass(20s);
  nodes.lose(2);
  nodes.cluster.agent_silent(nodes.now);
  for (int i = 0; i < 20; ++i) {
    nodes.observe(nodes.mesos.state(2));
    nodes.pass(5s);
  }
  CHECK(nodes.task("t2-0") == "last");
  nodes.observe(nodes.mesos.state());
  CHECK(nodes.task("t2-0") == "in");
  for (int i = 0; i < 20; ++i) {
    if (std::exchange(nodes.wants_snapshot, false)) nodes.observe(nodes.mesos.state());
    nodes.pass(5s);
  }
  CHECK(nodes.task("t2-0") == "in");
  CHECK(nodes.cluster.view().speakers().empty());
}

TEST_CASE("a new publisher keeps the unseen agents of its predecessor") {
  ClusterOptions replicated;
  replicated.replicated = true;
  const std::map<int, int> agents{{1, 1}, {2, 1}, {3, 1}};
  Fixture first{agents, replicated};
  Fixture second{agents, replicated};
  const auto share = [](Fixture& from, Fixture& to) {
    to.cluster.replicate(from.cluster.take_writes(), to.now);
  };
  first.cluster.lead();
  first.observe(first.mesos.state());
  while (first.cluster.busy()) first.cluster.advance(100, first.now, kWall);
  first.lose(2);
  share(first, second);
  CHECK(second.task("t2-0") == "last");
  second.cluster.lead();
  second.observe(second.mesos.state(2));
  while (second.cluster.busy()) second.cluster.advance(100, second.now, kWall);
  CHECK(second.task("t2-0") == "last");
  second.observe(second.mesos.state());
  CHECK(second.task("t2-0") == "in");
  share(second, first);
}

TEST_SUITE_END();
