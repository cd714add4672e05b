#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "cluster/core/cluster.hpp"
#include "cluster/core/external.hpp"
#include "samples.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::cluster;
using namespace muster::testing;

namespace {

constexpr TimePoint kStart{Duration{1'000'000}};
const Cluster::WallTime kWall{};
const VipLabel kDb{VipName{"db.external"}, port(5432), Protocol::tcp};
using Addresses = std::vector<std::string>;

ExternalVip db_at(const char* address) {
  return {kDb, {{ip(address), port(5432)}}};
}

ExternalVip db_named(const char* address) {
  return {kDb, {}, {{"pg.example.org", port(5432), {{ip(address), port(5432)}}}}};
}

Member member(const char* id, MemberStatus status = MemberStatus::alive) {
  Member out;
  out.id = NodeId{id};
  out.status = status;
  return out;
}

Addresses served(const Cluster& cluster) {
  Addresses out;
  for (const auto& [endpoint, backend] : served_backends(cluster.view(), kDb)) {
    out.push_back(endpoint.address.to_string());
  }
  return out;
}

/// The node "a", which publishes, and its peer "b".
struct TwoNodes {
  TwoNodes() {
    own.set_self(NodeId{"a"}, true);
    peer.set_self(NodeId{"b"}, true);
  }
  Addresses apply(TimePoint now = kStart) {
    own.receive(peer.take_own().writes);
    own.set_members(members, now);
    own.note(cluster.observe(own.difference(cluster.view(), now), now, kWall));
    own.update(cluster.view(), now);
    return served(cluster);
  }
  External own{{}, kStart};
  External peer{{}, kStart};
  std::vector<Member> members{member("a"), member("b")};
  Cluster cluster;
};

/// The publisher and two peers. Each has the sources "blue" and "green", with these addresses.
struct ThreeNodes {
  ThreeNodes() {
    for (std::size_t i = 0; i < nodes.size(); ++i) nodes[i].set_self(members[i].id, true);
  }
  Addresses resolve(std::size_t node, const char* blue, const char* green = nullptr,
                    const char* second_name = "green") {
    ExternalVip entry{kDb, {}, {{"blue", port(1), {{ip(blue), port(1)}}}, {second_name, port(1)}}};
    if (green != nullptr) entry.sources[1].endpoints = {{ip(green), port(1)}};
    nodes[node].declare({entry});
    External& own = nodes[0];
    if (node > 0) own.receive(nodes[node].take_own().writes);
    own.set_members(members, kStart);
    own.note(cluster.observe(own.difference(cluster.view(), kStart), kStart, kWall));
    own.update(cluster.view(), kStart);
    return served(cluster);
  }
  std::vector<External> nodes{3, External{{}, kStart}};
  std::vector<Member> members{member("a"), member("b"), member("c")};
  Cluster cluster;
};

/// A snapshot in which the VIP web.marathon has an IPv4 task, and optionally a dual-stack one.
Observation web_snapshot(bool has_dual_stack_task) {
  Observation snapshot = make_snapshot(has_dual_stack_task ? 2 : 1);
  if (has_dual_stack_task)
    snapshot.tasks[1].ports[0].endpoints.push_back({ip("fd00::1"), port(80)});
  return snapshot;
}

bool has_ipv6_address(const Cluster& cluster) {
  return cluster.view().vips().at(VipName{"web.marathon"})->v6.has_value();
}

/// A follower that has received the backend 10.0.0.1 and then changed it to 10.0.0.2 locally.
struct Overridden {
  Overridden() {
    publisher.lead();
    publish(db_at("10.0.0.1"));
    External local{{db_at("10.0.0.2")}, kStart};
    follower.override_static_vips(local.difference(follower.view(), kStart), kWall);
  }
  void publish(const ExternalVip& vip) {
    Observation snapshot = make_snapshot(1);
    External{{vip}, kStart}.add_to(snapshot, publisher.view(), kStart);
    publisher.observe(std::move(snapshot), kStart, kWall);
    while (publisher.busy()) publisher.advance(1000, kStart, kWall);
    follower.replicate(publisher.take_writes(), kStart);
  }
  Cluster publisher{{.hold_down = {}, .vips = {}, .replicated = true}};
  Cluster follower{{.hold_down = {}, .vips = {}, .replicated = true}};
};

}  // namespace

TEST_SUITE_BEGIN("cluster/core/static_vips");

TEST_CASE("a live node's declaration overrides that of a dead node, but not a restarting one") {
  TwoNodes nodes;
  nodes.peer.declare({db_at("10.0.0.1")});
  REQUIRE(nodes.apply() == Addresses{"10.0.0.1"});
  nodes.own.declare({db_at("10.0.0.2")});
  CHECK(nodes.apply() == Addresses{"10.0.0.1"});
  SUBCASE("its host is down") {
    nodes.members[1].status = MemberStatus::host_down;
    CHECK(nodes.apply() == Addresses{"10.0.0.2"});
  }
  SUBCASE("its daemon has stopped") {
    nodes.members[1].status = MemberStatus::left;
    CHECK(nodes.apply() == Addresses{"10.0.0.1"});
    CHECK(nodes.apply(kStart + External::kRestartGrace) == Addresses{"10.0.0.2"});
  }
  REQUIRE(nodes.own.disputes().size() == 1);
  CHECK(nodes.own.disputes().at(kDb).selected == "a");
}

