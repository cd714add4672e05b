#include "cluster/core/provenance.hpp"

#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cluster/core/cluster.hpp"
#include "cluster/core/election.hpp"
#include "cluster/core/leader_choice.hpp"
#include "cluster/core/participant.hpp"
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
const MesosLeader kProduction{"production-1", "10.0.0.100:5050"};
const MesosLeader kSuccessor{"production-2", "10.0.0.101:5050"};
const MesosLeader kStaging{"staging-1", "10.9.0.100:5050"};
using enum ReplicaState;

Member follower(const std::string& address, const MesosLeader& leader,
                ReplicaState state = established) {
  Member member;
  member.id = NodeId{address};
  member.endpoints = {{ip(address), port(61420)}};
  member.metadata = {{std::string{kReplicaKey}, to_string(Provenance{state, leader})}};
  return member;
}

Member publisher(const std::string& address, const MesosLeader& leader,
                 ReplicaState state = established) {
  Member member = follower(address, leader, state);
  member.metadata[std::string{kRoleKey}] = to_string(Role::publisher);
  member.metadata[std::string{kReachKey}] = "yes";
  return member;
}

/// A follower whose masters respond immediately.
struct Follower {
  explicit Follower(LeaderOptions options, MesosLeader own = {})
      : masters{std::move(own)}, choice{NodeId{"self"}, std::move(options), kStart} {}
  /// Returns the last change.
  LeaderChoice::Change run(Duration time) {
    auto last = LeaderChoice::Change::none;
    for (const TimePoint end = now + time; now < end; now += 100ms) {
      const auto change = choice.update(members, false, now);
      if (change != LeaderChoice::Change::none) last = change;
      if (choice.take_query(now)) choice.finish_query(masters);
    }
    return last;
  }
  MesosLeader masters;
  LeaderChoice choice;
  std::vector<Member> members;
  TimePoint now = kStart;
};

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
    const MesosLeader leader{std::string(rng.below(200), 'M'), std::string(rng.below(200), ' ')};
    const Provenance provenance{static_cast<ReplicaState>(rng.below(3)), sanitized(leader)};
    std::string text = to_string(provenance);
    CHECK(text.size() <= 128);
    CHECK(parse_provenance(text) == provenance);
    CHECK(parse_provenance(text + " later words") == provenance);
    text[rng.below(text.size())] = static_cast<char>(rng.next());
    const auto damaged = parse_provenance(text);
    CHECK((!damaged || parse_provenance(to_string(*damaged)) == damaged));
  });
}

TEST_CASE("a node accepts records only from replicas with its own state and leader") {
  const auto tag = [](ReplicaState state, const MesosLeader& leader) {
    return to_string(Provenance{state, leader});
  };
  const std::string own = tag(established, kProduction);
  CHECK(accepts_records(own, tag(established, {kProduction.id, "proxy:80"})));
  CHECK_FALSE(accepts_records(own, tag(established, {kStaging.id, kProduction.address})));
  CHECK_FALSE(accepts_records(own, tag(established, {})));
  CHECK_FALSE(accepts_records(own, tag(provisional, kProduction)));
  CHECK_FALSE(accepts_records(own, ""));
}

TEST_CASE("the replica tag has the flag that 0.9.0 reads") {
  CHECK(to_string(Provenance{established, {"id", "master:5050"}}) ==
        "established id master:5050 A");
  CHECK(to_string(Provenance{}) == "outdated   A");
}

TEST_CASE("a node with masters never follows the publisher of another leader") {
  Follower node{{.has_masters = true}, kStaging};
  node.members = {publisher("10.0.0.1", kProduction)};
  node.run(5s);
  CHECK(node.choice.leader() == kStaging);
  CHECK(node.choice.is_foreign(node.members.front()));
  CHECK(node.choice.conflicts().empty());
  node.run(LeaderChoice::kConflictDelay);
  REQUIRE(node.choice.conflicts().size() == 1);
  CHECK(node.choice.conflicts().begin()->second == kProduction);
  node.members.front().status = MemberStatus::left;
  node.run(100ms);
  CHECK(node.choice.conflicts().empty());
}

