#include "cluster/core/provenance.hpp"

#include <initializer_list>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "cluster/core/cluster.hpp"
#include "cluster/core/cluster_identity.hpp"
#include "cluster/core/election.hpp"
#include "cluster/core/standing.hpp"
#include "tests/support/seeds.hpp"
#include "tests/unit/cluster/samples.hpp"

using namespace muster;
using namespace muster::cluster;
using namespace muster::testing;
using namespace std::chrono_literals;

namespace {

constexpr TimePoint kStart{1h};
constexpr Cluster::WallTime kWall{};
const MesosFingerprint kUnknown{};
const MesosFingerprint kNoAgents{.kind = MesosFingerprint::Kind::empty};

MesosFingerprint agents(std::initializer_list<const char*> ids) {
  std::vector<AgentId> all;
  for (const char* id : ids) all.emplace_back(id);
  return MesosFingerprint::of(all);
}

const MesosFingerprint kProduction = agents({"prod-S0", "prod-S1"});
const MesosFingerprint kStaging = agents({"staging-S0"});

std::string tag(const MesosFingerprint& cluster, const std::string& master = "a:5050",
                bool provisional = false) {
  Provenance provenance{.cluster = cluster, .provisional = provisional};
  provenance.set_masters({master});
  return to_string(provenance);
}

Member peer(const std::string& address, const std::string& provenance) {
  Member member;
  member.id = NodeId{address};
  member.endpoints = {{ip(address), port(61420)}};
  member.metadata = {{std::string{kProvenanceKey}, provenance}};
  return member;
}

ClusterIdentity identity_with(const MesosFingerprint& saved,
                              std::vector<std::string> masters = {"a:5050"}) {
  ClusterIdentity identity{NodeId{"self"}, {.masters = std::move(masters)}, kStart};
  identity.restore(saved);
  return identity;
}

/// A node without gossip that has restored 20 tasks on agent a1.
struct Restarted {
  Restarted() {
    Cluster before;
    before.observe(make_snapshot(20), kStart, kWall);
    REQUIRE(cluster.restore(before.save(), kStart, kWall).has_value());
  }
  std::size_t tasks() const { return cluster.view().tasks().size(); }
  Cluster cluster;
};

Task task_at_endpoint_of(const std::string& former) {
  Task task = make_task("successor");
  task.ports[0].endpoints = {endpoint_of(former)};
  return task;
}

}  // namespace

TEST_SUITE_BEGIN("provenance");

TEST_CASE("a provenance survives its text form, and any damaged text is handled") {
  for_each_seed(200, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    std::vector<AgentId> ids;
    for (std::uint64_t n = rng.below(150); n > 0; --n) {
      ids.emplace_back(std::to_string(rng.below(9)) + "-S" + std::to_string(n));
    }
    Provenance provenance{.cluster = MesosFingerprint::of(ids), .provisional = rng.chance(50)};
    provenance.set_masters({std::string(rng.below(200), 'M') + " :5050"});
    std::string text = to_string(provenance);
    CHECK(text.size() <= 128);
    CHECK(parse_provenance(text) == provenance);
    CHECK(parse_provenance(text + " later words") == provenance);
    text[rng.below(text.size())] = static_cast<char>(rng.next());
    const auto damaged = parse_provenance(text);
    CHECK((!damaged || parse_provenance(to_string(*damaged)) == damaged));
  });
}

TEST_CASE("the order and the letter case of the masters do not matter") {
  Provenance one;
  Provenance other;
  one.set_masters({"A:5050", "b:5050"});
  other.set_masters({"b:5050", "a:5050"});
  CHECK(one == other);
}

