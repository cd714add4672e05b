#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "cluster/core/cluster.hpp"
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

TEST_SUITE_END();
