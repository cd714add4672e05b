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

TEST_CASE("single instances are grouped by app, for any scheduler") {
  struct Row {
    const char* what;
    std::vector<std::string> names;
    std::vector<std::string> discovery_names;
    bool same_vip;
    bool same_app;
  };
  const std::vector<Row> rows{
      {"equal task names", {"postgres", "postgres"}, {"orders", "billing"}, false, false},
      {"equal discovery names", {"s3-0", "s3-1"}, {"s3", "s3"}, true, true},
      {"a new VIP", {"s3-0", "s3-1"}, {"s3", "s3"}, false, true},
      {"no discovery names", {"postgres", "postgres"}, {"", ""}, true, true},
      {"no discovery names, two VIPs", {"postgres", "postgres"}, {"", ""}, false, false},
      {"two apps at one VIP", {"a", "b"}, {"a", "b"}, true, false},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    std::vector<Task> tasks{task_on(1, "old", 1000), task_on(2, "new", 2000)};
    for (std::size_t i = 0; i < tasks.size(); ++i) {
      tasks[i].name = row.names[i];
      tasks[i].discovery_name = row.discovery_names[i];
    }
    if (!row.same_vip) tasks[1].ports[0].vips[0].host = VipName{"other.marathon"};
    TestNode node;
    node.snapshot({tasks[0]});
    Task staging = in_state(tasks[1], TaskState::staging);
    staging.ports.clear();  // as for a container port, which is known only once the task runs
    node.update(staging);
    node.update(tasks[1]);
    CHECK(node.state_of(tasks[0]) == (row.same_app ? "superseded" : "serving"));
    CHECK(node.state_of(tasks[1]) == "serving");
    CHECK(cluster::shared_single_vips(node.cluster.view()).size() ==
          (row.same_vip && !row.same_app ? 1U : 0U));
  }
}

TEST_CASE("when polling, a task that the previous snapshot lacked is newer despite its clock") {
  TestNode node;
  const Task old = task_on(1, "old", 9000);
  const Task second = task_on(2, "z", 2000);
  node.snapshot({old});
  node.pass(5s);
  node.snapshot({old, second});
  CHECK(node.state_of(old) == "superseded");
  // A task on an agent that returns was not launched recently.
  const Task oldest = task_on(3, "oldest", 1000);
  node.snapshot({old, second}, {3});
  node.snapshot({old, second, oldest});
  CHECK(node.state_of(oldest) == "superseded");
  CHECK(node.state_of(second) == "serving");
}

TEST_CASE("all containers of one pod instance win, in whatever order concurrent launches run") {
  const auto container = [](int agent, const std::string& name) {
    const std::string uuid = "f2c1f1a" + std::to_string(agent) + "-5b1e-11e9-8647-d663bd873d93";
    return task_on(agent, "shop.instance-" + uuid + '.' + name + ".1", std::int64_t{1000} * agent);
  };
  const std::vector<Task> run_order{container(1, "db"), container(2, "db"), container(2, "api"),
                                    container(1, "api")};
  TestNode node;
  node.snapshot({});
  for (const Task& task : run_order) node.update(in_state(task, TaskState::staging));
  for (const Task& task : run_order) node.update(task);
  for (const std::string name : {"db", "api"}) {
    CHECK(node.state_of(container(1, name)) == "superseded");
    CHECK(node.state_of(container(2, name)) == "serving");
  }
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

TEST_SUITE_END();
