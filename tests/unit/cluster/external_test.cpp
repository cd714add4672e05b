#include "cluster/core/external.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "cluster/core/cluster.hpp"
#include "samples.hpp"

using namespace muster;
using namespace muster::cluster;
using namespace muster::testing;

namespace {

constexpr TimePoint kStart{Duration{1'000'000}};
constexpr TimePoint kSettled = kStart + External::kSettle;
const Cluster::WallTime kWall{};

ExternalVip vip(const std::string& name, std::vector<Endpoint> backends) {
  return {{VipName{name + ".external"}, port(5432), Protocol::tcp}, std::move(backends)};
}
const Endpoint kOne{ip("10.0.0.9"), port(5432)};
const Endpoint kOther{ip("10.0.0.10"), port(5432)};

Member member(const std::string& id) {
  Member out;
  out.id = NodeId{id};
  return out;
}

/// Returns the view's backends of the static VIP with this name.
std::vector<std::string> backends(const Cluster& cluster, const std::string& name) {
  std::vector<std::string> out;
  for (const auto& [key, task] : cluster.view().tasks()) {
    if (task->name == name) out.push_back(to_string(task->ports.at(0).endpoints.at(0)));
  }
  return out;
}

/// A node that observes Mesos itself and declares the static VIP "db".
struct Publisher {
  Publisher() { snapshot(kStart); }
  void snapshot(TimePoint now) {
    Observation seen = make_snapshot(3);
    external.add_to(seen, cluster.view(), now);
    cluster.observe(std::move(seen), now, kWall);
  }
  void reconcile(TimePoint now) {
    Observation due = external.difference(cluster.view(), now);
    if (due != Observation{}) cluster.observe(std::move(due), now, kWall);
  }
  void receive(const std::string& node, const std::vector<ExternalVip>& declared) {
    External other{declared, kStart};
    other.set_self(NodeId{node}, true);
    external.receive(other.take_own().writes);
  }
  External external{{vip("db", {kOne, kOther})}, kStart};
  Cluster cluster;
};

}  // namespace

TEST_SUITE_BEGIN("cluster/core/external");

TEST_CASE("a declared static VIP appears alongside the Mesos VIPs") {
  Publisher node;
  CHECK(backends(node.cluster, "db") ==
        std::vector<std::string>{"10.0.0.10:5432", "10.0.0.9:5432"});
  CHECK(node.cluster.view().tasks().size() == 5);
  const auto& vips = node.cluster.view().vips();
  REQUIRE(vips.contains(VipName{"db.external"}));
  CHECK(vips.at(VipName{"db.external"})->v4.has_value());
  node.reconcile(kSettled);
  node.snapshot(kSettled);
  CHECK(backends(node.cluster, "db").size() == 2);
}

