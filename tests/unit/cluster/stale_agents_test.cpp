#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "cluster/core/replaced_agents.hpp"
#include "tests/unit/cluster/samples.hpp"

// Agents and local reports from a saved state, after Mesos has moved on.
using namespace muster;
using namespace muster::cluster;
using namespace muster::testing;
using namespace std::chrono_literals;

namespace {

constexpr TimePoint kStart{1h};
constexpr Cluster::WallTime kWall{};

Agent agent_at(const std::string& id, unsigned agent_port) {
  Agent agent = make_agent(id);
  agent.port = port(agent_port);
  return agent;
}

Observation snapshot_of(const std::vector<Agent>& agents, const std::vector<Task>& tasks) {
  Observation snapshot = make_snapshot(0);
  snapshot.agents = agents;
  snapshot.tasks = tasks;
  return snapshot;
}

Observation while_recovering(Observation snapshot) {
  snapshot.recovering = true;
  return snapshot;
}

/// One node of a cluster with gossip.
struct Replica {
  Replica() : cluster{ClusterOptions{.hold_down = {}, .vips = {}, .replicated = true}} {}
  /// Starts with the saved state of a node that has observed `snapshot`.
  explicit Replica(const Observation& snapshot) : Replica{} {
    Cluster earlier;
    earlier.observe(snapshot, kStart, kWall);
    REQUIRE(cluster.restore(earlier.save(), kStart, kWall).has_value());
  }
  /// Takes a term if necessary, and returns the published records.
  std::vector<RecordWrite> publish(const Observation& observation) {
    if (!cluster.leading()) cluster.lead();
    cluster.observe(observation, now, kWall);
    while (cluster.busy()) cluster.advance(100, now, kWall);
    run(100ms);
    return cluster.take_writes();
  }
  void receive(const std::vector<RecordWrite>& writes) {
    cluster.replicate(writes, now);
    run(100ms);
  }
  void run(Duration time) {
    for (const TimePoint end = now + time; now < end; now += 50ms) cluster.on_timer(now, kWall);
  }
  bool serves(const std::string& task) const { return cluster.view().task(key(task)) != nullptr; }
  bool knows(const Agent& agent) const { return cluster.view().agent(agent.id) != nullptr; }

  Cluster cluster;
  TimePoint now = kStart;
};

/// Returns the records that the daemon on an agent's host writes.
std::vector<RecordWrite> local_report(const Agent& agent, const std::vector<Task>& tasks) {
  Speaker reporter{{}, agent.id, "reporter", {}, kStart, kWall};
  return reporter.observe(snapshot_of({agent}, tasks), kStart, kWall);
}

Member reporter(MemberStatus status) {
  Member member;
  member.id = NodeId{"reporter"};
  member.status = status;
  return member;
}

Task task_at_endpoint_of(const Task& former, const std::string& agent) {
  Task task = make_task("new", agent);
  task.ports[0].endpoints = former.ports[0].endpoints;
  return task;
}

const Agent kSuccessor = agent_at("successor", 5051);
const Agent kFormer = agent_at("former", 5051);
const Agent kOther = agent_at("other", 5052);

}  // namespace

TEST_SUITE_BEGIN("provenance");

TEST_CASE("a saved agent is published only when the master lists it") {
  Replica publisher{snapshot_of({kFormer, kOther}, {})};
  Replica follower;
  follower.receive(publisher.publish(while_recovering(snapshot_of({kOther}, {}))));
  CHECK(publisher.knows(kFormer));
  CHECK(follower.knows(kOther));
  CHECK_FALSE(follower.knows(kFormer));

  SUBCASE("the agent reregisters") {
    follower.receive(publisher.publish(while_recovering(snapshot_of({kFormer, kOther}, {}))));
    CHECK(follower.knows(kFormer));
  }
  SUBCASE("followers become complete while hold-down keeps the agent") {
    follower.receive(publisher.publish(snapshot_of({kOther}, {})));
    REQUIRE(publisher.knows(kFormer));
    follower.run(Cluster::kSettle);
    CHECK(follower.cluster.status(follower.now).complete);
  }
}

TEST_CASE("a publisher that has just received a complete state does not publish a saved agent") {
  const Observation current = snapshot_of({kOther}, {});
  const std::vector<RecordWrite> complete_state = Replica{}.publish(current);
  Replica successor{snapshot_of({kFormer, kOther}, {})};
  successor.receive(complete_state);
  Replica follower;
  follower.receive(complete_state);
  follower.receive(successor.publish(while_recovering(current)));
  CHECK_FALSE(follower.knows(kFormer));
  CHECK(follower.cluster.view().complete_record()->agents == 1);
}

TEST_CASE("the publisher removes a missing agent when another has its address and port") {
  const Task old = make_task("old", "former");
  Replica publisher;
  Replica follower;
  follower.receive(publisher.publish(snapshot_of({kFormer}, {old})));
  publisher.receive(local_report(kFormer, {old}));
  follower.receive(local_report(kFormer, {old}));

  bool is_replaced = false;
  Observation snapshot = while_recovering(snapshot_of({}, {}));
  SUBCASE("the successor has the same port") {
    snapshot.agents = {kSuccessor};
    is_replaced = true;
  }
  SUBCASE("a second agent of the host has another port") {
    snapshot.agents = {kOther};
  }
  SUBCASE("the master lists both") {
    snapshot.agents = {kFormer, kSuccessor};
  }
  follower.receive(publisher.publish(snapshot));
  CHECK(publisher.serves("old") == !is_replaced);
  CHECK(follower.serves("old") == !is_replaced);
}