TEST_CASE("a failover is no conflict, whichever node notices it first") {
  Follower node{{.has_masters = true}, kProduction};
  node.members = {publisher("10.0.0.1", kProduction)};
  node.run(1s);
  SUBCASE("the publisher") {
    node.members = {publisher("10.0.0.1", kSuccessor)};
    CHECK(node.run(100ms) == LeaderChoice::Change::none);
    CHECK(node.choice.leader() == kSuccessor);
    node.masters = kSuccessor;
  }
  SUBCASE("this node") {
    node.masters = kSuccessor;
    while (node.choice.own_leader() != kSuccessor) node.run(100ms);
    CHECK(node.run(5s) == LeaderChoice::Change::none);
    node.members = {publisher("10.0.0.1", kSuccessor)};
  }
  CHECK(node.run(1min) == LeaderChoice::Change::none);
  CHECK(node.choice.leader() == kSuccessor);
  CHECK(node.choice.conflicts().empty());
}

TEST_CASE("a node trusts a publisher while its masters are unreachable, and no longer") {
  Follower node{{.has_masters = true}};
  node.members = {publisher("10.0.0.1", kProduction)};
  node.run(1s);
  CHECK(node.choice.leader() == kProduction);
  node.masters = kStaging;
  CHECK(node.run(2 * LeaderChoice::kConflictDelay) == LeaderChoice::Change::moved);
  CHECK(node.choice.leader() == kStaging);
}

TEST_CASE("a node without masters follows its seeds, also through an outage of their master") {
  Follower node{{.seeds = {{ip("10.0.0.1"), port(61420)}}}};
  node.members = {publisher("10.9.0.1", kStaging)};
  node.run(1s);
  CHECK_FALSE(node.choice.leader().is_known());
  node.members.push_back(follower("10.0.0.1", kProduction));
  node.run(10min);
  CHECK(node.choice.leader() == kProduction);
  node.members.back() = publisher("10.0.0.1", kSuccessor);
  ++node.members.back().epoch;
  CHECK(node.run(100ms) == LeaderChoice::Change::rejoined);
  CHECK(node.choice.leader() == kSuccessor);
}

TEST_CASE("a node without masters keeps its publisher if a seed moves to another cluster") {
  Follower node{{.seeds = {{ip("10.0.0.1"), port(61420)}, {ip("10.0.0.2"), port(61420)}}}};
  node.members = {publisher("10.0.0.1", kProduction), follower("10.0.0.2", kProduction)};
  node.run(1s);
  node.members.back() = publisher("10.0.0.2", kStaging);
  ++node.members.back().epoch;
  node.run(1min);
  CHECK(node.choice.conflicts().size() == 1);
  node.members.front() = follower("10.0.0.1", kProduction);  // an outage of Mesos
  node.run(10min);
  CHECK(node.choice.leader() == kProduction);
}

TEST_CASE("a node without masters and seeds waits for its own observers, but not forever") {
  Follower node{{}};
  node.members = {publisher("10.0.0.1", kProduction)};
  node.run(1s);
  node.members.push_back(publisher("10.9.0.1", kStaging));
  node.run(1min);
  node.members.front().status = MemberStatus::host_down;
  node.run(LeaderChoice::kObserverAbsence - 1s);
  CHECK(node.choice.leader() == kProduction);
  node.run(2s);
  CHECK(node.choice.leader() == kStaging);
}

TEST_CASE("a node that starts during an outage names the leader of an outdated member") {
  Follower node{{}};
  node.members = {follower("10.0.0.1", kProduction, outdated)};
  node.run(1s);
  CHECK(node.choice.leader() == kProduction);
}