TEST_CASE("other nodes' declarations are added and removed between snapshots") {
  Publisher node;
  node.receive("b", {vip("cache", {kOne})});
  node.reconcile(kSettled);
  CHECK(backends(node.cluster, "cache") == std::vector<std::string>{"10.0.0.9:5432"});

  SUBCASE("the declaring node is forgotten") {
    node.external.set_members(std::vector{member("a"), member("b")}, kSettled);
    node.external.set_members(std::vector{member("a")}, kSettled);
    node.reconcile(kSettled);
    CHECK(backends(node.cluster, "cache").empty());
    CHECK(backends(node.cluster, "db").size() == 2);
  }
  SUBCASE("the declaring node is still a member") {
    node.external.set_members(std::vector{member("a"), member("b")}, kSettled);
    node.reconcile(kSettled);
    CHECK(backends(node.cluster, "cache").size() == 1);
  }
  SUBCASE("a newly started publisher keeps undeclared VIPs until the settle time has passed") {
    node.external = External{{}, kSettled};
    node.snapshot(kSettled);
    node.reconcile(kSettled + Duration{1'000});
    CHECK(backends(node.cluster, "cache").size() == 1);
    node.reconcile(kSettled + External::kSettle);
    CHECK(backends(node.cluster, "cache").empty());
  }
}

TEST_CASE("static VIPs from nodes above the limit are ignored") {
  Publisher node;  // The publisher is the first declaring node.
  for (std::size_t index = 2; index < External::kMaxNodes; ++index) {
    node.receive("node" + std::to_string(index), {vip("cache", {kOne})});
  }
  node.receive("last", {vip("last", {kOne})});
  node.receive("excess", {vip("excess", {kOne})});
  node.reconcile(kSettled);
  CHECK(backends(node.cluster, "last").size() == 1);
  CHECK(backends(node.cluster, "excess").empty());
  CHECK(node.external.ignored_nodes() == std::set<std::string>{"excess"});
}

TEST_CASE("the pseudo agent and framework are removed with the last declaration") {
  Publisher node;
  CHECK(has_external(node.cluster.view()));
  node.external = External{{}, kStart};
  node.reconcile(kSettled);
  CHECK(backends(node.cluster, "db").empty());
  node.reconcile(kSettled + Duration{1'000});
  CHECK_FALSE(has_external(node.cluster.view()));
  CHECK(node.cluster.view().frameworks().size() == 1);
  CHECK(node.external.difference(node.cluster.view(), kSettled) == Observation{});
}

TEST_CASE("without gossip, an undeclared VIP is removed with the next snapshot") {
  Publisher node;
  const TimePoint again = kStart + Duration{1'000};
  node.external = External{{vip("cache", {kOne})}, again, Duration{0}};
  node.snapshot(again);
  CHECK(backends(node.cluster, "db").empty());
  CHECK(backends(node.cluster, "cache").size() == 1);

  node.external = External{{}, again, Duration{0}};
  node.snapshot(again + Duration{1'000});
  CHECK(backends(node.cluster, "cache").empty());
}

TEST_CASE("conflicting declarations keep the current backends and are reported") {
  Publisher node;
  node.external.set_self(NodeId{"b"}, true);
  node.receive("a", {vip("db", {kOne})});
  node.receive("c", {vip("db", {kOne, kOther})});
  node.reconcile(kSettled);
  CHECK(backends(node.cluster, "db").size() == 2);
  const auto& disputes = node.external.disputes();
  REQUIRE(disputes.size() == 1);
  CHECK(disputes.begin()->second == External::Dispute{"db.external:5432", {"a", "b", "c"}, "b"});
}

TEST_CASE("a node withdraws the declarations of its previous run") {
  External before{{vip("old", {kOne})}, kStart};
  before.set_self(NodeId{"a"}, true);
  const OwnShards written = before.take_own();
  CHECK(written.take.size() == 1);
  External now{{vip("db", {kOne})}, kStart};
  now.set_self(NodeId{"a"}, true);
  (void)now.take_own();
  now.receive(written.writes);
  const OwnShards own = now.take_own();
  REQUIRE(own.writes.size() == 1);
  CHECK(own.writes[0].key == written.writes[0].key);
  CHECK_FALSE(own.writes[0].value.has_value());
}

TEST_CASE("a node that may not write records declares nothing") {
  External node{{vip("db", {kOne})}, kStart};
  node.set_self(NodeId{"a"}, false);
  CHECK(node.take_own().empty());
  CHECK(node.difference(Table{}, kSettled) == Observation{});
}

TEST_CASE("a record that is not a static backend is ignored") {
  Publisher node;
  Task task = make_task("t9");
  const auto value = encode(task);
  REQUIRE(value.has_value());
  const ShardId shard{ShardKind::external, AgentId{"b"}};
  const RecordWrite write{shard, record_key(key_of(task)), *value};
  node.external.receive(std::vector{write});
  node.reconcile(kSettled);
  CHECK(node.external.disputes().empty());
  CHECK(node.cluster.view().tasks().size() == 5);
}
