// Duplicate node IDs, and forged member records.
#include <doctest/doctest.h>

#include "tests/sim/cluster.hpp"
#include "tests/sim/seeds.hpp"

using namespace muster;
using namespace muster::gossip;
using namespace std::chrono_literals;
using sim::Cluster;

TEST_SUITE_BEGIN("gossip/sim");

namespace {

// The seed determines which of the two nodes gets the smaller instance number.
void clone_joins(std::uint64_t seed) {
  MUSTER_SHOW_SEED(seed);
  Cluster cluster{8, seed};
  cluster.start_warm();
  cluster.run_for(61s);
  const auto clone = cluster.add({});
  cluster.check_false_deaths = false;
  cluster.node(clone).uid = cluster.node(2).uid;
  if (seed % 2 == 0) cluster.node(clone).epoch = 1'000;  // the clone's clock is later
  cluster.start(clone, {0, 1});
  Gossip& original = *cluster.node(2).core;
  Gossip& copy = *cluster.node(clone).core;
  REQUIRE(cluster.run_until([&] { return copy.conflicted(); }, 30s));
  cluster.run_for(5s);
  // The original stays a member, and each node reports the other's address.
  CHECK_FALSE(original.conflicted());
  CHECK(original.take_twin() == cluster.node(clone).at);
  CHECK(copy.take_twin() == cluster.node(2).at);
  for (const std::size_t i : {0U, 1U, 5U}) {
    const auto* entry = cluster.node(i).core->members().find(original.self().uid);
    CHECK(entry->alive());
    CHECK(entry->endpoint() == cluster.node(2).at);
    CHECK(cluster.node(i).core->members().alive() == 8);
  }
}

}  // namespace

TEST_CASE("a node refutes a forged record about itself, and persists an exhausted epoch") {
  Cluster cluster{12, 18};
  cluster.start_warm();
  cluster.run_for(1s);
  const auto forge = [&](std::uint32_t epoch, std::uint32_t seq) {
    const auto* known = cluster.node(3).core->members().find(cluster.node(5).uid);
    const MemberRecord forged{{known->uid, epoch, seq, MemberStatus::alive}, known->profile};
    cluster.node(3).core->preload({&forged, 1}, cluster.now());
  };
  for (const auto& numbers : {std::pair{1U, kLastNumber}, std::pair{kLastNumber - 2, 7U}}) {
    const std::uint32_t epoch = numbers.first;
    const std::uint32_t seq = numbers.second;
    CAPTURE(epoch);
    forge(epoch, seq);
    cluster.run_for(5s);
    CHECK(cluster.views_equal());
    const auto* known = cluster.node(3).core->members().find(cluster.node(5).uid);
    CHECK(known->head() == cluster.node(5).core->self());
    CHECK(newer(known->head(), {known->uid, epoch, seq, MemberStatus::alive}));
  }
  forge(kLastNumber, 0);
  cluster.run_for(5s);
  CHECK(cluster.node(5).epoch == kLastNumber);  // persisted, so the next start gets a new ID
}

TEST_CASE("of two nodes with the same ID, the newcomer yields and both report the conflict") {
  sim::for_seeds(1, 6, clone_joins);
}

TEST_CASE("of two equally old nodes with the same ID, only one yields") {
  for (const Duration age : {1'000ms, 70'000ms}) {
    CAPTURE(age.count());
    Cluster cluster{8, 11};
    cluster.start_warm();
    cluster.check_false_deaths = false;
    const auto clone = cluster.add({});
    cluster.node(clone).uid = cluster.node(2).uid;
    cluster.cut([&](auto from, auto to) { return (from == clone) != (to == clone); });
    cluster.start(clone, {0, 1});
    cluster.run_for(age);
    cluster.heal();
    const auto conflicted = [&](std::size_t i) { return cluster.node(i).core->conflicted(); };
    CHECK(cluster.run_until([&] { return conflicted(clone) || conflicted(2); }, 30s));
    cluster.run_for(3s);
    CHECK_FALSE((conflicted(clone) && conflicted(2)));
  }
}

TEST_CASE("nodes cloned from one image get new IDs, except for one") {
  // In about 3% of the seeds, two clones choose the same new epoch at the same time.
  sim::for_seeds(1, 120, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    constexpr std::size_t kNodes = 5;
    Cluster cluster{kNodes, seed};
    cluster.check_false_deaths = false;
    for (std::size_t i = 1; i < kNodes; ++i) cluster.node(i).uid = cluster.node(0).uid;
    for (std::size_t i = 0; i < kNodes; ++i) cluster.start(i, {0, 1});
    const auto renew_conflicting_ids = [&] {
      std::size_t count = 0;
      for (std::size_t i = 0; i < kNodes; ++i) {
        if (!cluster.node(i).core->conflicted()) continue;
        cluster.kill(i);
        cluster.node(i).uid = {seed, i + 1};
        cluster.start(i, {0, 1});
        ++count;
      }
      return count;
    };
    std::size_t count = 0;
    CHECK(cluster.run_until([&] { return (count += renew_conflicting_ids()) == kNodes - 1; }, 15s));
    CHECK(cluster.run_until([&] { return cluster.views_equal(); }, 10s));
    cluster.run_for(20s);
    CHECK(renew_conflicting_ids() == 0);
    CHECK(cluster.node(4).core->members().alive() == kNodes);
  });
}

TEST_CASE("a node that restarts at another address keeps its ID, even with an earlier epoch") {
  sim::for_seeds(1, 12, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    constexpr std::size_t kNodes = 8;
    Cluster cluster{kNodes, seed};
    cluster.check_false_deaths = false;
    cluster.node(2).epoch = 10;
    for (std::size_t i = 0; i < kNodes; ++i) cluster.start(i, {0, 1});
    cluster.run_for(3s);
    const auto moved = cluster.add({});
    cluster.node(moved).uid = cluster.node(2).uid;
    cluster.node(moved).epoch = cluster.node(2).epoch - static_cast<std::uint32_t>(seed % 3);
    cluster.kill(2);
    cluster.start(moved, {0, 1});
    cluster.run_for(12s);
    CHECK(cluster.node(moved).core->stats().duplicate_ids == 0);
    const MemberTable& members = cluster.node(5).core->members();
    CHECK(members.find(cluster.node(moved).uid)->endpoint() == cluster.node(moved).at);
    CHECK(members.alive() == kNodes);
  });
}

TEST_CASE("a node that reaches itself at another address does not report a duplicate ID") {
  Cluster cluster{3, 12};
  const Endpoint other = *Endpoint::parse("10.9.0.0:61420");
  cluster.set_addresses(0, {cluster.node(0).at, other});
  cluster.node(0).more.clear();  // the second address is not advertised
  cluster.start(0, {});
  cluster.set_seeds(0, {other});
  cluster.run_for(30s);
  CHECK(cluster.node(0).core->stats().duplicate_ids == 0);
  CHECK_FALSE(cluster.node(0).core->conflicted());
}

TEST_CASE("a starting node repeats a lost join although another cluster has contacted it") {
  gossip::sim::Cluster net{3, 1};
  net.node(2).tags = {{"padding", std::string(120, 'x')}};
  net.network().max_datagram = 200;  // drops only the joins of node 2
  net.start(0, {});
  net.start(2, {0});
  net.start(1, {2});
  net.run_for(600ms);
  REQUIRE(net.node(2).core->members().alive() == 2);
  net.network().max_datagram = gossip::kMaxDatagram;
  CHECK(net.run_until([&net] { return net.node(2).core->members().alive() == 3; }, 1s));
}

TEST_SUITE_END();
