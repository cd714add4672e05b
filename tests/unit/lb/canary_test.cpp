#include "lb/core/canary.hpp"

#include <cmath>
#include <string>
#include <string_view>
#include <vector>

#include <doctest/doctest.h>

#include "lb/core/vip_status.hpp"
#include "lb/core/vip_table.hpp"
#include "tests/support/lb_samples.hpp"
#include "tests/support/seeds.hpp"

namespace muster::lb {
namespace {

using namespace testing;
using Percents = std::vector<long>;
constexpr long kMain = -1;

/// A VIP with one task for each of `labels`. A task's ID starts with its entry of `id_prefixes`.
struct SplitVip {
  explicit SplitVip(const Percents& labels, const VipPolicy& policy = {},
                    const std::vector<std::string>& id_prefixes = {}) {
    VipLabel label = literal("11.0.0.1", 80);
    label.policy = policy;
    ClusterDelta delta;
    for (std::size_t i = 0; i < labels.size(); ++i) {
      std::string id = std::to_string(i);
      if (!id_prefixes.empty()) id = id_prefixes.at(i) + "42b1b490-0777-11f2-826c-5b84132b974" + id;
      const Task one = task(id, {label}, {to_string(backend(i))});
      tasks.push_back(labels[i] == kMain ? one : as_canary(one, labels[i]));
      delta.tasks.push_back(added(tasks.back()));
    }
    table.apply(delta);
  }
  static Endpoint backend(std::size_t index) { return {ip("10.0.0.1"), port(index + 1)}; }

