#include "cluster/core/task_gate.hpp"

#include <string>

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::cluster;

namespace {

constexpr TimePoint kStart{Duration{1'000'000}};

TaskKey key(const std::string& app, const std::string& suffix = "_app.1") {
  return {FrameworkId{"F"},
          TaskId{app + ".instance-01cffedd-61b2-11e6-9ba0-70b3d5800001." + suffix}};
}

/// A node with a gate, which receives the records of a watcher on another node.
struct Nodes {
  Nodes() {
    watcher.set_self(NodeId{"watcher"}, 1);
    watcher.elect(true);
    Member member;
    member.id = NodeId{"watcher"};
    member.status = MemberStatus::alive;
    member.epoch = 1;
    reader.set_members(std::vector{member}, kStart);
    update.snapshot = true;
    update.app_statuses = {{"/web", 3, true}, {"/plain", {}, false}};
    update.connection = MarathonConnection{true, "buffered"};
    publish();
    ClusterDelta initial;
    initial.complete = true;
    gate.hold(initial, reader, kStart);
  }
  Checks::Changes publish() {
    update.framework = FrameworkId{"F"};
    watcher.observe(std::exchange(update, {}), kStart);
    reader.receive(watcher.take_own().writes, kStart);
    return gate.release(reader, kStart);
  }
  bool holds(const TaskKey& task_key) {
    Task task;
    task.framework_id = task_key.framework;
    task.id = task_key.task;
    ClusterDelta delta;
    delta.complete = true;
    delta.tasks.push_back({nullptr, std::make_shared<const Task>(task)});
    return gate.hold(delta, reader, kStart) == Checks::Changes{{task_key, Health::pending}};
  }

  Checks watcher;
  Checks reader;
  TaskGate gate;
  MarathonUpdate update;
};

}  // namespace

TEST_CASE("app statuses and the Marathon connection are replicated") {
  Nodes nodes;
  const Checks::Marathon& marathon = nodes.reader.marathons().at(FrameworkId{"F"});
  REQUIRE(marathon.find_app_status("web") != nullptr);
  CHECK(*marathon.find_app_status("web") == MarathonAppStatus{"/web", 3, true});
  CHECK(marathon.connection.connection == MarathonConnection{true, "buffered"});
  nodes.update.apps_gone = {"/web"};
  nodes.publish();
  CHECK(marathon.find_app_status("web") == nullptr);
}

TEST_CASE("the gate holds a new task of a checked app until the watcher reports it") {
  Nodes nodes;
  REQUIRE(nodes.holds(key("web")));
  CHECK(nodes.publish().empty());
  Health expected = Health::unchecked;
  SUBCASE("with a result") {
    expected = Health::healthy;
    nodes.update.tasks = {{key("web"), expected, 1, ""}};
  }
  SUBCASE("as exempt") {
    nodes.update.tasks = {{key("web"), expected, 0, ""}};
  }
  SUBCASE("or Marathon is unreachable") {
    nodes.update.connection = MarathonConnection{};
  }
  CHECK(nodes.publish() == Checks::Changes{{key("web"), expected}});
  CHECK_FALSE(nodes.holds(key("web")));
}

TEST_CASE("the gate times out, and waits only once for an app that stays unknown") {
  Nodes nodes;
  REQUIRE(nodes.holds(key("web")));
  REQUIRE(nodes.holds(key("secret")));
  CHECK(nodes.gate.release(nodes.reader, kStart + TaskGate::kUnknownAppTimeout) ==
        Checks::Changes{{key("secret"), Health::unchecked}});
  CHECK(nodes.gate.release(nodes.reader, kStart + TaskGate::kTimeout) ==
        Checks::Changes{{key("web"), Health::unchecked}});
  CHECK_FALSE(nodes.holds(key("secret", "_app.2")));
}

TEST_CASE("the gate passes tasks that Marathon does not check, and the initial state") {
  Nodes nodes;
  CHECK_FALSE(nodes.holds(key("plain")));
  CHECK_FALSE(nodes.holds(key("pod", "container.1")));
  CHECK_FALSE(nodes.holds({FrameworkId{"other"}, key("web").task}));
  nodes.gate = {};
  CHECK_FALSE(nodes.holds(key("web")));
}

TEST_CASE("the gate ignores records that remain after another node became the watcher") {
  Nodes nodes;
  const RecordWrite takeover{marathon_shard(FrameworkId{"F"}), watcher_key(),
                             *encode(WatcherRecord{"old", 1})};
  nodes.reader.receive(std::vector{takeover}, kStart);
  CHECK_FALSE(nodes.holds(key("web")));
}
