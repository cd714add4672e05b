#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "cluster/core/subnets.hpp"
#include "tests/sim/cluster.hpp"
#include "tests/sim/seeds.hpp"

// Subnet allocation over real gossip in virtual time, with seeded joins and partitions.
using namespace muster;
using namespace muster::cluster;
using namespace std::chrono_literals;

namespace {

ContainerNetwork small_network() {  // 64 subnets
  return {"dcos", *Prefix::parse("9.1.0.0/18"), std::nullopt, false};
}

class Sim {
 public:
  Sim(std::size_t nodes, std::uint64_t seed) : net{nodes, seed} {
    net.check_false_deaths = false;
    net.on_record = [this](std::size_t at, const gossip::RecordWrite& write) {
      auto parsed = parse_write(write.shard, write.key, write.value);
      REQUIRE(parsed.has_value());
      inbox_[at].push_back(std::move(*parsed));
    };
    net.start_cold(200ms);
    for (std::size_t i = 0; i < nodes; ++i) boot(i);
  }

  /// Each pair of nodes has the same low address bits, so both prefer the same subnet.
  static IpAddress address(std::size_t i) {
    const auto low = static_cast<std::uint8_t>(1 + i / 2);
    return IpAddress{IpAddress::V4{10, static_cast<std::uint8_t>(i % 2), 0, low}};
  }
  void boot(std::size_t i, const SubnetMap& disk = {}) {
    auto fresh = std::make_unique<Subnets>(std::vector{small_network()}, net.now());
    fresh->set_self(net.node(i).uid.id(), true);
    fresh->restore(disk);
    daemons.insert_or_assign(i, std::move(fresh));
    lost_[i] = net.node(i).lost.size();
    const auto metadata = to_metadata(
        {.address = address(i), .mtu = 1500, .port = 64000, .networks = {{"dcos", 1, 1, 0}}});
    net.set_metadata(i, {metadata.begin(), metadata.end()});
  }
  std::size_t join() {
    const std::size_t i = net.add({0, 1, 2});
    boot(i);
    return i;
  }
  void kill(std::size_t i) {
    net.kill(i);
    daemons.erase(i);
  }
  void restart(std::size_t i, const SubnetMap& disk) {
    net.restart(i);
    boot(i, disk);
  }
  void run_for(Duration time) {
    for (Duration elapsed{0}; elapsed < time; elapsed += 100ms) {
      net.run_for(100ms);
      for (auto& [i, subnets] : daemons) step(i, *subnets);
      check_pinned();
    }
  }
  bool agree() const {
    const SubnetMap& first = daemons.begin()->second->all();
    for (const auto& [i, subnets] : daemons) {
      if (subnets->all() != first) return false;
    }
    return true;
  }
  std::optional<Prefix> subnet_of(std::size_t i) const {
    for (const auto& [key, record] : daemons.begin()->second->all()) {
      if (record.node == address(i)) return key.subnet;
    }
    return std::nullopt;
  }
  /// Records the current allocations. run_for() then fails if any node sees one of them change.
  void pin_allocations() { pinned = daemons.begin()->second->all(); }

  gossip::sim::Cluster net;
  std::map<std::size_t, std::unique_ptr<Subnets>> daemons;
  SubnetMap pinned;