  void edit(std::size_t index, const auto& change) {
    const Task before = tasks[index];
    change(tasks[index]);
    ClusterDelta delta;
    delta.tasks.push_back(changed(before, tasks[index]));
    table.apply(delta);
  }
  void probe(std::size_t index, ProbeResult result) {
    now += Duration{60'000};
    table.health().record_failure(vip, backend(index), now);
    table.health().take_due_probes(now);
    table.health().record_probe(vip, backend(index), result, now);
  }
  Service wanted() const { return table.desired(vip).value_or(Service{.vip = vip}); }
  Percents shares() const {
    Percents found;
    for (const auto& one : planned_status(table, vip).backends)
      found.push_back(std::lround(100 * one.share));
    return found;
  }

  Vip vip = tcp("11.0.0.1:80");
  VipTable table;
  std::vector<Task> tasks;
  TimePoint now;
};

TEST_CASE("canary: the labels determine the shares") {
  CHECK(SplitVip{{kMain, kMain, 10}}.shares() == Percents{45, 45, 10});
  CHECK(SplitVip{{kMain, 10, 10}}.shares() == Percents{90, 5, 5});
  CHECK(SplitVip{{kMain, 0}}.shares() == Percents{100, 0});
  CHECK(SplitVip{{kMain, 100}}.shares() == Percents{0, 100});
  CHECK(SplitVip{{kMain, 10, 0}}.shares() == Percents{90, 10, 0});
  CHECK(SplitVip{{10, 0}}.shares() == Percents{100, 0});
  CHECK(SplitVip{{0, 0}}.shares() == Percents{50, 50});
  CHECK(SplitVip{{kMain, 10, 60}}.shares() == Percents{90, 5, 5});
  CHECK(SplitVip{{kMain, 10, 60, 60}}.shares() == Percents{40, 20, 20, 20});
}

/// Each letter of `apps` names the Marathon app of one task.
SplitVip marathon_vip(std::string_view apps, const Percents& labels) {
  std::vector<std::string> prefixes;
  for (const char app : apps) prefixes.push_back(app + std::string{".instance-"});
  return SplitVip{labels, {}, prefixes};
}

TEST_CASE("canary: a rolling restart that changes the label concentrates no traffic") {
  CHECK(marathon_vip("bbbb", {10, 10, 10, kMain}).shares() == Percents{25, 25, 25, 25});
  CHECK(marathon_vip("bbbb", {100, kMain, kMain, kMain}).shares() == Percents{25, 25, 25, 25});
  // A raise applies after the last old task.
  CHECK(marathon_vip("aabb", {kMain, kMain, 0, 100}).shares() == Percents{50, 50, 0, 0});
  CHECK(marathon_vip("aabb", {kMain, kMain, 100, 100}).shares() == Percents{0, 0, 50, 50});
  CHECK(marathon_vip("abbb", {kMain, 30, 60, 60}).shares() == Percents{70, 10, 10, 10});
}

TEST_CASE("canary: a lower percentage applies from the first healthy new task") {
  for (const long before : {50L, 100L, kMain}) {
    CAPTURE(before);
    SplitVip split = marathon_vip("abbb", {kMain, before, before, 0});
    CHECK(split.shares() == Percents{100, 0, 0, 0});
    split.edit(3, [](Task& one) { one.health = Health::unhealthy; });
    CHECK(split.shares().at(1) >= 25);
  }
}

TEST_CASE("canary: the tasks of another scheduler keep their labels, although they share a name") {
  CHECK(SplitVip{{kMain, 10}, {}, {"web.", "web."}}.shares() == Percents{90, 10});
}

TEST_CASE("canary: the share does not depend on the numbers of tasks") {
  for_each_seed(60, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    const std::size_t mains = 1 + rng.below(60);
    const auto percent = static_cast<long>(1 + rng.below(99));
    Percents labels(mains, kMain);
    labels.resize(mains + 1 + rng.below(20), percent);
    const SplitVip split{labels};
    Service wanted = split.wanted();
    apply_split(wanted);
    REQUIRE(is_size_class(wanted.slot_count));
    const Slots slots = fit_slots({}, wanted.backends, wanted.slot_count);
    const auto to_canary = std::ranges::count_if(
        slots, [&](const Endpoint& one) { return one.port.number() > mains; });
    CHECK(std::abs(100 * static_cast<double>(to_canary) / wanted.slot_count -
                   static_cast<double>(percent)) < 0.05);
    CHECK(std::set<Endpoint>(slots.begin(), slots.end()).size() == labels.size());
  });
}

TEST_CASE("canary: a standby serves only while no task of the main app can") {
  SplitVip split{{kMain, kMain, kMain, 0}};
  CHECK(split.table.standby(split.vip) == std::vector{SplitVip::backend(3)});
  std::function<void(std::size_t, bool)> set_failing;
  SUBCASE("unhealthy") {
    set_failing = [&](std::size_t index, bool fails) {
      split.edit(index,
                 [fails](Task& one) { one.health = fails ? Health::unhealthy : Health::healthy; });
    };
  }
  SUBCASE("refusing") {
    set_failing = [&](std::size_t index, bool fails) {
      split.probe(index, fails ? ProbeResult::refused : ProbeResult::accepted);
    };
  }
  SUBCASE("timing out") {
    set_failing = [&](std::size_t index, bool fails) {
      split.probe(index, fails ? ProbeResult::timed_out : ProbeResult::accepted);
    };
  }
  set_failing(0, true);
  set_failing(1, true);
  CHECK(split.shares() == Percents{0, 0, 100, 0});
  set_failing(2, true);
  CHECK(split.shares() == Percents{0, 0, 0, 100});
  set_failing(0, false);
  CHECK(split.shares() == Percents{100, 0, 0, 0});
}

TEST_CASE("canary: outages of the network are no overloads, and delay no later failover") {
  SplitVip split{{kMain, kMain, 0}};
  BackendHealth& health = split.table.health();
  const auto fail = [&](std::size_t index, int times) {
    for (int i = 0; i < times; ++i) {
      health.record_failure(split.vip, SplitVip::backend(index), split.now);
    }
  };
  for (int outage = 0; outage < 2; ++outage) {
    fail(0, 2);
    fail(1, 2);
    fail(2, 10);
    split.now += Duration{60'000};
    split.table.advance(split.now);
    for (const auto& [vip, backend] : health.take_due_probes(split.now)) {
      health.record_probe(vip, backend, ProbeResult::accepted, split.now);
    }
    REQUIRE(split.shares() == Percents{50, 50, 0});
    split.now += Duration{10'000};
  }
  fail(0, 2);
  fail(1, 2);
  CHECK(split.shares() == Percents{0, 0, 100});
}

TEST_CASE("canary: one lost SYN does not fail over, and other VIPs keep their ejection rules") {
  SplitVip standby{{kMain, 0}};
  standby.probe(0, ProbeResult::accepted);
  CHECK(standby.shares() == Percents{100, 0});
  SplitVip without_ejection{{kMain, 0}, {.eject = false}};
  without_ejection.probe(0, ProbeResult::timed_out);
  CHECK(without_ejection.shares() == Percents{100, 0});
  SplitVip plain{{kMain, kMain}};
  plain.probe(0, ProbeResult::timed_out);
  CHECK(plain.shares() == Percents{50, 50});
}

TEST_CASE("canary: a small canary moves few clients of source_hash") {
  const auto slots_of = [](const Percents& labels) {
    const SplitVip split{labels};
    Service wanted = split.wanted();
    apply_split(wanted);
    return stable_slots(wanted.backends);
  };
  const Slots before = slots_of({kMain, kMain, kMain});
  const Slots after = slots_of({kMain, kMain, kMain, 1});
  REQUIRE(after.size() == before.size());
  std::size_t moved = 0;
  for (std::size_t i = 0; i < before.size(); ++i) moved += before[i] != after[i] ? 1U : 0U;
  CHECK(moved < before.size() / 20);
}

TEST_CASE("canary: a refusal is retried only while a standby can take the connection") {
  SplitVip split{{kMain, 0}};
  CHECK(split.wanted().slot_count == 2);
  split.probe(1, ProbeResult::refused);
  CHECK(split.wanted().slot_count == 0);
}

TEST_CASE("canary: the main app's policy applies, however many tasks the canary has") {
  SplitVip split{{kMain, 0, 0}};
  split.edit(0, [](Task& one) { one.ports[0].vips[0].policy.affinity_seconds = 60; });
  CHECK(split.wanted().affinity_seconds == 60);
}

TEST_CASE("canary: locality applies within each app") {
  SplitVip split{{kMain, 10, 10}, {.locality = VipPolicy::Locality::node}};
  split.table.set_node({ip("10.9.0.1")});
  split.edit(2, [](Task& one) { one.agent_addresses = {ip("10.9.0.1")}; });
  CHECK(split.shares() == Percents{90, 0, 10});
}

}  // namespace
}  // namespace muster::lb