TEST_CASE("a node accepts records only from its own cluster") {
  struct Row {
    std::string own;
    std::string peer;
    bool is_member;
    PeerAccess access;
  };
  const std::vector<Row> rows{
      {tag(kProduction), tag(kStaging), true, PeerAccess::none},
      {tag(kProduction), tag(agents({"prod-S7", "new-S0"}), "b:5050"), false, PeerAccess::records},
      {tag(kProduction), "", false, PeerAccess::records},
      {tag(kUnknown), tag(kProduction), true, PeerAccess::membership},
      {tag(kUnknown), tag(kUnknown), true, PeerAccess::records},
      {tag(kUnknown), tag(kUnknown, "b:5050"), true, PeerAccess::membership},
      {tag(kNoAgents), tag(kNoAgents), false, PeerAccess::records},
      {tag(kNoAgents), tag(kNoAgents, "b:5050"), false, PeerAccess::none},
      {tag(kProduction), tag(kNoAgents), false, PeerAccess::none},
      {tag(kNoAgents), tag(kProduction), true, PeerAccess::records},
      {tag(kProduction), tag(kProduction, "a:5050", true), true, PeerAccess::membership},
      {tag(kProduction, "a:5050", true), tag(kProduction), true, PeerAccess::records},
  };
  for (const Row& row : rows) {
    CAPTURE(row.own);
    CAPTURE(row.peer);
    CHECK(peer_access(row.own, row.peer, row.is_member) == row.access);
  }
}

TEST_CASE("a master that has lost its registry does not move a node to another cluster") {
  const MesosFingerprint newcomer = agents({"new-S0"});
  const std::vector<Member> members{peer("10.0.0.1", tag(kProduction))};
  ClusterIdentity identity = identity_with(kProduction);
  SUBCASE("a running node, even if a new node knows only the new agent") {
    REQUIRE(identity.confirm(kProduction, false, kStart));
    identity.update(members, std::vector{peer("10.0.0.2", tag(newcomer))}, kStart);
    CHECK(identity.confirm(kNoAgents, false, kStart + 1s));
    CHECK(identity.confirm(newcomer, false, kStart + 2s));
  }
  SUBCASE("a restarted node, even if it cannot query the agents") {
    identity.update(members, {}, kStart);
    CHECK_FALSE(identity.confirm(newcomer, false, kStart));
    identity.query_done(std::nullopt, kStart + ClusterIdentity::kSwitchDelay);
    CHECK_FALSE(identity.distrusts_master());
  }
  SUBCASE("a restarted node, while the master recovers") {
    CHECK(identity.confirm(newcomer, true, kStart));
    CHECK(identity.confirm(newcomer, true, kStart + 5min));
    CHECK(identity.confirm(kProduction, false, kStart + 5min));
  }
  CHECK(identity.confirm(newcomer, false, kStart + 1h));
  CHECK_FALSE(identity.next_cluster());
  CHECK(identity.provenance().cluster == kProduction);
  identity.follow_view(newcomer, true);  // hold-down has ended
  CHECK(identity.provenance().cluster == newcomer);
}

TEST_CASE("a node with other masters than its peers keeps its state until it finds their cluster") {
  const std::vector<Member> members{peer("10.0.0.1", tag(kProduction, "old:5050"))};
  for (const MesosFingerprint& listed : {kNoAgents, kStaging}) {
    ClusterIdentity identity = identity_with(kProduction);
    identity.update(members, {}, kStart);
    CHECK_FALSE(identity.confirm(listed, false, kStart));
    CHECK_FALSE(identity.confirm(listed, false, kStart + 9min));
    CHECK_FALSE(identity.next_cluster());
    ClusterIdentity replaced = identity;
    CHECK(replaced.confirm(kProduction, false, kStart + 9min));
    ClusterIdentity alone = identity;
    alone.confirm(listed, false, kStart + 10min);
    CHECK(alone.next_cluster() == listed);
    identity.update(members, std::vector{peer("10.0.0.2", tag(listed))}, kStart + 9min);
    identity.confirm(listed, false, kStart + 9min);
    CHECK(identity.next_cluster() == listed);
  }
}

TEST_CASE("the identity follows the gradual replacement of all agents") {
  ClusterIdentity identity = identity_with(kProduction);
  identity.follow_view(kStaging, false);
  CHECK(identity.provenance().cluster == kProduction);
  identity.follow_view(agents({"prod-S0", "new-S0"}), false);
  identity.follow_view(agents({"new-S0"}), false);
  CHECK(identity.confirm(agents({"new-S0"}), false, kStart));
}

