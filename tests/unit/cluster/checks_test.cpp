#include "cluster/core/checks.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "tests/support/seeds.hpp"

namespace muster::cluster {
namespace {

const FrameworkId kMarathon{"fw-marathon"};
constexpr TimePoint kStart{Duration{1'000'000}};

TaskKey key(const std::string& task) {
  return {kMarathon, TaskId{task}};
}

CheckedTask checked(const std::string& task, Health health) {
  return {key(task), health, 1'700'000'000, health == Health::unhealthy ? "refused" : ""};
}

MarathonUpdate snapshot(std::vector<CheckedTask> tasks) {
  MarathonUpdate update;
  update.framework = kMarathon;
  update.snapshot = true;
  update.tasks = std::move(tasks);
  update.apps = {{"/web", {*Port::from(10001)}, {{"HAPROXY_GROUP", "external"}, {"owner", "me"}}}};
  return update;
}

Member member(const std::string& id, MemberStatus status = MemberStatus::alive,
              std::uint32_t epoch = 1) {
  Member out;
  out.id = NodeId{id};
  out.status = status;
  out.epoch = epoch;
  return out;
}

/// Two nodes whose shards are replicated instantly.
struct Pair {
  Pair() {
    a.set_self(NodeId{"a"}, 1);
    b.set_self(NodeId{"b"}, 1);
    for (Checks* node : {&a, &b}) {
      changes = node->set_members(std::vector{member("a"), member("b")}, kStart);
    }
  }
  /// Delivers the pending writes of `from` to `to`.
  Checks::Changes replicate(Checks& from, Checks& to, TimePoint now = kStart) {
    const OwnShards own = from.take_own();
    for (const ShardId& shard : own.take) to.lost(shard, now);
    return to.receive(own.writes, now);
  }
  Checks a;
  Checks b;
  Checks::Changes changes;
};

/// Compares the maintained summaries of the tasks with a scan.
void check_summaries(const Checks& node) {
  for (const auto& [framework, marathon] : node.marathons()) {
    std::map<TaskId, CheckedTask> impaired;
    std::size_t checked_tasks = 0;
    for (const auto& [id, task] : marathon.tasks) {
      checked_tasks += task.health == Health::unchecked ? 0U : 1U;
      const bool is_excluded = task.health == Health::pending || task.health == Health::unhealthy;
      if (is_excluded || !task.cause.empty()) impaired.emplace(id, task);
    }
    REQUIRE(marathon.checked_tasks == checked_tasks);
    REQUIRE(marathon.impaired == impaired);
  }
}

}  // namespace

TEST_CASE("the impaired and the checked tasks follow updates, replication and a restore") {
  testing::for_each_seed(10, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    Pair nodes;
    nodes.a.elect(true);
    const std::array states{Health::unchecked, Health::pending, Health::healthy, Health::unhealthy};
    for (int step = 0; step < 50; ++step) {
      MarathonUpdate update =
          snapshot({checked(std::to_string(rng.below(8)), states.at(rng.below(4)))});
      update.snapshot = step % 20 == 0;
      if (rng.below(4) == 0) update.tasks.front().cause = "canceled";
      if (rng.below(4) == 0) update.tasks_gone = {key(std::to_string(rng.below(8)))};
      (void)nodes.a.observe(update, kStart);
      (void)nodes.replicate(nodes.a, nodes.b);
      check_summaries(nodes.a);
      check_summaries(nodes.b);
      if (const auto saved = nodes.b.take_saved()) {
        Checks restarted;
        (void)restarted.restore(*saved, kStart);
        check_summaries(restarted);
      }
    }
  });
}

TEST_CASE("a task above the limit is neither counted nor impaired") {
  std::vector<CheckedTask> tasks;
  tasks.reserve(Checks::kMaxTasks + 1);
  for (std::size_t i = 0; i < Checks::kMaxTasks; ++i) {
    tasks.push_back(checked(std::to_string(i), Health::healthy));
  }
  tasks.push_back(checked("excess", Health::unhealthy));
  Checks node;
  node.elect(true);
  (void)node.observe(snapshot(std::move(tasks)), kStart);
  CHECK(node.marathons().at(kMarathon).checked_tasks == Checks::kMaxTasks);
  CHECK(node.marathons().at(kMarathon).impaired.empty());
}

TEST_CASE("the watcher's results apply on all nodes") {
  Pair nodes;
  nodes.a.elect(true);
  const auto own = nodes.a.observe(
      snapshot({checked("one", Health::healthy), checked("two", Health::unhealthy)}), kStart);
  const Checks::Changes expected{{key("one"), Health::healthy}, {key("two"), Health::unhealthy}};
  CHECK(own == expected);
  CHECK(nodes.replicate(nodes.a, nodes.b) == expected);
  REQUIRE(nodes.b.find(key("two")) != nullptr);
  CHECK(*nodes.b.find(key("two")) == checked("two", Health::unhealthy));
  const auto& apps = nodes.b.marathons().at(kMarathon).apps;
  REQUIRE(apps.contains("/web"));
  CHECK(apps.at("/web").service_ports == std::vector{*Port::from(10001)});
  CHECK(apps.at("/web").labels ==
        std::map<std::string, std::string>{{"HAPROXY_GROUP", "external"}});
  const std::vector<AppChange> changed = nodes.b.take_apps();
  REQUIRE(changed.size() == 1);
  CHECK(*changed[0].app == apps.at("/web"));
  CHECK(nodes.b.take_apps().empty());

  SUBCASE("an update writes only the changed records") {
    MarathonUpdate update;
    update.framework = kMarathon;
    update.tasks = {checked("one", Health::healthy), checked("two", Health::healthy)};
    CHECK(nodes.a.observe(update, kStart).size() == 1);
    CHECK(nodes.a.take_own().writes.size() == 1);
  }
  SUBCASE("a snapshot removes the results that it omits") {
    CHECK(nodes.a.observe(snapshot({checked("one", Health::healthy)}), kStart) ==
          Checks::Changes{{key("two"), Health::unchecked}});
    CHECK(nodes.replicate(nodes.a, nodes.b) == Checks::Changes{{key("two"), Health::unchecked}});
    CHECK(nodes.b.find(key("two")) == nullptr);
  }
}

TEST_CASE("any node can withdraw a Marathon's records, and a later snapshot restores them") {
  Pair nodes;
  nodes.a.elect(true);
  MarathonUpdate update = snapshot({checked("two", Health::pending)});
  update.app_statuses = {{"/web", 1, true}};
  update.connection = MarathonConnection{true};
  nodes.a.observe(update, kStart);
  nodes.replicate(nodes.a, nodes.b);

  const Checks::Changes released{{key("two"), Health::unchecked}};
  SUBCASE("the watcher") {
    CHECK(nodes.a.withdraw(kMarathon) == released);
    CHECK(nodes.replicate(nodes.a, nodes.b) == released);
  }
  SUBCASE("another node") {
    CHECK(nodes.b.withdraw(kMarathon) == released);
    CHECK(nodes.replicate(nodes.b, nodes.a) == released);
    CHECK(nodes.a.take_wants_snapshot(kStart + Checks::kTakeBack));
  }
  for (Checks* node : {&nodes.a, &nodes.b}) {
    CHECK(node->marathons().empty());
    const std::vector<AppChange> apps = node->take_apps();
    REQUIRE_FALSE(apps.empty());
    CHECK_FALSE(apps.back().app);
  }
  nodes.a.observe(update, kStart);
  CHECK(nodes.replicate(nodes.a, nodes.b) == Checks::Changes{{key("two"), Health::pending}});
}

TEST_CASE("a discovered Marathon's results apply without a watcher record or a list of apps") {
  Pair nodes;
  nodes.b.elect(true);
  nodes.b.observe(snapshot({}), kStart);
  nodes.replicate(nodes.b, nodes.a);
  REQUIRE(nodes.a.marathons().at(kMarathon).has_app_list);

  MarathonUpdate update = snapshot({checked("two", Health::pending)});
  update.apps.clear();
  nodes.a.set_discovering();
  nodes.a.elect(true);
  nodes.a.observe(update, kStart);
  nodes.a.set_self(NodeId{"a"}, 2);
  const OwnShards own = nodes.a.take_own();
  for (const RecordWrite& write : own.writes)
    CHECK_FALSE((write.key == watcher_key() && write.value));
  nodes.b.lost(marathon_shard(kMarathon), kStart);
  nodes.b.set_members(std::vector{member("a", MemberStatus::alive, 2)}, kStart);
  nodes.b.receive(own.writes, kStart);
  const TimePoint later = kStart + 2 * Checks::kGrace;
  for (Checks* node : {&nodes.a, &nodes.b}) {
    node->on_timer(later);
    CHECK(node->find(key("two")) != nullptr);
    CHECK_FALSE(node->marathons().at(kMarathon).has_app_list);
    CHECK(node->marathons().at(kMarathon).apps.empty());
  }

  nodes.b.set_configured(true);
  nodes.b.set_members(std::vector{member("a", MemberStatus::alive, 3)}, later);
  CHECK(nodes.b.on_timer(later + Checks::kGrace) ==
        Checks::Changes{{key("two"), Health::unchecked}});
}

TEST_CASE("the results of a departed watcher expire only if no node can take over") {
  Pair nodes;
  nodes.a.elect(true);
  nodes.a.observe(snapshot({checked("two", Health::unhealthy)}), kStart);
  nodes.replicate(nodes.a, nodes.b);

  std::vector<Member> update;
  SUBCASE("its host failed") {
    update = {member("a", MemberStatus::host_down)};
  }
  SUBCASE("its daemon stopped") {
    update = {member("a", MemberStatus::left)};
  }
  SUBCASE("it restarted and no longer queries Marathon") {
    update = {member("a", MemberStatus::alive, 2)};
  }
  CHECK(nodes.b.set_members(update, kStart).empty());
  REQUIRE(nodes.b.next_deadline() == kStart + Checks::kGrace);
  CHECK(nodes.b.on_timer(kStart + Checks::kGrace - Duration{1}).empty());
  nodes.b.set_configured(true);
  CHECK(nodes.b.on_timer(kStart + std::chrono::hours{1}).empty());
  CHECK(nodes.b.known(kMarathon) == std::vector{checked("two", Health::unhealthy)});
  CHECK_FALSE(nodes.b.marathons().at(kMarathon).has_status());
  nodes.b.set_configured(false);
  CHECK(nodes.b.on_timer(kStart + std::chrono::hours{1}) ==
        Checks::Changes{{key("two"), Health::unchecked}});
  CHECK(nodes.b.find(key("two")) == nullptr);
  CHECK_FALSE(nodes.b.next_deadline());
}

TEST_CASE("a restarted node keeps failing tasks out until a watcher reports otherwise") {
  Checks before;
  before.elect(true);
  CHECK_FALSE(before.take_saved());
  const MarathonUpdate results =
      snapshot({checked("one", Health::healthy), checked("two", Health::unhealthy)});
  before.observe(results, kStart);
  const auto saved = before.take_saved();
  REQUIRE(saved);
  CHECK_FALSE(before.take_saved());

  Pair nodes;
  nodes.b.set_configured(true);
  CHECK(nodes.b.restore(std::span{*saved}.first(saved->size() - 1), kStart).empty());
  CHECK(nodes.b.restore(*saved, kStart) == Checks::Changes{{key("two"), Health::unhealthy}});
  const TimePoint later = kStart + std::chrono::hours{1};
  CHECK(nodes.b.on_timer(later).empty());
  SUBCASE("as the next watcher, it replicates them") {
    nodes.b.elect(true);
    nodes.b.observe(snapshot(nodes.b.known(kMarathon)), later);
    CHECK(nodes.replicate(nodes.b, nodes.a) == Checks::Changes{{key("two"), Health::unhealthy}});
  }
  SUBCASE("the watcher's shard has no such result") {
    nodes.a.elect(true);
    nodes.a.observe(snapshot({}), later);
    nodes.replicate(nodes.a, nodes.b, later);
    CHECK(nodes.b.on_timer(later).empty());
    CHECK(nodes.b.on_timer(later + Checks::kGrace) ==
          Checks::Changes{{key("two"), Health::unchecked}});
  }
}

TEST_CASE("a new watcher inherits the results, and takes over after its first snapshot") {
  Pair nodes;
  nodes.a.elect(true);
  nodes.a.observe(snapshot({checked("one", Health::healthy), checked("two", Health::unhealthy)}),
                  kStart);
  nodes.replicate(nodes.a, nodes.b);

  nodes.a.elect(false);
  nodes.b.elect(true);
  CHECK(nodes.a.is_watching());  // no successor has taken over yet
  CHECK(nodes.b.known(kMarathon).size() == 2);
  MarathonUpdate change;
  change.framework = kMarathon;
  change.tasks = {checked("one", Health::unhealthy)};
  CHECK(nodes.b.observe(change, kStart).empty());  // ignored, because it is not a snapshot

  nodes.b.observe(snapshot({checked("one", Health::unhealthy), checked("two", Health::unhealthy)}),
                  kStart);
  CHECK(nodes.replicate(nodes.b, nodes.a) == Checks::Changes{{key("one"), Health::unhealthy}});
  CHECK_FALSE(nodes.a.is_watching());
  CHECK(nodes.a.observe(snapshot({}), kStart).empty());  // a late response is ignored
  CHECK(nodes.a.take_own().empty());
}

TEST_CASE("a watcher that loses its shard fetches a snapshot and reclaims the shard") {
  Pair nodes;
  nodes.a.elect(true);
  nodes.b.elect(true);  // on the other side of a partition
  nodes.a.observe(snapshot({checked("one", Health::healthy)}), kStart);
  nodes.a.take_own();
  nodes.b.observe(snapshot({checked("one", Health::unhealthy)}), kStart);
  nodes.replicate(nodes.b, nodes.a);
  REQUIRE(nodes.a.find(key("one")) != nullptr);
  CHECK(nodes.a.find(key("one"))->health == Health::unhealthy);
  CHECK_FALSE(nodes.a.take_wants_snapshot(kStart));
  const TimePoint later = kStart + Checks::kTakeBack;
  CHECK(nodes.a.next_deadline() == later);
  CHECK(nodes.a.take_wants_snapshot(later));
  nodes.a.observe(snapshot({checked("one", Health::healthy)}), later);
  nodes.b.elect(false);
  nodes.replicate(nodes.a, nodes.b, later);
  CHECK(nodes.b.find(key("one"))->health == Health::healthy);
  CHECK_FALSE(nodes.b.is_watching());
}

TEST_CASE("a node that is elected just after it lost its shard fetches a snapshot, too") {
  Pair nodes;
  nodes.a.elect(true);
  nodes.a.observe(snapshot({}), kStart);
  nodes.a.elect(false);
  nodes.a.lost(marathon_shard(kMarathon), kStart);
  nodes.a.elect(true);  // its client has kept running, and sends only changes
  CHECK(nodes.a.take_wants_snapshot(kStart + Checks::kTakeBack));
}

TEST_CASE("a watcher deletes stale records that predate its takeover") {
  Checks node;
  node.set_self(NodeId{"a"}, 1);
  node.elect(true);
  node.observe(snapshot({checked("one", Health::healthy)}), kStart);
  node.take_own();
  auto old = encode(checked("gone", Health::unhealthy));
  REQUIRE(old.has_value());
  const RecordWrite write{marathon_shard(kMarathon), checked_key(TaskId{"gone"}), std::move(*old)};
  CHECK(node.receive(std::vector{write}, kStart).empty());
  const OwnShards own = node.take_own();
  REQUIRE(own.writes.size() == 1);
  CHECK(own.writes[0].key == write.key);
  CHECK_FALSE(own.writes[0].value);
}

TEST_CASE("a node without gossip applies Marathon's results locally and writes no records") {
  Checks node;
  node.elect(true);
  CHECK(node.observe(snapshot({checked("one", Health::unhealthy)}), kStart).size() == 1);
  CHECK(node.take_own().empty());
  CHECK(node.on_timer(kStart + std::chrono::hours{1}).empty());
  CHECK(node.find(key("one")) != nullptr);
}

TEST_CASE("invalid Marathon records are reported and change nothing") {
  Checks node;
  node.set_self(NodeId{"b"}, 1);
  const ShardId shard = marathon_shard(kMarathon);
  const std::vector<std::byte> damaged{std::byte{1}, std::byte{9}};
  for (const RecordKey& key :
       {watcher_key(), checked_key(TaskId{"one"}), RecordKey{RecordKind::marathon_app, "/web"}}) {
    CHECK(node.receive(std::vector{RecordWrite{shard, key, damaged}}, kStart).empty());
  }
  CHECK(node.take_problems().size() == 3);
  CHECK(node.marathons().empty());
  // A record kind from a later release is not an error.
  const RecordKey later{static_cast<RecordKind>(99), "x"};
  CHECK(node.receive(std::vector{RecordWrite{shard, later, damaged}}, kStart).empty());
  CHECK(node.take_problems().empty());
}

}  // namespace muster::cluster
