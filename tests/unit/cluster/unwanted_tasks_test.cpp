// Unreachable tasks that Marathon no longer wants, with the watcher and the publisher on two nodes.

#include "cluster/core/unwanted_tasks.hpp"

#include <memory>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "exclusion_cluster.hpp"

using namespace muster;
using namespace muster::testing;

namespace {

std::string instance_id(int number, const std::string& container = "_app") {
  return "web.instance-f2c1f1a" + std::to_string(number) + "-5b1e-11e9-8647-d663bd873d93." +
         container + ".1";
}

class MarathonNodes {
 public:
  MarathonNodes() {
    Member member;
    member.id = NodeId{"watcher"};
    member.status = MemberStatus::alive;
    member.epoch = 1;
    watcher_.set_self(member.id, member.epoch);
    watcher_.elect(true);
    replica_.set_members({&member, 1}, publisher.now);
    MarathonUpdate first;
    first.snapshot = true;
    first.connection = MarathonConnection{.connected = true};
    observe(first);
  }

  void observe(MarathonUpdate update) {
    update.framework = FrameworkId{"f1"};
    watcher_.observe(update, publisher.now);
  }
  void set_instances(std::uint32_t instances) {
    MarathonUpdate update;
    update.app_statuses = {{"/web", instances}};
    observe(update);
  }
  void delete_app() {
    set_instances(1);
    MarathonUpdate update;
    update.apps_gone = {"/web"};
    observe(update);
  }
  /// Runs the periodic check on both nodes, and returns the task's state.
  std::string state_of(const Task& task) {
    ClusterDelta all;
    for (const auto& entry : publisher.cluster.view().tasks())
      all.tasks.push_back({nullptr, entry.second});
    cluster::UnwantedTasks unwanted;
    unwanted.note(all);
    replica_.receive(watcher_.take_own().writes, publisher.now);
    publisher.cluster.set_unwanted(unwanted.find(publisher.cluster.view(), replica_));
    return publisher.state_of(task);
  }

  TestNode publisher;

 private:
  cluster::Checks watcher_;
  cluster::Checks replica_;
};

}  // namespace

TEST_SUITE_BEGIN("cluster/core/unwanted_tasks");

TEST_CASE("an unreachable task that Marathon no longer wants is not a last resort") {
  const Task old = task_on(1, instance_id(1));
  const Task peer = task_on(2, instance_id(2));
  MarathonNodes nodes;
  nodes.publisher.snapshot({old, peer});
  nodes.set_instances(2);
  nodes.publisher.snapshot({peer}, {1});
  REQUIRE(nodes.state_of(old) == "last resort");
  SUBCASE("enough instances") {
    nodes.set_instances(1);
  }
  SUBCASE("scaled to 0") {
    nodes.set_instances(0);
  }
  SUBCASE("deleted") {
    nodes.delete_app();
  }
  CHECK(nodes.state_of(old) == "replaced");
  CHECK(nodes.state_of(peer) == "serving");
  nodes.publisher.end(peer);
  CHECK(nodes.state_of(old) == "replaced");
  nodes.publisher.agent_returns(1, old);
  CHECK(nodes.state_of(old) == "serving");
}

TEST_CASE("an app that was deleted before its agent became unreachable has no last resort") {
  const Task old = task_on(1, instance_id(1));
  MarathonNodes nodes;
  nodes.publisher.snapshot({old});
  nodes.delete_app();
  CHECK(nodes.state_of(old) == "serving");
  nodes.publisher.snapshot({}, {1});
  CHECK(nodes.state_of(old) == "replaced");
}

TEST_CASE("a last resort stays unless a connected Marathon no longer wants it") {
  Task old = task_on(1, instance_id(1));
  Task peer = task_on(2, instance_id(2));
  MarathonNodes nodes;
  MarathonUpdate update;
  SUBCASE("the account cannot read the app") {}
  SUBCASE("Marathon is disconnected") {
    nodes.set_instances(0);
    update.connection = MarathonConnection{};
  }
  SUBCASE("the other instance is unhealthy") {
    peer.health = Health::unhealthy;
    nodes.set_instances(1);
  }
  SUBCASE("a pod has the ID of a deleted app") {
    old.id = TaskId{instance_id(1, "api")};
    nodes.delete_app();
  }
  SUBCASE("the app wants more instances than serve") {
    nodes.set_instances(2);
  }
  SUBCASE("the app was deleted and created again") {
    nodes.delete_app();
    nodes.set_instances(2);
  }
  nodes.observe(update);
  nodes.publisher.snapshot({old, peer});
  nodes.publisher.snapshot({peer}, {1});
  CHECK(nodes.state_of(old) == "last resort");
}

TEST_CASE("an older single instance serves again once the unreachable newer one is unwanted") {
  const Task older = task_on(1, instance_id(1), 1000);
  const Task newer = task_on(2, instance_id(2), 2000);
  MarathonNodes nodes;
  nodes.publisher.snapshot({older, newer});
  nodes.set_instances(1);
  nodes.publisher.snapshot({older}, {2});
  CHECK(nodes.state_of(newer) == "last resort");
  nodes.set_instances(0);
  CHECK(nodes.state_of(newer) == "superseded");
  CHECK(nodes.state_of(older) == "serving");
}

TEST_SUITE_END();
