#include <doctest/doctest.h>

#include "tests/sim/cluster.hpp"

namespace muster::gossip::sim {
namespace {

using namespace std::chrono_literals;

/// Returns the time until all nodes have the same view, or a minute if they never do.
Duration recovery_time(Cluster& cluster) {
  return cluster.run_until([&] { return cluster.views_equal(); }, 60s).value_or(60s);
}

TEST_CASE("a cluster recovers from each of 20 consecutive partitions within 5 s") {
  for (const std::size_t nodes : {4U, 30U}) {
    Cluster cluster{nodes, 7};
    cluster.check_false_deaths = false;
    cluster.start_warm();
    cluster.run_for(1s);
    for (int round = 0; round < 20; ++round) {
      CAPTURE(nodes);
      CAPTURE(round);
      // Connectivity returns node by node, so for a while some paths work in one direction only.
      for (std::size_t healed = 0; healed < 4; ++healed) {
        cluster.cut([=](auto from, auto to) {
          return (from < nodes / 2) != (to < nodes / 2) && to >= healed * nodes / 4;
        });
        cluster.run_for(healed == 0 ? 4s : Duration{cluster.rng().below(1'500)});
      }
      cluster.heal();
      REQUIRE(recovery_time(cluster) <= 5s);
    }
  }
}

TEST_CASE("a node that missed the deletion of the cluster's last record catches up") {
  Cluster cluster{2, 7};
  cluster.check_false_deaths = false;
  cluster.start_warm();
  cluster.own(0, "shard");
  cluster.publish(0, {{"shard", "key", std::vector{std::byte{1}}}});
  cluster.run_for(1s);
  REQUIRE(cluster.node(1).replica.at("shard").size() == 1);
  cluster.cut([](auto, auto) { return true; });
  cluster.publish(0, {{"shard", "key", std::nullopt}});
  cluster.run_for(10s);
  cluster.heal();
  CHECK(recovery_time(cluster) <= 5s);
  CHECK(cluster.node(1).replica["shard"].empty());
}

TEST_CASE("a node that stalls repeatedly waits longer before each return") {
  Cluster cluster{8, 7};
  cluster.check_false_deaths = false;
  cluster.start_warm();
  cluster.run_for(1s);
  const auto stall = [&] {
    cluster.pause(3, 3s);
    cluster.run_for(3s);
    return recovery_time(cluster);
  };
  CHECK(stall() < 2s);
  CHECK(stall() >= 2s);
  CHECK(stall() >= 4s);
  CHECK(stall() >= 8s);
}

}  // namespace
}  // namespace muster::gossip::sim
