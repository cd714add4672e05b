#include <algorithm>
#include <array>
#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "tests/sim/auditor.hpp"
#include "tests/sim/faulty_mesos.hpp"
#include "tests/sim/seeds.hpp"

// Two clusters that share a gossip key, under random faults. Auditor checks invariants 1 to 3 at
// every step. The nodes must also make progress, without a restart or a deleted file:
//
// 4. Within kRecoveryTime of the last fault, every node has the tasks of its own master. If a
//    node must wait for Election::kPause, that time starts when the pause ends.
// 5. That includes new tasks, and does not depend on agents that the master still waits for.
using namespace muster;
using namespace std::chrono_literals;
using namespace muster::testing;

namespace {

constexpr std::size_t kProductionNodes = 5;
constexpr std::size_t kNodes = 7;
constexpr std::size_t kLastNode = kProductionNodes - 1;
constexpr Duration kRecoveryTime{20'000};
constexpr std::array kApps{"web", "api", "db"};

enum class Fault : std::uint8_t {
  old_disk,
  restart_all,
  partition,
  frozen_leader,
  replaced_agents,
  shrinking,
  backup,
  moved_node,
};
constexpr std::size_t kFaults = 8;

struct Setup {
  bool plain_nodes = false;   // nodes 2, 3, 4 and 6 are no observers, and only 2 has masters
  bool local_agents = false;  // nodes 0 and 1 have `source = "agent"`
};

class Trial {
 public:
  Trial(std::uint64_t seed, const Setup& setup)
      : rng_{seed},
        has_plain_nodes_{setup.plain_nodes},
        whole_{kNodes, seed, setup.local_agents ? local_agents() : nullptr, hosts()} {
    whole_.net.check_false_deaths = false;
    whole_.reach_of = [this](std::size_t i) {
      return without_master_.contains(i) ? nullptr : &mesos_of(i);
    };
    whole_.on_start = [this](std::size_t i) {
      auditors_.insert_or_assign(i, Auditor{mesos_of(i), whole_.seats.at(i)->cluster.view()});
    };
    whole_.on_delta = [this](std::size_t i, const ClusterDelta& delta) {
      require(i, auditors_.at(i).check(delta, now()));
    };
    whole_.after_turn = [this, loss = whole_.net.network().loss_percent] {
      bool misroutes = false;
      for (const auto& [i, seat] : whole_.seats) {
        require(i, auditors_.at(i).check(now()));
        misroutes = misroutes || auditors_.at(i).misroutes();
      }
      // No protocol meets a fixed deadline for every sequence of random losses.
      whole_.net.network().loss_percent = misroutes ? 0 : loss;
    };
    for (std::size_t i = 0; i < kNodes; ++i) whole_.on_start(i);
    production_.scale("web", 13, now());
    staging_.scale("web", 2, now());
    recover();
  }

  void inject(Fault fault) {
    for (const auto& [i, seat] : whole_.seats) disks_[i].push_back(seat->cluster.save());
    constexpr std::array<void (Trial::*)(), kFaults> kInjectors{
        &Trial::restart_from_old_disk, &Trial::restart_all,    &Trial::partition,
        &Trial::freeze_leader,         &Trial::replace_agents, &Trial::shrink,
        &Trial::restore_backup,        &Trial::move_node};
    (this->*kInjectors.at(static_cast<std::size_t>(fault)))();
    recover();
  }
  void inject_random_fault() { inject(static_cast<Fault>(rng_.below(kFaults))); }

 private:
  // ---- Faults ----

  /// The node is alone at first, and may reach a master that is still recovering.
  void restart_from_old_disk() {
    const std::size_t node = pick_node();
    log("restart " + std::to_string(node) + " from an old disk");
    whole_.kill(node);
    run(2s);
    deploy();
    maybe_fail_over();
    if (rng_.chance(75)) isolate({node});
    whole_.restart(node, old_disk(node));
    run(8s);
  }

  /// The nodes start in random order, each from a disk of a different age.
  void restart_all() {
    log("restart all");
    std::vector<std::size_t> order;
    order.reserve(kProductionNodes);
    for (std::size_t i = 0; i < kProductionNodes; ++i) order.push_back(i);
    shuffle(order, rng_);
    // A node without masters would trust the other cluster while all of its seeds are down.
    if (has_plain_nodes_) std::iter_swap(order.begin(), std::ranges::find(order, 0));
    for (const std::size_t node : order) whole_.kill(node);
    deploy();
    maybe_fail_over();
    const std::uint64_t max_gap = rng_.chance(50) ? 100 : 5'000;
    for (const std::size_t node : order) {
      whole_.restart(node, old_disk(node));
      run(Duration{rng_.below(max_gap)});
    }
  }

  /// A minority loses the other nodes and the master, and gets the master back first.
  void partition() {
    const std::set<std::size_t> minority{pick_node(), pick_node()};
    log("partition " + std::to_string(*minority.begin()) + ',' +
        std::to_string(*minority.rbegin()));
    isolate(minority);
    if (rng_.chance(50)) run(3s);
    without_master_ = minority;
    run(5s);
    deploy();
    maybe_fail_over();
    if (rng_.chance(75)) without_master_.clear();
    run(5s);
  }

  void freeze_leader() {
    log("freeze the leader");
    deploy();
    production_.freeze();
    if (rng_.chance(50)) {
      const std::size_t node = pick_node();
      log("restart " + std::to_string(node));
      whole_.restart(node, old_disk(node));
    }
    run(5s);
    production_.fail_over();
    run(2s);
  }

  /// All agents get IDs from a new master, while two nodes may be stopped or partitioned.
  void replace_agents() {
    const bool without_masters = has_plain_nodes_ && rng_.chance(50);
    const std::set<std::size_t> away{without_masters ? 3 : pick_node(), kLastNode};
    const std::uint64_t absence = rng_.below(3);
    log("replace all agents, absence " + std::to_string(absence));
    if (absence == 1)
      for (const std::size_t node : away) whole_.kill(node);
    if (absence == 2) isolate(without_master_ = away);
    run(5s);
    rebuild_mesos();
    deploy();
    if (absence != 1) return;
    for (const std::size_t node : away) whole_.restart(node, disks_.at(node).back());
  }

  /// Most nodes are switched off, so the others remain a minority of the members.
  void shrink() {
    log("shrink");
    const std::array<std::size_t, 3> removed{1, 2, 3};
    for (const std::size_t node : removed) whole_.kill(node);
    // The agent that node 1 reports is on the same host. Its successor has no daemon.
    if (whole_.agent_of) production_.replace_agent(1, now());
    run(5s);
    if (rng_.chance(50)) {
      log("master outage");
      without_master_ = {0, kLastNode};
      run(5s);
      without_master_.clear();
    }
    maybe_fail_over();
    deploy();
    recover();
    for (const std::size_t node : removed) whole_.restart(node, old_disk(node));
  }

  /// All nodes start from their oldest disks, and Mesos knows none of the agents on them.
  void restore_backup() {
    log("restore a backup");
    for (std::size_t i = 0; i < kProductionNodes; ++i) whole_.kill(i);
    rebuild_mesos();
    deploy();
    for (std::size_t i = 0; i < kProductionNodes; ++i) whole_.restart(i, disks_.at(i).front());
  }

  /// A production node starts with the configuration of staging, and later moves back. Its agent
  /// keeps its ID.
  void move_node() {
    const AgentId moved_agent = production_.agent_id(2);
    production_.replace_agent(2, now());
    staging_.replace_agent(2, now(), moved_agent);
    for (const bool to_staging : {true, false}) {
      const bool keeps_disk = rng_.chance(50);
      log(std::string{"move a node"} + (keeps_disk ? " with its disk" : ""));
      const auto disk = whole_.seats.at(kLastNode)->cluster.save();
      if (rng_.chance(50)) whole_.net.leave(kLastNode);
      whole_.kill(kLastNode);
      run(Duration{rng_.below(2'000)});
      moved_ = to_staging;
      whole_.hosts[kLastNode] = host(kLastNode, to_staging);
      whole_.restart(kLastNode, keeps_disk ? disk : std::vector<std::byte>{});
      run(6s);
      if (to_staging) recover();
    }
  }

  // ---- Building blocks ----

  /// Shrinks the largest apps, and gives their ports to another app.
  void deploy() {
    const std::size_t grows = ++deployments_ % kApps.size();
    for (std::size_t i = 0; i < kApps.size(); ++i) {
      if (i != grows) production_.scale(kApps.at(i), 1, now());
    }
    production_.scale(kApps.at(grows), 5 + rng_.below(4), now());
    run(1500ms);
    // The following tasks of this app end in the next deployment.
    production_.scale(kApps.at(grows), rng_.chance(50) ? 13 : 7, now());
    run(500ms);
  }

  /// Hold-down keeps the former agents for a while, unless their tasks have ended first.
  void rebuild_mesos() {
    if (rng_.chance(70)) {
      log("drain all agents");
      for (const char* app : kApps) production_.scale(app, 0, now());
      run(2s);
    }
    production_.fail_over();
    for (unsigned agent = 0; agent < FaultyMesos::kAgents; ++agent) production_.reregister(agent);
    for (unsigned agent = 0; agent < FaultyMesos::kAgents; ++agent) {
      production_.replace_agent(agent, now());
    }
  }

  /// In half of the failovers, some agents do not reregister before recover().
  void maybe_fail_over() {
    if (rng_.chance(30)) return;
    const bool completes = rng_.chance(50);
    log(completes ? "failover" : "unfinished failover");
    production_.fail_over();
    run(200ms);
    for (unsigned agent = 0; agent < FaultyMesos::kAgents; ++agent) {
      if (completes || rng_.chance(40)) production_.reregister(agent);
    }
    run(200ms);
  }

  void isolate(const std::set<std::size_t>& nodes) {
    whole_.net.cut(
        [nodes](std::size_t a, std::size_t b) { return nodes.contains(a) != nodes.contains(b); });
  }

  /// Ends all faults, the network's first, and checks the progress of every running node.
  void recover() {
    whole_.net.heal();
    without_master_.clear();
    const std::vector<TaskKey> launched = launch_canaries();
    await("misses a new task", [&](std::size_t i) {
      return std::ranges::all_of(launched, [&](const TaskKey& key) {
        return mesos_of(i).find(key) == nullptr || auditors_.at(i).serves(key);
      });
    });
    run(5s);
    for (unsigned agent = 0; agent < FaultyMesos::kAgents; ++agent) production_.reregister(agent);
    await("has not converged", [this](std::size_t i) { return auditors_.at(i).is_exact(); });
    await("sees no single publisher",
          [this](std::size_t) { return whole_.publishers().size() == 2; });
    for (FaultyMesos* mesos : {&production_, &staging_}) mesos->scale("canary", 0, now());
    run(Auditor::kPropagation);
  }

  /// Starts a task on each registered agent of both clusters.
  std::vector<TaskKey> launch_canaries() {
    std::vector<TaskKey> launched;
    for (FaultyMesos* mesos : {&production_, &staging_}) {
      const std::set<TaskKey> before = mesos->running();
      mesos->scale("canary", FaultyMesos::kAgents, now());
      std::ranges::set_difference(mesos->running(), before, std::back_inserter(launched));
    }
    return launched;
  }

  void await(const std::string& violation, const std::function<bool(std::size_t)>& is_done) {
    const auto passes = [&is_done](const auto& seat) { return is_done(seat.first); };
    const auto is_paused = [](const auto& seat) {
      return seat.second->participant->election().is_paused();
    };
    const TimePoint longest_pause = now() + cluster::Election::kPause;
    TimePoint start = now();
    while (now() < start + kRecoveryTime && !std::ranges::all_of(whole_.seats, passes)) {
      run(100ms);
      if (std::ranges::any_of(whole_.seats, is_paused)) start = std::min(now(), longest_pause);
    }
    for (const auto& [i, seat] : whole_.seats) require(i, is_done(i) ? "" : violation);
  }

  Whole::Host host(std::size_t node, bool staging) {
    Whole::Host settings;
    if (has_plain_nodes_ && node >= 2 && node != kProductionNodes) {
      settings.observes = false;
      settings.has_masters = node == 2;
    }
    // Production keeps contacting the address of the node that has moved.
    settings.join = staging ? std::vector<std::size_t>{5, 6} : std::vector<std::size_t>{0, 1, 2, 4};
    if (rng_.chance(30)) settings.clock_error = rng_.chance(50) ? 24h : -24h;
    return settings;
  }
  std::map<std::size_t, Whole::Host> hosts() {
    std::map<std::size_t, Whole::Host> all;
    for (std::size_t i = 0; i < kNodes; ++i) all.emplace(i, host(i, i >= kProductionNodes));
    return all;
  }
  Whole::AgentOf local_agents() {
    return [this](std::size_t i) -> std::optional<Observation> {
      if (i > 1) return std::nullopt;
      return production_.of_agent(static_cast<unsigned>(i), now());
    };
  }
  FaultyMesos& mesos_of(std::size_t i) {
    return i >= kProductionNodes || (i == kLastNode && moved_) ? staging_ : production_;
  }
  std::size_t pick_node() { return rng_.below(kProductionNodes); }
  const std::vector<std::byte>& old_disk(std::size_t node) {
    const auto& disks = disks_.at(node);
    return rng_.chance(50) ? disks.back() : disks[rng_.below(disks.size())];
  }

  TimePoint now() const { return whole_.net.now(); }
  void run(Duration time) { whole_.run_for(time); }
  void log(const std::string& event) { history_ += event + "; "; }
  void require(std::size_t node, const std::string& violation) const {
    if (violation.empty()) return;
    std::string states;
    for (const auto& [i, seat] : whole_.seats) {
      states += "\n" + std::to_string(i) + ": " +
                std::string{to_string(seat->participant->role())} + ' ' +
                seat->participant->metadata().at(std::string{kReplicaKey});
    }
    FAIL("node ", node, " ", violation, " after: ", history_, states);
  }

  Rng rng_;
  bool has_plain_nodes_;
  FaultyMesos production_{"production", 100};
  FaultyMesos staging_{"staging", 200};
  Whole whole_;
  std::map<std::size_t, Auditor> auditors_;
  std::map<std::size_t, std::vector<std::vector<std::byte>>> disks_;
  std::set<std::size_t> without_master_;
  bool moved_ = false;
  std::size_t deployments_ = 0;
  std::string history_;
};

}  // namespace

TEST_SUITE_BEGIN("cluster and gossip");

TEST_CASE("no fault misroutes traffic, and every node recovers by itself") {
  gossip::sim::for_seeds(12, 8, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Trial trial{seed, {.plain_nodes = seed % 5 < 3, .local_agents = seed % 4 == 2}};
    for (int i = 0; i < 4; ++i) trial.inject_random_fault();
  });
}

TEST_CASE("nodes with and without masters recover from each change of the Mesos cluster") {
  Fault fault{};
  SUBCASE("all agents are replaced") {
    fault = Fault::replaced_agents;
  }
  SUBCASE("the cluster shrinks") {
    fault = Fault::shrinking;
  }
  SUBCASE("the cluster is restored from a backup") {
    fault = Fault::backup;
  }
  SUBCASE("an agent moves and keeps its ID") {
    fault = Fault::moved_node;
  }
  gossip::sim::for_seeds(1, 2, [fault](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Trial trial{seed, {.plain_nodes = seed % 4 != 0, .local_agents = seed % 2 == 0}};
    trial.inject(fault);
  });
}

TEST_CASE("during an outage of Mesos, restarted nodes share drains but get no ended tasks") {
  gossip::sim::for_seeds(1, 3, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    constexpr std::size_t kObservers = 3;
    World master;
    fill(master, 4);
    const Whole::Host follower{.observes = false};
    Whole whole{5, seed, nullptr, {{3, follower}, {4, follower}}};
    whole.net.check_false_deaths = false;
    whole.reach_of = [&master](std::size_t) { return &master; };
    whole.run_for(10s);
    REQUIRE(whole.equal(master));

    // The followers miss the end of a task.
    whole.net.cut(
        [](std::size_t a, std::size_t b) { return (a < kObservers) != (b < kObservers); });
    whole.run_for(5s);
    master.remove("t0");
    whole.run_for(2s);
    whole.reach_of = [](std::size_t) { return nullptr; };
    for (std::size_t i = 0; i < kObservers; ++i) {
      const auto disk = whole.seats.at(i)->cluster.save();
      whole.restart(i, disk);
    }
    whole.net.heal();
    whole.run_for(15s);
    REQUIRE(whole.seats.at(3)->cluster.view().task(key("t0")));

    for (const auto& [node, task] : {std::pair{0U, "t1"}, std::pair{4U, "t2"}}) {
      Seat& seat = *whole.seats.at(node);
      REQUIRE(seat.cluster.set_drained(key(task), true, whole.net.now(), {}));
      whole.flush(node);
    }
    whole.run_for(10s);
    for (const auto& [i, seat] : whole.seats) {
      CAPTURE(i);
      const cluster::Table& view = seat->cluster.view();
      CHECK(view.task(key("t1"))->exclusion == Exclusion::drained);
      CHECK(view.task(key("t2"))->exclusion == Exclusion::drained);
      if (i < kObservers) CHECK_FALSE(view.task(key("t0")));
    }

    whole.reach_of = [&master](std::size_t) { return &master; };
    master.add("new", "new.marathon", 0);
    whole.run_for(kRecoveryTime);
    CHECK(whole.equal(master));
  });
}

TEST_CASE("a minority of one cluster does not win the merge") {
  gossip::sim::for_seeds(172, 4, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    const std::size_t nodes = std::array<std::size_t, 4>{7, 9, 12, 21}.at(seed % 4);
    FaultyMesos mesos{"production", 100};
    Whole whole{nodes, seed};
    whole.net.check_false_deaths = false;
    std::set<std::size_t> zone;
    whole.reach_of = [&](std::size_t i) { return zone.contains(i) ? nullptr : &mesos; };
    mesos.scale("web", 13, whole.net.now());
    whole.run_for(5s);
    std::map<std::size_t, Auditor> auditors;
    for (const auto& [i, seat] : whole.seats) {
      auditors.emplace(i, Auditor{mesos, seat->cluster.view()});
      if (seat->participant->role() == cluster::Role::standby) zone.insert(i);
    }
    whole.on_delta = [&](std::size_t i, const ClusterDelta& delta) {
      const std::string violation = auditors.at(i).check(delta, whole.net.now());
      REQUIRE_MESSAGE(violation.empty(), "node ", i, " ", violation);
    };

    // A third of the nodes, including the standby, lose the others and the master.
    for (std::size_t i = 0; zone.size() < nodes / 3; ++i) {
      if (i != whole.publishers().at(0)) zone.insert(i);
    }
    whole.net.cut([zone](auto a, auto b) { return zone.contains(a) != zone.contains(b); });
    whole.run_for(2s);
    mesos.scale("web", 1, whole.net.now());
    mesos.scale("api", 3, whole.net.now());
    whole.run_for(Duration{3'000 + whole.net.rng().below(25'000)});
    mesos.fail_over();
    mesos.reregister(0);
    whole.run_for(1s);
    zone.clear();
    whole.net.heal();
    whole.run_for(10s);
    for (unsigned agent = 0; agent < FaultyMesos::kAgents; ++agent) mesos.reregister(agent);
    const auto is_exact = [](const auto& auditor) { return auditor.second.is_exact(); };
    const TimePoint deadline = whole.net.now() + kRecoveryTime;
    do {
      whole.run_for(3s);  // followers drop their unconfirmed tasks in this time
    } while (whole.net.now() + 3s <= deadline && !std::ranges::all_of(auditors, is_exact));
    CHECK(std::ranges::all_of(auditors, is_exact));
  });
}