// A delay would let the node win an election without its peers' replica.
TEST_CASE("a starting node copies its peers immediately while no node publishes") {
  for (const MesosLeader& masters : {kProduction, kSuccessor, MesosLeader{}}) {
    Follower node{{.has_masters = true, .seeds = {{ip("10.0.0.2"), port(61420)}}}, masters};
    node.members = {follower("10.0.0.2", kProduction)};
    node.run(200ms);
    CHECK(node.choice.leader() == kProduction);
  }
}

TEST_CASE("a starting node that has met another cluster's follower first returns to its own") {
  Follower node{{.has_masters = true, .seeds = {{ip("10.9.0.2"), port(61420)}}}, kProduction};
  node.members = {follower("10.9.0.2", kStaging)};
  node.run(200ms);
  node.members.push_back(publisher("10.9.0.1", kStaging));
  node.members.push_back(publisher("10.0.0.1", kProduction));
  node.run(7s);  // the longest delay between two queries is 6 s with four nodes
  CHECK(node.choice.leader() == kProduction);
}

TEST_CASE("a starting node does not copy a stranger before it has met the stranger's publisher") {
  Follower node{{.has_masters = true, .seeds = {{ip("10.0.0.2"), port(61420)}}}, kProduction};
  node.run(200ms);
  node.members = {follower("10.9.0.2", kStaging)};
  node.run(300ms);
  CHECK_FALSE(node.choice.leader().is_known());
  SUBCASE("the stranger has a publisher") {
    node.members.push_back(publisher("10.9.0.1", kStaging));
    node.run(10s);
    CHECK(node.choice.leader() == kProduction);
  }
  SUBCASE("the stranger's cluster is in a failover") {
    node.run(300ms);
    CHECK(node.choice.leader() == kStaging);
  }
}

TEST_CASE("a node whose seeds are all dead finds a publisher, but gives the seeds time") {
  Follower node{{.seeds = {{ip("10.0.0.2"), port(61420)}}}};
  node.run(5s);
  node.members = {publisher("10.0.0.1", kProduction)};
  node.run(300ms);
  CHECK_FALSE(node.choice.leader().is_known());
  node.run(300ms);
  CHECK(node.choice.leader() == kProduction);
}

TEST_CASE("an unknown publisher that overlapped with the node's own is not its successor") {
  Follower node{{.seeds = {{ip("10.0.0.1"), port(61420)}}}};
  node.members = {publisher("10.0.0.1", kProduction)};
  node.run(1s);
  SUBCASE("it published at the same time") {
    node.members.push_back(publisher("10.9.0.1", kStaging));
    node.run(1s);
    node.members.front().status = MemberStatus::host_down;
    node.run(LeaderChoice::kObserverAbsence - 1s);
    CHECK(node.choice.leader() == kProduction);
    node.run(2s);
    CHECK(node.choice.leader() == kStaging);
  }
  SUBCASE("it began to publish just before, long after this node's start") {
    node.run(1min);
    node.members.push_back(publisher("10.0.0.2", kSuccessor));
    node.run(1s);
    node.members.front().status = MemberStatus::host_down;
    node.run(LeaderCheck::kPatience + 100ms);
    CHECK(node.choice.leader() == kSuccessor);
  }
  SUBCASE("it published afterwards") {
    node.members.front().status = MemberStatus::host_down;
    node.members.push_back(publisher("10.0.0.2", kSuccessor));
    node.run(LeaderCheck::kPatience + 100ms);
    CHECK(node.choice.leader() == kSuccessor);
  }
}

TEST_CASE("a node expects its publisher's leader, or any publisher's if it has none") {
  Follower node{{.has_masters = true}, kProduction};
  node.members = {publisher("10.0.0.1", kProduction), publisher("10.9.0.1", kStaging)};
  node.run(1s);
  CHECK(node.choice.expected_leaders() == std::set{kProduction.id});
  node.members.front().status = MemberStatus::host_down;
  node.run(1s);
  CHECK(node.choice.expected_leaders() == std::set{kStaging.id});
}