TEST_CASE("a node that died before this daemon started keeps its VIP but cannot create one") {
  TwoNodes nodes;
  nodes.peer.declare({db_at("10.0.0.1")});
  nodes.members.pop_back();
  SUBCASE("the VIP is not in the saved state") {
    CHECK(nodes.apply().empty());
  }
  SUBCASE("the VIP is in the saved state") {
    External earlier{{db_at("10.0.0.1")}, kStart};
    nodes.cluster.observe(earlier.difference(nodes.cluster.view(), kStart), kStart, kWall);
    CHECK(nodes.apply(kStart + External::kSettle) == Addresses{"10.0.0.1"});
    nodes.own.declare({db_at("10.0.0.2")});
    CHECK(nodes.apply(kStart + External::kSettle) == Addresses{"10.0.0.2"});
    CHECK(nodes.own.disputes().size() == 1);
    nodes.apply(kStart + External::kKeepUnknown);
    CHECK(nodes.own.disputes().empty());
  }
}

TEST_CASE("a withdrawal applies immediately, even just after a start") {
  TwoNodes nodes;
  nodes.peer.declare({db_at("10.0.0.1")});
  REQUIRE(nodes.apply().size() == 1);
  nodes.peer.declare({});
  CHECK(nodes.apply().empty());
}

TEST_CASE("nodes that resolve the same host name differently are not in conflict") {
  TwoNodes nodes;
  nodes.own.declare({db_named("10.0.0.1")});
  nodes.peer.declare({db_named("10.0.0.1")});
  nodes.apply();
  nodes.own.declare({db_named("10.0.0.2")});
  CHECK(nodes.apply() == Addresses{"10.0.0.1"});
  CHECK(nodes.own.disputes().empty());
  nodes.peer.declare({db_named("10.0.0.2")});
  CHECK(nodes.apply() == Addresses{"10.0.0.2"});
}

TEST_CASE("the result of most nodes applies, and a tie keeps the one in use") {
  ThreeNodes cluster;
  for (std::size_t node = 0; node < 3; ++node) cluster.resolve(node, "10.0.0.1");
  CHECK(cluster.resolve(2, "10.0.0.2") == Addresses{"10.0.0.1"});
  SUBCASE("one node keeps an outdated address") {
    CHECK(cluster.resolve(1, "10.0.0.2") == Addresses{"10.0.0.2"});
  }
  SUBCASE("all nodes differ") {
    CHECK(cluster.resolve(0, "10.0.0.3") == Addresses{"10.0.0.1"});
  }
  SUBCASE("one node has never resolved the second name") {
    cluster.resolve(1, "10.0.0.1", "10.0.0.5");
    CHECK(cluster.resolve(2, "10.0.0.1", "10.0.0.5") == Addresses{"10.0.0.1", "10.0.0.5"});
  }
  CHECK(cluster.nodes[0].disputes().empty());
}

TEST_CASE("a changed entry applies only when all living nodes have it") {
  ThreeNodes cluster;
  for (std::size_t node = 0; node < 3; ++node) cluster.resolve(node, "10.0.0.1");
  cluster.resolve(0, "10.0.0.1", "10.0.0.5", "other");
  CHECK(cluster.resolve(1, "10.0.0.1", "10.0.0.5", "other") == Addresses{"10.0.0.1"});
  CHECK(cluster.nodes[0].disputes().size() == 1);
  CHECK(cluster.resolve(2, "10.0.0.1", "10.0.0.5", "other").size() == 2);
}

TEST_CASE("an address of two names belongs to the one that has records") {
  const Endpoint shared{ip("10.0.0.1"), port(1)};
  const StaticBackends backends =
      static_backends({kDb, {}, {{"blue", port(1), {shared}, true}, {"green", port(1), {shared}}}});
  CHECK(backends.at(shared) == StaticBackend{"green", {}});
}

TEST_CASE("each pseudo framework exists while it has a backend, and survives snapshots") {
  TwoNodes nodes;
  const ExternalVip joined{{VipName{"web.marathon"}, port(80)}, {{ip("10.0.0.2"), port(80)}}};
  const auto frameworks_after = [&nodes](const std::vector<ExternalVip>& entries) {
    nodes.peer.declare(entries);
    nodes.apply();
    nodes.cluster.observe(make_snapshot(1), kStart, kWall);
    nodes.apply();
    std::set<Origin> origins;
    for (const auto& [id, framework] : nodes.cluster.view().frameworks()) {
      origins.insert(origin_of(id));
    }
    CHECK(nodes.cluster.view().tasks().size() == 1 + entries.size());
    CHECK(has_external(nodes.cluster.view()) == !entries.empty());
    return origins;
  };
  CHECK(frameworks_after({joined, db_at("10.0.0.1")}).size() == 3);
  CHECK(frameworks_after({joined}) == std::set{Origin::mesos, Origin::joined_vip});
  CHECK(frameworks_after({}) == std::set{Origin::mesos});
}

