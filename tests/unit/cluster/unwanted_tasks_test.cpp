// Unreachable tasks that Marathon no longer wants, with the watcher and the publisher on two nodes.

#include "cluster/core/unwanted_tasks.hpp"

#include <memory>
#include <optional>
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
  /// Without `instances`, the app is deleted.
  void set_app(std::optional<std::uint32_t> instances, const std::vector<Task>& tasks) {
    MarathonUpdate update;
    if (instances) {
      update.app_statuses = {{"/web", instances}};
    } else {
      update.apps_gone = {"/web"};
    }
    update.task_lists = {{"/web", {}}};
    for (const Task& task : tasks) update.task_lists[0].tasks.push_back(task.id);
    observe(update);
  }
  /// Runs the periodic check on both nodes, and returns the task's state.
  std::string state_of(const Task& task) {
    ClusterDelta all;
    for (const auto& entry : publisher.cluster.view().tasks())
      all.tasks.push_back({nullptr, entry.second});
    cluster::UnwantedTasks unwanted;
    unwanted.note(all);
    watcher_.publish_unlisted(unwanted.unreachable());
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
  nodes.set_app(2, {old, peer});
  nodes.publisher.snapshot({peer}, {1});
  REQUIRE(nodes.state_of(old) == "last resort");
  SUBCASE("expunged") {
    nodes.set_app(2, {peer});
  }
  SUBCASE("enough instances") {
    nodes.set_app(1, {old, peer});
  }
  SUBCASE("scaled to 0") {
    nodes.set_app(0, {old, peer});
  }
  SUBCASE("deleted") {
    nodes.set_app(std::nullopt, {});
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
  nodes.set_app(std::nullopt, {});
  CHECK(nodes.state_of(old) == "serving");
  nodes.publisher.snapshot({}, {1});
  CHECK(nodes.state_of(old) == "replaced");
}

TEST_CASE("a last resort stays unless a connected Marathon no longer wants it") {
  Task old = task_on(1, instance_id(1));
  Task peer = task_on(2, instance_id(2));
  std::set<int> unreachable{1};
  MarathonNodes nodes;
  MarathonUpdate update;
  SUBCASE("the account cannot read the app") {}
  SUBCASE("Marathon is disconnected") {
    nodes.set_app(0, {});
    update.connection = MarathonConnection{};
  }
  SUBCASE("the leader has changed") {
    nodes.set_app(2, {});
    update.task_lists_reset = true;
  }
  SUBCASE("the other instance is unhealthy") {
    peer.health = Health::unhealthy;
    nodes.set_app(1, {old, peer});
  }
  SUBCASE("a pod has the ID of a deleted app") {
    old.id = TaskId{instance_id(1, "api")};
    nodes.set_app(std::nullopt, {});
  }
  SUBCASE("the master has lost most agents") {
    unreachable = {1, 2};
    nodes.set_app(2, {});
  }
  nodes.observe(update);
  nodes.publisher.snapshot({old, peer});
  nodes.publisher.snapshot(unreachable.contains(2) ? std::vector<Task>{} : std::vector{peer},
                           unreachable);
  CHECK(nodes.state_of(old) == "last resort");
}

TEST_CASE("an older single instance serves again once Marathon has expunged the newer one") {
  const Task older = task_on(1, instance_id(1), 1000);
  const Task newer = task_on(2, instance_id(2), 2000);
  MarathonNodes nodes;
  nodes.publisher.snapshot({older, newer});
  nodes.set_app(1, {older, newer});
  nodes.publisher.snapshot({older}, {2});
  CHECK(nodes.state_of(newer) == "last resort");
  nodes.set_app(1, {older});
  CHECK(nodes.state_of(newer) == "superseded");
  CHECK(nodes.state_of(older) == "serving");
}

TEST_SUITE_END();