TEST_CASE("a new node that cannot query its masters joins the peers that have the same masters") {
  ClusterIdentity identity = identity_with(kUnknown);
  std::vector<Member> members{peer("10.0.0.1", tag(kProduction, "b:5050"))};
  identity.update(members, {}, kStart);
  REQUIRE(identity.take_query(kStart));
  identity.query_done(std::nullopt, kStart);
  identity.update(members, {}, kStart + 1min);
  CHECK(identity.provenance().cluster == kUnknown);
  CHECK(identity.conflicts().size() == 1);
  members.push_back(peer("10.0.0.2", tag(kStaging)));
  identity.update(members, {}, kStart + 1min);
  CHECK(identity.next_cluster() == kStaging);
}

TEST_CASE("a new node restarts if a foreign member joined just before its identification") {
  ClusterIdentity identity = identity_with(kUnknown);
  std::vector<Member> members{peer("10.0.0.2", tag(kStaging)), peer("10.0.0.3", tag(kUnknown))};
  identity.update(members, {}, kStart);
  REQUIRE(identity.confirm(kStaging, false, kStart));
  identity.update(members, {}, kStart + 500ms);
  REQUIRE_FALSE(identity.next_cluster());
  Member foreign = peer("10.0.0.1", tag(kProduction, "b:5050"));

  SUBCASE("the member is alive") {}
  SUBCASE("the member has stopped responding") {
    foreign.status = MemberStatus::daemon_down;
  }
  members.push_back(foreign);
  identity.update(members, {}, kStart + 1s);
  CHECK(identity.next_cluster() == kStaging);
}

TEST_CASE("an outdated member does not restart a node that was identified long ago") {
  ClusterIdentity identity = identity_with(kUnknown);
  REQUIRE(identity.confirm(kProduction, false, kStart));
  std::vector<Member> members{peer("10.0.0.1", tag(kProduction))};
  identity.update(members, {}, kStart);
  members.front().status = MemberStatus::host_down;
  identity.update(members, {}, kStart + 1min);
  identity.follow_view(agents({"new-S0"}), true);
  identity.update(members, {}, kStart + 2min);
  CHECK_FALSE(identity.next_cluster());
}

TEST_CASE("in a large cluster, a node queries the master only after a conflict") {
  MesosFingerprint large = kProduction;
  large.large = true;
  const std::vector<Member> members{peer("10.0.0.1", tag(large))};
  for (const MesosFingerprint& saved : {kUnknown, large}) {
    ClusterIdentity identity = identity_with(saved);
    identity.update(members, {}, kStart);
    CHECK(identity.provenance().cluster == large);
    CHECK_FALSE(identity.take_query(kStart + 1h));
    identity.update(members, std::vector{peer("10.0.0.2", tag(kStaging))}, kStart + 1h);
    CHECK(identity.take_query(kStart + 1h + 1s));
  }
}

TEST_CASE("two clusters without agents separate when one gets its first agent") {
  ClusterIdentity identity = identity_with(kUnknown);
  REQUIRE(identity.confirm(kNoAgents, false, kStart));
  const std::vector<Member> members{peer("10.0.0.1", tag(kStaging))};
  for (TimePoint now = kStart; now < kStart + 20s; now += 500ms) {
    identity.update(members, {}, now);
    if (identity.take_query(now)) identity.query_done(kNoAgents, now);
  }
  CHECK(identity.next_cluster() == kNoAgents);
}

TEST_CASE("a node without masters leaves a cluster of which it finds no node") {
  ClusterIdentity identity = identity_with(kProduction, {});
  const std::vector<Member> rejected{peer("10.0.0.1", tag(kStaging))};
  identity.update({}, rejected, kStart + 1s);
  CHECK_FALSE(identity.next_cluster());
  identity.update({}, rejected, kStart + ClusterIdentity::kSwitchDelay);
  CHECK(identity.next_cluster() == kUnknown);
}