TEST_CASE("a follower removes a saved agent when its successor is published") {
  const Task old = make_task("old", "former");
  Replica follower{snapshot_of({kFormer}, {old})};
  follower.receive(local_report(kFormer, {old}));
  REQUIRE(follower.serves("old"));
  follower.receive(Replica{}.publish(while_recovering(snapshot_of({kOther}, {}))));
  CHECK(follower.serves("old"));
  follower.receive(Replica{}.publish(while_recovering(snapshot_of({kSuccessor}, {}))));
  CHECK_FALSE(follower.serves("old"));
}

TEST_CASE("a lagging peer does not bring back an agent that a follower has removed") {
  const Observation former = snapshot_of({kFormer}, {make_task("old", "former")});
  Replica follower{former};
  follower.receive(Replica{}.publish(snapshot_of({kSuccessor}, {})));
  follower.receive(Replica{}.publish(former));
  CHECK_FALSE(follower.serves("old"));

  bool is_deleted = false;
  SUBCASE("the agent's deletion follows") {
    follower.receive({{shard_of(kFormer), record_key(kFormer.id), std::nullopt}});
    is_deleted = true;
  }
  SUBCASE("the master lists both agents") {}
  follower.run(ReplacedAgents::kLag);
  CHECK(follower.serves("old") == !is_deleted);
}

TEST_CASE("a live local report ends a saved task while the master awaits the agent") {
  const Task old = make_task("old", "former");
  Replica publisher{snapshot_of({kFormer}, {old})};
  publisher.cluster.set_members(std::vector{reporter(MemberStatus::alive)}, publisher.now);
  publisher.publish(while_recovering(snapshot_of({}, {})));
  publisher.receive(local_report(kFormer, {task_at_endpoint_of(old, "former")}));
  CHECK_FALSE(publisher.serves("old"));
  CHECK(publisher.serves("new"));
}

TEST_CASE("the report of a vanished agent does not route to a successor with another port") {
  const Task old = make_task("old", "former");
  Replica publisher;
  publisher.cluster.set_members(std::vector{reporter(MemberStatus::alive)}, publisher.now);
  publisher.publish(snapshot_of({kFormer}, {old}));
  publisher.receive(local_report(kFormer, {old}));
  publisher.run(2 * Editor::kHandOver);
  const auto stop_daemon = [&publisher] {
    publisher.cluster.set_members(std::vector{reporter(MemberStatus::daemon_down)}, publisher.now);
    publisher.run(100ms);
  };
  const Observation reused = snapshot_of({kOther}, {task_at_endpoint_of(old, "other")});
  SUBCASE("the daemon's failure is known first") {
    stop_daemon();
    publisher.publish(while_recovering(reused));
  }
  SUBCASE("the successor is known first") {
    publisher.publish(while_recovering(reused));
    stop_daemon();
  }
  CHECK_FALSE(publisher.serves("old"));
  CHECK(publisher.serves("new"));
}

TEST_CASE("a new publisher deletes the record of a task that it removed as a follower") {
  const Task old = make_task("old", "former");
  const Task successor = task_at_endpoint_of(old, "former");
  const std::vector<RecordWrite> replica = Replica{}.publish(snapshot_of({kFormer}, {old}));
  Replica node;
  node.receive(replica);
  node.receive(local_report(kFormer, {old}));
  node.receive({{{ShardKind::agent_tasks, kFormer.id}, record_key(key("old")), std::nullopt}});
  node.receive(local_report(kFormer, {successor}));
  REQUIRE_FALSE(node.serves("old"));

  bool is_reported_again = false;
  SUBCASE("the task has ended") {}
  SUBCASE("the task was reported again") {
    is_reported_again = true;
    Task moved = old;
    moved.ports[0].endpoints = {endpoint_of("elsewhere")};
    node.receive(Replica{}.publish(snapshot_of({kFormer}, {moved})));
  }
  Replica newcomer;
  newcomer.receive(replica);
  newcomer.receive(node.publish(while_recovering(snapshot_of({}, {}))));
  CHECK(newcomer.serves("old") == is_reported_again);
}

TEST_CASE("after a merge, a termination hides a stale local report until the state is complete") {
  const Task old = make_task("old", "former");
  Task ended = old;
  ended.state = TaskState::killed;
  const RecordWrite termination{shard_of(kFormer), record_key(key("old")), *encode(ended)};
  Replica node;
  node.receive(Replica{}.publish(snapshot_of({kFormer}, {})));
  node.receive(local_report(kFormer, {old}));
  node.receive({termination});
  REQUIRE_FALSE(node.serves("old"));

  // The other replica arrives change by change, before the reporter's newer shard.
  node.cluster.unconfirm();
  node.receive({{termination.shard, termination.key, *encode(old)}});
  CHECK_FALSE(node.serves("old"));
  node.receive({{termination.shard, termination.key, std::nullopt}});
  CHECK_FALSE(node.serves("old"));

  bool is_terminated = false;
  SUBCASE("the task runs again under its ID") {}
  SUBCASE("the other replica has the termination too") {
    is_terminated = true;
    node.receive({termination});
  }
  node.receive(Replica{}.publish(snapshot_of({kFormer}, {})));
  node.run(Cluster::kDropUnconfirmed + 100ms);
  CHECK(node.serves("old") == !is_terminated);
}

TEST_SUITE_END();
