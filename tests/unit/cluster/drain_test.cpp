// The lifetime and replication of `muster drain`.

#include <chrono>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "exclusion_cluster.hpp"

using namespace muster;
using namespace muster::testing;
using namespace std::chrono_literals;

TEST_SUITE_BEGIN("cluster/core/drains");

TEST_CASE("a drain outlasts the loss of the task's host, and ends with the task") {
  TestNode node;
  const Task task = task_on(1, "web");
  node.snapshot({task});
  REQUIRE(node.drain("web"));
  CHECK(backend_weight(*node.cluster.view().task(key("web"))) == 0);
  node.set_host(1, MemberStatus::host_down);
  node.end(task, GoneReason::lost);
  node.pass(1h);
  REQUIRE(node.state_of(task) == "gone");
  node.set_host(1, MemberStatus::alive);
  node.agent_returns(1, task);
  node.pass(48h);
  CHECK(node.state_of(task) == "drained");
  node.end(task);
  node.update(task);  // The scheduler reuses the ID.
  CHECK(node.state_of(task) == "serving");

  node.drain("web");
  node.snapshot({});
  node.pass(25h);
  CHECK(node.cluster.view().drains().empty());
}

TEST_CASE("any node can undo a drain, even if its clock is behind") {
  const Task task = task_on(1, "web");
  TestNode publisher{true};
  TestNode follower{true};
  follower.clock_error = -1h;
  publisher.cluster.lead();
  publisher.snapshot({task});
  follower.receive(publisher.cluster.take_writes());
  publisher.drain("web");
  const auto drain = publisher.cluster.take_own().writes;
  follower.receive(drain);
  CHECK(follower.state_of(task) == "drained");
  follower.drain("web", false);
  const auto undo = follower.cluster.take_own().writes;
  publisher.receive(undo);
  CHECK(publisher.state_of(task) == "serving");

  // The older record comes back, as after a network partition, and is overwritten.
  follower.receive(drain);
  CHECK(follower.state_of(task) == "serving");
  follower.pass(10s);
  CHECK(follower.cluster.take_own().writes == undo);

  publisher.end(task);
  follower.receive(publisher.cluster.take_own().writes);
  CHECK(follower.cluster.view().drains().empty());
}

TEST_CASE("a restarted node publishes a saved drain only if it is missing from gossip") {
  const Task task = task_on(1, "web");
  TestNode before{true};
  before.cluster.lead();
  before.snapshot({task});
  before.drain("web");
  const auto drain = before.cluster.take_own().writes;

  TestNode alone{true};
  alone.restore_from(before);
  CHECK(alone.ever_eligible.empty());
  alone.pass(10s);
  CHECK(alone.cluster.take_own().writes == drain);

  TestNode rejoining{true};
  rejoining.restore_from(before);
  before.drain("web", false);
  rejoining.receive(before.cluster.take_own().writes);
  rejoining.pass(10s);
  CHECK(rejoining.state_of(task) == "serving");
  CHECK(rejoining.cluster.take_own().writes.empty());
}

TEST_CASE("drains above the limit are refused, and existing ones can still be undone") {
  TestNode node;
  for (std::size_t i = 0; i < cluster::kMaxDrains; ++i) {
    REQUIRE(node.drain("t" + std::to_string(i)));
  }
  CHECK_FALSE(node.drain("one-more"));
  CHECK(node.drain("t0", false));
}

TEST_CASE("instance and drain records keep their encoding, and corrupt ones are rejected") {
  const auto bytes = [](const std::vector<int>& values) {
    std::vector<std::byte> out;
    out.reserve(values.size());
    for (const int value : values) out.push_back(static_cast<std::byte>(value));
    return out;
  };
  const auto instance = bytes({1, 1, 1, 1, 2, 8, 0, 0, 0, 0, 0, 0, 1, 2, 3, 1, 1});
  const auto drain = bytes({1, 1, 8, 0, 0, 0, 0, 0, 0, 1, 2, 2, 1, 1});
  CHECK(cluster::encode(cluster::InstanceRecord{true, 258, true}) == instance);
  CHECK(cluster::encode(cluster::DrainRecord{258, true}) == drain);
  CHECK(*cluster::decode_instance(instance) == cluster::InstanceRecord{true, 258, true});
  CHECK(*cluster::decode_drain(drain) == cluster::DrainRecord{258, true});
  CHECK_FALSE(cluster::decode_instance(bytes({1, 3, 1, 2})).has_value());
  CHECK_FALSE(cluster::decode_drain(bytes({1, 1, 8, 255, 0, 0, 0, 0, 0, 0, 0})).has_value());
  CHECK_FALSE(cluster::decode_drain(bytes({1, 1, 8, 0})).has_value());
}

TEST_SUITE_END();