 private:
  void check_pinned() const {
    for (const auto& [i, subnets] : daemons) {
      for (const auto& [key, record] : pinned) {
        const auto current = subnets->all().find(key);
        const bool same = current != subnets->all().end() && current->second.node == record.node;
        if (!same && !subnets->all().empty()) {
          FAIL("node " << i << " lost the owner of " << key.subnet.to_string());
        }
      }
    }
  }
  void step(std::size_t i, Subnets& subnets) {
    subnets.receive(std::exchange(inbox_[i], {}));
    for (const auto& all = net.node(i).lost; lost_[i] < all.size(); ++lost_[i]) {
      subnets.lost(*parse_shard(all[lost_[i]]));
    }
    std::vector<Member> members;
    for (const auto& entry : net.node(i).core->members().entries()) {
      Member member;
      member.id = entry.uid.id();
      member.status = entry.status;
      for (const auto& [key, value] : entry.profile->metadata) member.metadata.emplace(key, value);
      members.push_back(std::move(member));
    }
    subnets.decide(
        {.members = members,
         .publisher = {},
         .may_write = [](const Member&) { return true; },
         .has_agent = [](const IpAddress&) { return false; }},
        net.now(),
        std::chrono::duration_cast<std::chrono::seconds>(net.now().time_since_epoch()).count());
    const OwnShards own = subnets.take_own();
    for (const auto& shard : own.take) net.own(i, to_octets(shard));
    std::vector<gossip::RecordWrite> writes;
    writes.reserve(own.writes.size());
    for (const auto& write : own.writes) {
      writes.push_back({to_octets(write.shard), to_octets(write.key), write.value});
    }
    if (!writes.empty()) net.publish(i, std::move(writes));
    for (const auto& shard : own.leave) net.disown(i, to_octets(shard));
  }

  std::map<std::size_t, std::vector<RecordWrite>> inbox_;
  std::map<std::size_t, std::size_t> lost_;
};

}  // namespace

TEST_SUITE_BEGIN("subnets of nodes");

TEST_CASE(
    "nodes that join together get distinct subnets, and keep them while others join and fail") {
  gossip::sim::for_seeds(1, 2, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Sim sim{6, seed};
    sim.run_for(8s);
    REQUIRE(sim.agree());
    CHECK(sim.daemons.at(0)->all().size() == 6);
    sim.pin_allocations();
    for (int i = 0; i < 4; ++i) {
      const std::size_t fresh = sim.join();
      sim.run_for(1s);
      CHECK(sim.subnet_of(fresh).has_value());
    }
    sim.run_for(3s);
    const SubnetMap disk = sim.daemons.at(0)->all();
    sim.kill(0);  // may be the allocator
    sim.run_for(20s);
    const std::size_t late = sim.join();
    sim.run_for(4s);
    CHECK(sim.subnet_of(late).has_value());
    sim.restart(0, disk);
    sim.run_for(5s);
    CHECK(sim.agree());
    CHECK(sim.daemons.at(0)->all().size() == 11);
  });
}

TEST_CASE("both sides of a partition allocate, and no subnet has two owners after it heals") {
  gossip::sim::for_seeds(1, 3, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    Sim sim{6, seed};
    sim.run_for(8s);
    REQUIRE(sim.agree());
    sim.pin_allocations();
    sim.net.cut([](std::size_t a, std::size_t b) { return a % 2 != b % 2; });
    sim.run_for(Duration{rng.below(15'000)});
    std::vector<std::size_t> fresh;
    for (int i = 0; i < 4; ++i) {  // each pair prefers one subnet and is split by the partition
      fresh.push_back(sim.join());
      sim.run_for(Duration{rng.below(2'000)});
    }
    sim.run_for(10s);
    sim.net.heal();
    sim.run_for(90s);
    CHECK(sim.agree());
    std::map<IpAddress, int> subnet_counts;
    for (const auto& [key, record] : sim.daemons.at(0)->all()) ++subnet_counts[record.node];
    for (const auto& [i, subnets] : sim.daemons) CHECK(subnet_counts[Sim::address(i)] >= 1);
  });
}

TEST_CASE("a cluster that restarts from its saved state keeps its allocations") {
  Sim sim{5, 3};
  sim.run_for(8s);
  REQUIRE(sim.agree());
  sim.pin_allocations();
  const SubnetMap disk = sim.daemons.at(0)->all();
  for (std::size_t i = 0; i < 5; ++i) sim.kill(i);
  for (std::size_t i = 0; i < 5; ++i) sim.restart(i, disk);
  sim.run_for(90s);
  CHECK(sim.agree());
  CHECK(sim.daemons.at(0)->all() == disk);
}

TEST_SUITE_END();
