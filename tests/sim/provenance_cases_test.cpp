#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/sim/whole.hpp"

// Fixed sequences of faults on whole nodes. The network loses only what a test cuts off.
using namespace muster;
using namespace std::chrono_literals;
using namespace muster::testing;

namespace {

/// Whole derives its packet loss from the seed, and has none with this one.
constexpr std::uint64_t kLosslessSeed = 3;

std::string replica_state(const Whole& whole, std::size_t node) {
  const std::string& tag =
      whole.seats.at(node)->participant->metadata().at(std::string{kReplicaKey});
  return tag.substr(0, tag.find(' '));
}

}  // namespace

TEST_SUITE_BEGIN("cluster and gossip");

TEST_CASE("the standby replaces a publisher from which the master hides the tasks") {
  World master;
  fill(master, 4);
  Whole whole{3, kLosslessSeed};
  whole.reach_of = [&master](std::size_t) { return &master; };
  whole.run_for(5s);
  const std::size_t first = whole.publishers().at(0);

  World hiding = master;
  hiding.is_hiding = true;
  whole.reach_of = [&](std::size_t i) { return i == first ? &hiding : &master; };
  whole.run_for(10s);
  REQUIRE(whole.publishers().size() == 1);
  CHECK(whole.publishers().at(0) != first);
  CHECK(whole.equal(master));
}

TEST_CASE("all nodes keep their tasks if the publisher restarts while the master hides them") {
  World master;
  fill(master, 4);
  bool keeps_saved_state = true;
  Whole::AgentOf agents;
  SUBCASE("established replica") {}
  SUBCASE("provisional replica") {
    master.recovering = true;
  }
  SUBCASE("provisional replica, and no saved state") {
    master.recovering = true;
    keeps_saved_state = false;
  }
  SUBCASE("provisional replica, and the agents report their tasks") {
    master.recovering = true;
    agents = [&master](std::size_t node) { return master.of_agent(static_cast<unsigned>(node)); };
  }
  Whole whole{3, kLosslessSeed, agents};
  whole.reach_of = [&master](std::size_t) { return &master; };
  whole.run_for(8s);
  const std::size_t first = whole.publishers().at(0);
  REQUIRE(replica_state(whole, first) == (master.recovering ? "provisional" : "established"));

  World hiding = master;
  hiding.is_hiding = hiding.recovering = true;
  hiding.tasks.clear();
  whole.reach_of = [&hiding](std::size_t) { return &hiding; };
  const auto saved_state = whole.seats.at(first)->cluster.save();
  whole.restart(first, keeps_saved_state ? saved_state : std::vector<std::byte>{});
  whole.run_for(20s);
  REQUIRE(whole.seats.at(first)->cluster.set_drained(key("t1"), true, whole.net.now(),
                                                     whole.wall(first)));
  whole.flush(first);
  whole.run_for(2s);
  for (const auto& [node, seat] : whole.seats) {
    CAPTURE(node);
    CHECK(seat->cluster.view().tasks().size() == 4);
    CHECK(seat->cluster.view().drains().contains(key("t1")));
  }
  CHECK(whole.publishers().size() == 1);

  master.recovering = false;
  master.remove("t0");
  master.remove("t1");  // the drained task
  master.add("new", "new.marathon", 1);
  whole.reach_of = [&master](std::size_t) { return &master; };
  whole.run_for(10s);
  CHECK(whole.equal(master));
}

TEST_CASE("a new cluster gets its tasks when the master stops hiding them") {
  World hiding;
  hiding.is_hiding = hiding.recovering = true;
  Whole whole{3, kLosslessSeed};
  whole.reach_of = [&hiding](std::size_t) { return &hiding; };
  whole.run_for(8s);

  World master;
  fill(master, 4);
  whole.reach_of = [&master](std::size_t) { return &master; };
  whole.run_for(2s);
  CHECK(whole.equal(master));
}

TEST_CASE("a minority that cannot declare the others dead is outdated, unless it has a master") {
  World master;
  fill(master, 4);
  Whole whole{21, kLosslessSeed};
  whole.net.check_false_deaths = false;
  whole.reach_of = [&master](std::size_t) { return &master; };
  whole.run_for(5s);
  const std::size_t first = whole.publishers().at(0);
  const std::set<std::size_t> minority{first, first == 0 ? 1U : 0U};
  std::string expected = "established";
  SUBCASE("it keeps the master") {}
  SUBCASE("it loses the master") {
    whole.reach_of = [&](std::size_t i) { return minority.contains(i) ? nullptr : &master; };
    expected = "outdated";
  }
  whole.net.cut([&](auto a, auto b) { return minority.contains(a) != minority.contains(b); });
  whole.run_for(4500ms);
  REQUIRE(whole.net.node(first).core->members().alive() > 21 / 2);
  CHECK(replica_state(whole, first) == expected);
}

TEST_CASE("one bad link makes no minority during an outage of Mesos") {
  for (const std::size_t nodes : {3U, 4U, 12U}) {
    CAPTURE(nodes);
    World master;
    fill(master, 4);
    Whole whole{nodes, kLosslessSeed};
    whole.reach_of = [&master](std::size_t) { return &master; };
    whole.run_for(5s);
    whole.reach_of = [](std::size_t) { return nullptr; };
    whole.net.cut([](auto a, auto b) { return a + b == 1; });
    whole.after_turn = [&whole] {
      for (const auto& [i, seat] : whole.seats) REQUIRE(replica_state(whole, i) == "established");
    };
    whole.run_for(10s);
  }
}

TEST_CASE("a node whose only peers are no seeds during a failover publishes with their replica") {
  World master;
  fill(master, 8);
  // The only observer has one seed, which is no observer and so does not vouch for a leader.
  const Whole::Host follower{.observes = false};
  Whole whole{3, kLosslessSeed, nullptr, {{0, {.join = {1}}}, {1, follower}, {2, follower}}};
  whole.net.check_false_deaths = false;
  whole.reach_of = [&master](std::size_t) { return &master; };
  whole.run_for(5s);
  REQUIRE(whole.equal(master));

  struct Recovering final : Feed {
    std::vector<Observation> hear(std::size_t /*node*/, bool anew, TimePoint /*now*/) override {
      Observation empty;
      empty.snapshot = empty.recovering = true;
      return anew ? std::vector{empty} : std::vector<Observation>{};
    }
    MesosLeader leader() const override { return {"successor", "master:5050"}; }
  } successor;
  whole.reach_of = [&successor](std::size_t) { return &successor; };
  // The node reaches its peers just before the time at which it may hold an election.
  whole.net.cut([](auto a, auto b) { return a == 0 || b == 0; });
  whole.restart(0);
  whole.run_for(1300ms);
  whole.net.heal();
  whole.net.set_seeds(0, {whole.net.node(1).at, whole.net.node(2).at});  // without delay
  whole.run_for(5s);
  CHECK(whole.publishers() == std::vector<std::size_t>{0});
  CHECK(whole.equal(master));
}

TEST_SUITE_END();