TEST_CASE("queued records of a discarded replica do not keep an ended task in service") {
  constexpr std::size_t kFollower = 2;
  World master;
  fill(master, 4);
  Whole whole{3, 3, nullptr, {{kFollower, {.observes = false}}}};
  whole.net.check_false_deaths = false;
  whole.reach_of = [&master](std::size_t) { return &master; };
  whole.run_for(10s);
  Seat& follower = *whole.seats.at(kFollower);
  const cluster::RecordWrite old_record = follower.cluster.view().read(
      {cluster::ShardKind::agent, AgentId{"a0"}}, cluster::record_key(key("t0")));
  REQUIRE(old_record.value);

  whole.net.cut([](std::size_t a, std::size_t b) { return a == kFollower || b == kFollower; });
  whole.run_for(15s);
  master.remove("t0");
  whole.run_for(1s);
  REQUIRE(follower.participant->metadata().at(std::string{kReplicaKey}).starts_with("outdated"));

  // The record waits behind the member updates that make the follower discard its replica.
  whole.net.heal();
  whole.net.run_for(5s);
  follower.callbacks.emplace_back([&] {
    follower.cluster.replicate({&old_record, 1}, whole.net.now());
  });
  whole.run_for(kRecoveryTime);
  CHECK(whole.equal(master));
}

