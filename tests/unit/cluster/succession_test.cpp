// The exclusion of replaced tasks from traffic, with and without MUSTER_SINGLE.

#include <chrono>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "exclusion_cluster.hpp"

using namespace muster;
using namespace muster::testing;
using namespace std::chrono_literals;

namespace {

Task in_state(Task task, TaskState state) {
  task.state = state;
  return task;
}

std::string marathon_id(int incarnation) {
  return "web.instance-f2c1f1a2-5b1e-11e9-8647-d663bd873d93._app." + std::to_string(incarnation);
}

/// Runs `old` on agent 1, loses that agent, and starts `successor`.
void fail_over(TestNode& node, const Task& old, const Task& successor) {
  node.snapshot({old});
  node.end(old, GoneReason::lost);
  node.snapshot({}, {1});
  REQUIRE(node.state_of(old) == "last resort");
  node.update(in_state(successor, TaskState::staging));
  REQUIRE(node.state_of(old) == "last resort");
  node.update(successor);
}

}  // namespace

TEST_SUITE_BEGIN("cluster/core/succession");

TEST_CASE(
    "an unreachable task stays excluded after its successor crashes, until Mesos reports it") {
  for (const std::int64_t single : {0, 1}) {
    CAPTURE(single);
    TestNode node;
    const Task old = task_on(1, "old", 1000 * single);
    const Task successor = task_on(2, "new", 2000 * single);
    const std::string excluded = single == 1 ? "superseded" : "replaced";
    fail_over(node, old, successor);
    CHECK(node.state_of(old) == excluded);
    node.ever_eligible.clear();
    node.end(successor);
    node.snapshot({}, {1});
    node.pass(1h);
    CHECK(node.state_of(old) == excluded);
    CHECK(node.ever_eligible.empty());
    node.agent_returns(1, old);
    CHECK(node.state_of(old) == "serving");
    node.end(old);
    CHECK(node.cluster.view().instances().empty());
  }
}

TEST_CASE("only a task of the same app that becomes ready later is a successor") {
  TestNode node;
  const Task old = task_on(1, "old");
  const Task peer = task_on(2, "peer");
  node.snapshot({old});
  node.update(peer);
  node.end(old, GoneReason::lost);
  node.snapshot({peer}, {1});
  CHECK(node.state_of(old) == "last resort");

  Task other_app = task_on(3, "other");
  other_app.name = "cache";
  node.update(other_app);
  node.drain("peer");
  node.drain("peer", false);
  CHECK(node.state_of(old) == "last resort");

  const Task successor = task_on(3, "new");
  const auto check_result = [&](Health health) {
    const std::pair result{key_of(successor), health};
    node.cluster.set_checked({&result, 1});
  };
  check_result(Health::pending);
  node.update(successor);
  CHECK(node.state_of(old) == "last resort");
  check_result(Health::healthy);
  CHECK(node.state_of(old) == "replaced");
}

TEST_CASE("a successor counts if it starts before the next snapshot or appears in it") {
  const Task old = task_on(1, "old");
  const Task successor = task_on(2, "new");
  TestNode streaming;
  streaming.snapshot({old});
  streaming.end(old, GoneReason::lost);
  streaming.update(successor);
  CHECK(streaming.state_of(old) == "replaced");

  TestNode polling;
  polling.snapshot({old});
  polling.snapshot({successor}, {1});
  CHECK(polling.state_of(old) == "replaced");
}

TEST_CASE("when many agents are lost, tasks are held and a successor replaces only one") {
  TestNode node{false, 13};
  std::vector<Task> tasks;
  std::set<int> lost;
  for (int agent = 1; agent <= 12; ++agent) {
    tasks.push_back(task_on(agent, "t" + std::to_string(agent)));
    lost.insert(agent);
  }
  node.snapshot(tasks);
  for (const Task& task : tasks) node.end(task, GoneReason::lost);
  node.snapshot({}, lost);
  node.update(task_on(13, "new"));
  std::multiset<std::string> states;
  for (const Task& task : tasks) states.insert(node.state_of(task));
  CHECK(states.count("replaced") == 1);
  CHECK(states.count("serving") == 11);
}