TEST_CASE("a VIP loses its IPv6 address only when all of its backends are known to be IPv4") {
  const ClusterOptions options{.hold_down = {}, .vips = {}, .replicated = true};
  Cluster first{options};
  Cluster second{options};
  first.lead();
  const auto observe = [](Cluster& cluster, Observation observation) {
    bool had_ipv6 = true;
    cluster.begin(std::make_shared<Observation>(std::move(observation)), kStart, kWall);
    while (cluster.busy()) {
      cluster.advance(1, kStart, kWall);
      cluster.on_timer(kStart, kWall);
      had_ipv6 = had_ipv6 && (cluster.view().vips().empty() || has_ipv6_address(cluster));
    }
    return had_ipv6;
  };
  observe(first, web_snapshot(true));
  second.replicate(first.take_writes(), kStart);
  second.lead();
  Observation recovering = web_snapshot(false);
  recovering.recovering = true;
  CHECK(observe(second, recovering));
  CHECK(observe(second, web_snapshot(true)));
  SUBCASE("the dual-stack task ends") {
    observe(second, gone("t1", GoneReason::terminal));
    CHECK_FALSE(has_ipv6_address(second));
  }
  SUBCASE("both tasks end together") {
    Observation both_gone = gone("t1", GoneReason::terminal);
    both_gone.tasks_gone.push_back({key("t0"), GoneReason::terminal});
    CHECK(observe(second, both_gone));
  }
}

TEST_CASE("a Mesos snapshot neither carries nor removes unchanged static backends") {
  TwoNodes nodes;
  nodes.own.declare({db_at("10.0.0.1")});
  nodes.apply();
  Observation snapshot = make_snapshot(3);
  nodes.own.add_to(snapshot, nodes.cluster.view(), kStart);
  CHECK(snapshot == make_snapshot(3));
  nodes.cluster.observe(std::move(snapshot), kStart, kWall);
  CHECK(served(nodes.cluster) == Addresses{"10.0.0.1"});
  const Cluster::Status status = nodes.cluster.status(kStart);
  CHECK(status.held_tasks + status.held_agents + status.held_frameworks == 0);
}

TEST_CASE("a follower matches the publisher after its local overrides end") {
  Overridden nodes;
  CHECK(served(nodes.follower) == Addresses{"10.0.0.2"});
  SUBCASE("the publisher makes the same change") {
    nodes.publish(db_at("10.0.0.2"));
    CHECK(nodes.follower.end_overrides().empty());
  }
  SUBCASE("the publisher makes another change") {
    nodes.publish(db_at("10.0.0.3"));
    nodes.follower.end_overrides();
  }
  SUBCASE("the follower becomes the publisher") {
    nodes.publisher.follow();
    nodes.follower.lead();
    while (nodes.follower.busy()) nodes.follower.advance(1000, kStart, kWall);
    nodes.publisher.replicate(nodes.follower.take_writes(), kStart);
  }
  CHECK(served(nodes.follower).size() == 1);
  CHECK(served(nodes.follower) == served(nodes.publisher));
}

TEST_CASE("a follower allocates the same VIP address as a publisher") {
  TwoNodes nodes;
  nodes.own.declare({db_at("10.0.0.1")});
  nodes.apply();
  Cluster follower{{.hold_down = {}, .vips = {}, .replicated = true}};
  External local{{db_at("10.0.0.1")}, kStart};
  follower.override_static_vips(local.difference(follower.view(), kStart), kWall);
  const VipName name{"db.external"};
  CHECK(*follower.view().vips().at(name) == *nodes.cluster.view().vips().at(name));
}

TEST_CASE("a reported node address lasts until it is withdrawn or its node is forgotten") {
  TwoNodes nodes;
  const auto reported = [&nodes](const std::vector<Member>& members) {
    nodes.apply();
    return nodes.own.node_addresses().reported_by(members);
  };
  nodes.peer.report_addresses({ip("10.0.0.7")});
  CHECK(reported(nodes.members) == std::set{ip("10.0.0.7")});
  CHECK(reported({member("a")}).empty());
  nodes.peer.report_addresses({});
  CHECK(reported(nodes.members).empty());
}

TEST_CASE("a mutated backend key is rejected, or parses to exactly that key") {
  const TaskKey valid = static_task_key({kDb, {ip("fd00::9"), port(5432)}});
  REQUIRE(parse_static_task_key(valid).has_value());
  constexpr std::string_view kCharacters = ":-.[]0a";
  for_each_seed(2000, [&](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    std::string id = valid.task.str();
    id.replace(rng.next() % id.size(), rng.next() % 4, rng.next() % 2,
               kCharacters[rng.next() % kCharacters.size()]);
    const TaskKey mutated{valid.framework, TaskId{id}};
    const auto parsed = parse_static_task_key(mutated);
    CHECK((!parsed || key_of(static_task(*parsed, {})) == mutated));
  });
}