TEST_CASE("a publisher that cannot identify its master stops naming the previous one") {
  LeaderChoice choice{NodeId{"self"}, {.has_masters = true}, kStart};
  choice.publish(kProduction);
  CHECK(choice.publish({}) == LeaderChoice::Change::none);
  CHECK_FALSE(choice.leader().is_known());
}

TEST_CASE("a node that missed a failover rejoins its peers while no master responds") {
  Follower node{{.has_masters = true}, kProduction};
  node.members = {publisher("10.0.0.1", kProduction), follower("10.0.0.3", kProduction)};
  node.run(1s);
  node.masters = {};
  Member self = follower("10.0.0.2", kProduction);
  self.id = NodeId{"self"};
  node.members = {follower("10.0.0.1", kSuccessor), follower("10.0.0.3", kProduction), self};
  node.run(100ms);
  CHECK(node.choice.leader() == kSuccessor);
  node.run(1min);
  CHECK(node.choice.leader() == kSuccessor);  // the member that lags does not pull it back
}

TEST_CASE("a node that may not observe does not wait for an election of its own") {
  Follower node{{.has_masters = true}};
  Member self = follower("10.0.0.2", kProduction);
  self.id = NodeId{"self"};
  self.metadata[std::string{kObserverKey}] = "no";
  node.members = {publisher("10.0.0.1", kProduction), self};
  node.run(1s);
  node.members.front() = publisher("10.0.0.1", kSuccessor);
  ++node.members.front().epoch;
  node.run(1s);
  CHECK(node.choice.leader() == kSuccessor);
}

TEST_CASE("a minority that has lost its publisher is outdated, however late it notices") {
  std::vector<Member> members{publisher("10.0.0.1", kProduction)};
  for (const char* address : {"10.0.0.2", "10.0.0.3", "10.0.0.4"}) {
    members.push_back(follower(address, kProduction));
  }
  const Standing::Self publishing{true, true, true};
  Standing standing{NodeId{"self"}};
  CHECK(standing.update(members, {}, kStart));
  members[0].status = MemberStatus::host_down;
  standing.update(members, {}, kStart + 10ms);
  REQUIRE(standing.state() == established);
  members[1].status = members[2].status = MemberStatus::host_down;

  SUBCASE("before it starts a term") {
    standing.update(members, {}, kStart + 100ms);
    CHECK(standing.state() == outdated);
  }
  SUBCASE("just after it has started a term") {
    standing.update(members, publishing, kStart + 100ms);
    CHECK(standing.state() == outdated);
  }
  SUBCASE("but not if it has published since long before") {
    standing.update(members, publishing, kStart + 1min);
    CHECK(standing.state() == established);
  }
}

TEST_CASE("a minority remains one while it starts to monitor the successors of dead peers") {
  std::vector<Member> members{publisher("10.0.0.1", kProduction)};
  for (int i = 2; i < 12; ++i) {
    members.push_back(follower("10.0.0." + std::to_string(i), kProduction));
  }
  Standing standing{NodeId{"self"}};
  standing.update(members, {.silent_peers = 4}, kStart);
  REQUIRE(standing.state() == established);
  const auto lose_publisher = [&](Duration after) {
    members[0].status = MemberStatus::host_down;
    standing.update(members, {}, kStart + after);
    return standing.state();
  };

  SUBCASE("the silent peers are declared dead") {
    members[1].status = members[2].status = MemberStatus::host_down;
    standing.update(members, {.silent_peers = 1}, kStart + 100ms);
    CHECK(lose_publisher(3s) == outdated);
  }
  SUBCASE("but not if their successors respond") {
    members[1].status = members[2].status = MemberStatus::host_down;
    standing.update(members, {}, kStart + 4s);
    CHECK(lose_publisher(4100ms) == established);
  }
  SUBCASE("and not if the silent peers respond again") {
    standing.update(members, {}, kStart + 100ms);
    CHECK(lose_publisher(200ms) == established);
  }
}