TEST_CASE("a superseded task that returns stays excluded until no newer instance is left") {
  for (const bool host_fails : {false, true}) {
    CAPTURE(host_fails);
    TestNode node;
    const Task old = task_on(1, "old", 1000);
    const Task successor = task_on(2, "new", 2000);
    fail_over(node, old, successor);
    if (host_fails) {
      node.set_host(1, MemberStatus::host_down);
      node.pass(1s);
      REQUIRE(node.state_of(old) == "gone");
      node.set_host(1, MemberStatus::alive);
    }
    node.ever_eligible.clear();
    node.agent_returns(1, old);
    CHECK(node.state_of(old) == "superseded");
    node.snapshot({old}, {2});
    CHECK(node.state_of(successor) == "last resort");
    // One snapshot ends the successor and, in a later slice, brings a still newer instance.
    const Task third = task_on(3, "third", 3000);
    node.snapshot({old, third});
    CHECK_FALSE(node.ever_eligible.contains("old"));
    node.update(in_state(third, TaskState::killing));
    CHECK(node.state_of(old) == "superseded");
    node.end(third);
    CHECK(node.state_of(old) == "serving");
  }
}

TEST_CASE("the newest single instance wins, in whatever order muster learns of the tasks") {
  struct Row {
    const char* what;
    Task older;
    Task newer;
  };
  const std::vector<Row> rows{
      {"start time, against the order of IDs", task_on(1, "z", 1000), task_on(2, "a", 2000)},
      {"incarnation, against the clocks", task_on(1, marathon_id(9), 2000),
       task_on(2, marathon_id(10), 1000)},
      {"a number that is not an incarnation", task_on(1, "db.2", 1000), task_on(2, "db.1", 2000)},
  };
  for (const Row& row : rows) {
    for (const bool older_first : {true, false}) {
      CAPTURE(row.what);
      CAPTURE(older_first);
      TestNode node;
      node.snapshot({older_first ? row.older : row.newer});
      node.update(older_first ? row.newer : row.older);
      CHECK(node.state_of(row.older) == "superseded");
      CHECK(node.state_of(row.newer) == "serving");
    }
  }
}

TEST_CASE("neither a wrong clock nor a later status makes the old instance the newest") {
  TestNode node;
  const Task old = task_on(1, "old", 9000);
  const Task successor = task_on(2, "new", 2000);
  fail_over(node, old, successor);
  CHECK(node.state_of(old) == "superseded");
  node.agent_returns(1, task_on(1, "old", 99'000));
  CHECK(node.state_of(old) == "superseded");
  CHECK(node.state_of(successor) == "serving");
}

TEST_CASE("single instances of different apps do not affect each other") {
  TestNode node;
  const std::string uuid = ".instance-f2c1f1a2-5b1e-11e9-8647-d663bd873d93.web.1";
  const Task of_one_pod = task_on(1, "shop" + uuid, 1000);
  const Task of_another_pod = task_on(2, "blog" + uuid, 2000);
  node.snapshot({of_one_pod, of_another_pod});
  CHECK(node.state_of(of_one_pod) == "serving");
  CHECK(node.state_of(of_another_pod) == "serving");
}

TEST_CASE("an exclusion reaches followers, and survives a new publisher and a restart") {
  for (const std::int64_t single : {0, 1}) {
    CAPTURE(single);
    const Task old = task_on(1, "old", 1000 * single);
    const Task successor = task_on(2, "new", 2000 * single);
    const std::string excluded = single == 1 ? "superseded" : "replaced";
    TestNode first{true};
    first.cluster.lead();
    fail_over(first, old, successor);
    first.end(successor);

    TestNode second{true};
    second.receive(first.cluster.take_writes());
    CHECK(second.state_of(old) == excluded);
    second.cluster.lead();
    second.snapshot({}, {1});
    CHECK(second.state_of(old) == excluded);

    TestNode restarted;
    restarted.restore_from(second);
    restarted.snapshot({}, {1});
    CHECK(restarted.state_of(old) == excluded);
    CHECK(restarted.ever_eligible.empty());

    // A follower that was down while the task returned drops its saved record.
    TestNode follower{true};
    follower.restore_from(second);
    TestNode third{true};
    third.cluster.lead();
    third.snapshot({old});
    follower.receive(third.cluster.take_writes());
    follower.pass(10s);
    CHECK(follower.state_of(old) == "serving");
  }
}

TEST_CASE("under a publisher of an earlier release, an exclusion ends when the agent returns") {
  TestNode publisher{true};
  publisher.cluster.lead();
  const Task old = task_on(1, "old", 1000);
  fail_over(publisher, old, task_on(2, "new", 2000));
  TestNode follower{true};
  follower.receive(publisher.cluster.take_writes());
  follower.cluster.set_instances_frozen(true);
  CHECK(follower.state_of(old) == "superseded");
  const Agent agent = numbered_agent(1);
  follower.receive(
      {{cluster::shard_of(agent), cluster::record_key(agent.id), *cluster::encode(agent)}});
  CHECK(follower.state_of(old) == "serving");
  follower.cluster.set_instances_frozen(false);
  CHECK(follower.state_of(old) == "superseded");
}

TEST_SUITE_END();
