// What a node that has just started learns about the hosts that died before.
#include <doctest/doctest.h>

#include "gossip/core/dead_hosts.hpp"
#include "tests/sim/cluster.hpp"
#include "tests/sim/seeds.hpp"

namespace muster::gossip {
namespace {

using namespace std::chrono_literals;
using sim::Cluster;
using Index = Cluster::Index;

constexpr Index kDead = 4;

std::optional<MemberStatus> status_at(const Cluster& cluster, Index observer, Index member) {
  const auto* const entry = cluster.node(observer).core->members().find(cluster.node(member).uid);
  return entry != nullptr ? std::optional{entry->status} : std::nullopt;
}

bool learns_of_death(Cluster& cluster, Index observer, Index dead, Duration limit = 1s) {
  const auto knows = [&] { return status_at(cluster, observer, dead) == MemberStatus::host_down; };
  return cluster.run_until(knows, limit).has_value();
}

void start_and_lose_host(Cluster& cluster, Index dead = kDead) {
  cluster.start_warm();
  cluster.run_for(1500ms);
  cluster.cut_off(dead);
  cluster.run_for(3s);
}

TEST_CASE("a restarted, a rebooted and a new node learn of a dead host within a second") {
  sim::for_seeds(0, 12, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Cluster cluster{5 + seed % 12, seed};
    start_and_lose_host(cluster);
    cluster.restart(1);
    CHECK(learns_of_death(cluster, 1, kDead));
    cluster.cut_off(2);
    cluster.run_for(3s);
    cluster.restart(2);
    CHECK(learns_of_death(cluster, 2, kDead));
    const Index added = cluster.add({0});
    CHECK(learns_of_death(cluster, added, kDead));
    CHECK(cluster.node(added).told.contains(cluster.node(kDead).uid));
  });
}

TEST_CASE("a restarted node without seeds learns of a dead host from the peer that finds it") {
  Cluster cluster{5, 1};
  start_and_lose_host(cluster);
  cluster.kill(0);
  cluster.start(0, {});
  CHECK(learns_of_death(cluster, 0, kDead, 10s));
}

TEST_CASE("a starting node learns nothing of a stopped daemon, whose host stays in use") {
  Cluster cluster{5, 2};
  cluster.start_warm();
  cluster.run_for(1500ms);
  cluster.kill(3);
  cluster.leave(4);
  cluster.run_for(3s);
  cluster.restart(1);
  cluster.run_for(3s);
  CHECK_FALSE(status_at(cluster, 1, 3));
  CHECK_FALSE(status_at(cluster, 1, 4));
}

TEST_CASE("a host that only the reporting peer cannot reach never counts as dead") {
  for (const int stopped : {0, 1, 2}) {  // nothing, the daemon, or the agent too
    CAPTURE(stopped);
    Cluster cluster{2, 3};
    cluster.check_false_deaths = false;
    cluster.start_warm();
    cluster.run_for(1500ms);
    cluster.cut([](Index from, Index to) { return from + to == 1; });
    if (stopped > 0) cluster.kill(1);
    cluster.node(1).agent_up = stopped < 2;
    REQUIRE(learns_of_death(cluster, 0, 1, 5s));
    CHECK_FALSE(learns_of_death(cluster, cluster.add({0}), 1, 450ms));
  }
}

TEST_CASE("a host that only peers have reported as dead can return, with or without its daemon") {
  for (const MemberStatus expected : {MemberStatus::alive, MemberStatus::daemon_down}) {
    Cluster cluster{5, 4};
    start_and_lose_host(cluster);
    cluster.restart(1);
    REQUIRE(learns_of_death(cluster, 1, kDead));
    cluster.node(kDead).host_up = true;
    if (expected == MemberStatus::alive) cluster.restart(kDead);
    CHECK(cluster.run_until([&] { return status_at(cluster, 1, kDead) == expected; }, 3s));
  }
}

/// A table with this node and `count` dead hosts, which have died one second after another.
MemberTable table_with_dead_hosts(std::uint8_t count, TimePoint first_death) {
  MemberTable table;
  for (std::uint8_t number = 0; number <= count; ++number) {
    Profile profile;
    profile.endpoints = {{IpAddress{IpAddress::V4{10, 0, 0, number}}, *Port::from(61420)}};
    const NodeUid uid{1, number};
    const TimePoint death = first_death + std::chrono::seconds{number - 1};
    table.apply({uid, 1, 0, MemberStatus::alive}, std::make_shared<const Profile>(profile), death);
    if (number > 0) table.apply({uid, 1, 0, MemberStatus::host_down}, nullptr, death);
  }
  return table;
}

/// Returns the reports as their receiver decodes them.
std::vector<DeadHost> reports_of(const MemberTable& table, TimePoint now) {
  Outbox out;
  send_dead_hosts(table, table.entries().front().endpoint(), now, out);
  std::vector<DeadHost> reports;
  for (const Outgoing& outgoing : out.messages) {
    CHECK(outgoing.payload.size() + sizeof(std::uint32_t) <= kMaxPayload);  // with a replica hash
    const auto message = decode(outgoing.payload);
    REQUIRE(message.has_value());
    for (const Item& item : std::get<Items>(*message).items) {
      reports.push_back(std::get<DeadHost>(item));
    }
  }
  return reports;
}

TEST_CASE("the 64 most recent dead hosts are reported") {
  const auto reports = reports_of(table_with_dead_hosts(100, TimePoint{}), TimePoint{} + 100s);
  REQUIRE(reports.size() == kMaxDeadHosts);
  CHECK(reports.front().down_seconds == 1);
  CHECK(reports.back().down_seconds == kMaxDeadHosts);
}

TEST_CASE("restarts pass a dead host on for one hour after its death") {
  MemberTable table = table_with_dead_hosts(1, TimePoint{});
  for (TimePoint now = TimePoint{} + 19min; now < TimePoint{} + 1h; now += 19min) {
    const auto reports = reports_of(table, now);
    REQUIRE(reports.size() == 1);
    table = table_with_dead_hosts(0, now);
    DeadHostVerifier verifier;
    Outbox out;
    verifier.on_report(reports.front(), table, now, out);
    CHECK(verifier.take_confirmed(now + DeadHostVerifier::kProbeTimeout - 1ms).empty());
    REQUIRE(table.add_dead(verifier.take_confirmed(now + DeadHostVerifier::kProbeTimeout).at(0)));
  }
  CHECK(reports_of(table, TimePoint{} + 1h).empty());
}

TEST_CASE("a dead host is not reported once a later member has its address") {
  MemberTable table = table_with_dead_hosts(1, TimePoint{});
  const ProfilePtr profile = table.entries().back().profile;
  table.apply({{2, 0}, 2, 0, MemberStatus::alive}, profile, TimePoint{});
  table.apply({{2, 0}, 2, 1, MemberStatus::left}, nullptr, TimePoint{});
  CHECK(reports_of(table, TimePoint{}).empty());
}

}  // namespace
}  // namespace muster::gossip