TEST_CASE("an established node follows a provisional publisher if it has no other") {
  std::vector<Member> members{publisher("10.0.0.1", kProduction),
                              publisher("10.0.0.2", kProduction, provisional)};
  Standing standing{NodeId{"self"}};
  standing.update(members, {}, kStart);
  members.front().status = MemberStatus::host_down;
  CHECK_FALSE(standing.update(members, {}, kStart + Standing::kMaxGap));
  CHECK(standing.update(members, {}, kStart + Standing::kMaxGap + 1ms));
  CHECK(standing.state() == provisional);
  members.back() = publisher("10.0.0.2", kProduction);
  CHECK_FALSE(standing.update(members, {}, kStart + 1min));
  CHECK(standing.state() == established);
}

TEST_CASE("while the master recovers, a follower keeps only the tasks of missing agents") {
  Observation before = make_snapshot(20);
  before.agents.push_back(make_agent("missing"));
  before.tasks.push_back(make_task("in-doubt", "missing"));
  Cluster earlier;
  earlier.observe(before, kStart, kWall);
  ClusterOptions options;
  options.replicated = true;
  Cluster node{options};
  REQUIRE(node.restore(earlier.save(), kStart, kWall).has_value());
  Observation snapshot = make_snapshot(1);
  std::size_t expected = 2;
  SUBCASE("the master shows tasks") {}
  SUBCASE("the master hides all tasks") {
    snapshot.tasks.clear();
    expected = 21;
  }
  snapshot.recovering = true;
  Cluster source{options};
  source.lead();
  source.observe(snapshot, kStart, kWall);
  while (source.busy()) source.advance(100, kStart, kWall);
  node.replicate(source.take_writes(), kStart);
  node.on_timer(kStart + 5s, kWall);
  CHECK(node.view().tasks().size() == expected);
  CHECK(node.view().task(key("in-doubt")));
}

TEST_CASE_FIXTURE(Restarted, "hold-down protects saved tasks only while the master may be wrong") {
  Observation snapshot = make_snapshot(1);
  SUBCASE("the master lists their agent") {
    cluster.observe(snapshot, kStart, kWall);
    CHECK(tasks() == 1);
  }
  SUBCASE("a recovering master lists their agent") {
    snapshot.recovering = true;
    cluster.observe(snapshot, kStart, kWall);
    CHECK(tasks() == 1);
  }
  SUBCASE("the master waits for their agent") {
    snapshot.recovering = true;
    snapshot.agents.clear();
    snapshot.tasks.clear();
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

TEST_CASE("a standby takes an established term only with a complete replica") {
  ClusterOptions options;
  options.replicated = true;
  Cluster source{options};
  source.lead();
  source.observe(make_snapshot(3), kStart, kWall);
  while (source.busy()) source.advance(100, kStart, kWall);

  Cluster cluster{options};
  Participant standby{cluster, NodeId{"self"}, "auto", false, {}, kStart};
  std::vector<Member> members{publisher("10.0.0.1", kProduction),
                              follower("10.0.0.2", kProduction)};
  members.back().metadata[std::string{kObserverKey}] = "no";
  REQUIRE(standby.decide(members, true, 0, kStart + 2s).discard_replica);
  standby.begin_new_replica();
  ReplicaState expected = provisional;
  SUBCASE("the replica has not arrived") {}
  SUBCASE("the replica is complete") {
    cluster.replicate(source.take_writes(), kStart + 2s);
    expected = established;
  }
  members.front().status = MemberStatus::host_down;
  standby.decide(members, true, 0, kStart + 3s);
  Steps steps;
  REQUIRE(standby.admit(make_snapshot(3), kProduction, kStart + 3s, steps));
  CHECK(parse_provenance(standby.metadata().at(std::string{kReplicaKey}))->state == expected);
}

TEST_SUITE_END();