TEST_CASE("the rate of leader queries does not grow with the number of nodes") {
  for (const std::size_t nodes : {5U, 25U}) {
    CAPTURE(nodes);
    FaultyMesos mesos{"production", 100};
    Whole whole{nodes, 3};
    whole.reach_of = [&mesos](std::size_t) { return &mesos; };
    const auto queries = [&whole] {
      std::size_t sum = 0;
      for (const auto& [i, seat] : whole.seats) sum += seat->queries;
      return sum;
    };
    whole.run_for(10s);
    const std::size_t at_start = queries();
    CHECK(at_start <= 2 * nodes);
    mesos.fail_over();
    for (unsigned agent = 0; agent < FaultyMesos::kAgents; ++agent) mesos.reregister(agent);
    whole.run_for(30s);
    CHECK(queries() - at_start <= 35);  // one per second until each node has confirmed the leader
    for (const auto& [i, seat] : whole.seats) {
      CHECK(seat->participant->choice().leader() == mesos.leader());
    }
  }
}

TEST_CASE("an idle node holds elections only for its leader queries") {
  FaultyMesos mesos{"production", 100};
  Whole whole{5, 3};
  whole.net.network().loss_percent = 0;
  whole.reach_of = [&mesos](std::size_t) { return &mesos; };
  whole.run_for(20s);
  for (const auto& [i, seat] : whole.seats) seat->elections = seat->queries = 0;
  whole.run_for(60s);
  for (const auto& [i, seat] : whole.seats) {
    CAPTURE(i);
    CHECK(seat->queries > 0);
    CHECK(seat->elections <= 4 * (seat->queries + 1));
  }
}

TEST_SUITE_END();