TEST_CASE("a minority that has lost its publisher is provisional, however late it notices") {
  std::vector<Member> members;
  for (const char* address : {"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"}) {
    members.push_back(peer(address, tag(kProduction)));
  }
  members[0].metadata[std::string{kRoleKey}] = to_string(Role::publisher);
  const Standing::Self follower{.has_replica = true};
  const Standing::Self publisher{true, true, true, true};
  Standing standing{NodeId{"self"}, kStart};
  standing.update(members, follower, kStart);
  members[0].status = MemberStatus::host_down;
  standing.update(members, follower, kStart + 10ms);
  REQUIRE_FALSE(standing.is_provisional());
  members[1].status = members[2].status = MemberStatus::host_down;

  SUBCASE("before it starts a term") {
    standing.update(members, follower, kStart + 100ms);
    CHECK(standing.is_provisional());
  }
  SUBCASE("just after it has started a term") {
    standing.begin_term(true, false);
    standing.update(members, publisher, kStart + 100ms);
    CHECK(standing.is_provisional());
  }
  SUBCASE("but not if it has published since long before") {
    standing.begin_term(true, false);
    standing.update(members, publisher, kStart + 1min);
    CHECK_FALSE(standing.is_provisional());
  }
}

TEST_CASE_FIXTURE(Restarted, "hold-down protects saved tasks only while the master may be wrong") {
  Observation snapshot = make_snapshot(1);
  SUBCASE("the master lists their agent") {
    cluster.observe(snapshot, kStart, kWall);
    CHECK(tasks() == 1);
  }
  SUBCASE("the master is recovering") {
    snapshot.recovering = true;
    cluster.observe(snapshot, kStart, kWall);
    cluster.on_timer(kStart + 5min, kWall);
    CHECK(tasks() == 20);
  }
  SUBCASE("the master does not know their agent") {
    snapshot.agents.clear();
    snapshot.tasks.clear();
    cluster.observe(snapshot, kStart, kWall);
    CHECK(tasks() == 20);
    cluster.on_timer(kStart + 15s, kWall);
    CHECK(tasks() == 0);
  }
}

TEST_CASE("tasks that ended while the master was unreachable are not held") {
  Cluster cluster;
  cluster.hear_master(kStart);
  cluster.observe(make_snapshot(20), kStart, kWall);
  cluster.hear_master(kStart + 1min);
  SUBCASE("if the master lists other tasks") {
    cluster.observe(make_snapshot(1), kStart + 1min, kWall);
    CHECK(cluster.view().tasks().size() == 1);
  }
  SUBCASE("unless the master hides all tasks") {
    cluster.observe(make_snapshot(0), kStart + 1min, kWall);
    CHECK(cluster.view().tasks().size() == 20);
  }
}

TEST_CASE("a held task is removed when another task has its endpoint") {
  for (const int count : {20, 5'000}) {  // the larger table is scanned in slices
    CAPTURE(count);
    Cluster cluster;
    cluster.observe(make_snapshot(count), kStart, kWall);
    Observation snapshot = make_snapshot(0);
    snapshot.tasks = {task_at_endpoint_of("t9")};
    cluster.observe(snapshot, kStart + 1s, kWall);
    for (int i = 0; i < 10; ++i) cluster.on_timer(kStart + 2s, kWall);
    CHECK_FALSE(cluster.view().task(key("t9")));
    CHECK(cluster.status(kStart).held_tasks == static_cast<std::size_t>(count - 1));

    Observation event;
    event.tasks = {task_at_endpoint_of("t3")};
    event.tasks[0].ports[0].protocol = "udp";
    cluster.observe(event, kStart + 3s, kWall);
    CHECK(cluster.view().task(key("t3")));
    event.tasks[0].ports[0].protocol = "tcp";
    cluster.observe(event, kStart + 3s, kWall);
    CHECK_FALSE(cluster.view().task(key("t3")));
  }
}

TEST_CASE("a host port that a task does not declare still ends the held task that had it") {
  Cluster cluster;
  Observation snapshot = make_snapshot(20);
  snapshot.tasks[0].ports[0].endpoints = {{ip("10.0.0.1"), port(31007)}};
  cluster.observe(snapshot, kStart, kWall);
  snapshot.tasks = {make_task("batch")};
  snapshot.tasks[0].ports.clear();
  snapshot.tasks[0].host_ports = {port(31007)};
  cluster.observe(snapshot, kStart + 1s, kWall);
  CHECK_FALSE(cluster.view().task(key("t0")));
  CHECK(cluster.view().task(key("t1")));
}

TEST_SUITE_END();
