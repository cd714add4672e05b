#include "lb/core/direct_return.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/hash.hpp"
#include "base/task_origin.hpp"
#include "lb/core/vip_status.hpp"
#include "lb/core/vip_table.hpp"
#include "tests/support/lb_samples.hpp"
#include "tests/support/seeds.hpp"

namespace {

using namespace muster;
using namespace muster::lb;
using namespace muster::testing;

IpAddress node_address(std::uint64_t number) {
  return IpAddress{IpAddress::V4{10, 0, static_cast<std::uint8_t>(number >> 8U),
                                 static_cast<std::uint8_t>(number)}};
}

std::vector<RankedNode> random_nodes(Rng& rng, std::uint64_t count) {
  std::vector<RankedNode> nodes;
  const std::uint64_t first = rng.below(60'000);
  for (std::uint64_t i = 0; i < count; ++i) {
    const auto tier = static_cast<NodeTier>(rng.below(4) == 0 ? rng.below(3) : 0);
    nodes.push_back({node_address(first + i), static_cast<std::uint32_t>(rng.below(4)), tier});
  }
  return nodes;
}

const IpAddress kEntry = ip("192.168.0.1");

TEST_CASE("node ranking: the hash and the routes never change") {
  CHECK(kReturnBuckets == 4096);
  CHECK(ranking_hash(0, ip("10.0.0.1"), 0) == 0x84D6F44E66858CA3ULL);
  CHECK(ranking_hash(4095, ip("10.0.0.1"), 1) == 0x4A304F4A60243105ULL);
  CHECK(ranking_hash(17, ip("192.168.255.254"), 63) == 0x8DC2E0E7A954442CULL);
  const std::vector<RankedNode> nodes{{ip("10.0.0.1"), 1},
                                      {ip("10.0.0.2"), 3},
                                      {ip("10.0.0.3"), 100},
                                      {ip("10.0.0.4"), 0, NodeTier::former},
                                      {ip("10.0.0.5"), 2, NodeTier::host_down}};
  std::uint64_t digest = 0;
  for (const BucketRoute& route : route_buckets(nodes, ip("10.0.0.2"))) {
    digest = mix(mix(digest, route.first ? route.first->v4()[3] : 0),
                 route.following ? route.following->v4()[3] : 0);
  }
  CHECK(digest == 0xDA97566DAA05DFE4ULL);
}

TEST_CASE("node ranking: from any entry, a packet visits every node once, tier by tier") {
  for_each_seed(4, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    const std::vector<RankedNode> nodes = random_nodes(rng, 1 + rng.below(6));
    std::map<IpAddress, std::vector<BucketRoute>> routes{{kEntry, route_buckets(nodes, kEntry)}};
    for (const RankedNode& node : nodes) routes[node.address] = route_buckets(nodes, node.address);
    std::size_t wrong = 0;
    for (std::uint32_t bucket = 0; bucket < kReturnBuckets; ++bucket) {
      const std::optional<IpAddress> first = routes[kEntry][bucket].first;
      for (const auto& [entry, own] : routes)
        if (own[bucket].first.value_or(entry) != first) ++wrong;
      std::vector<NodeTier> visited;
      for (auto at = first; at && visited.size() <= nodes.size();
           at = routes[*at][bucket].following) {
        visited.push_back(std::ranges::find(nodes, *at, &RankedNode::address)->tier);
      }
      if (visited.size() != nodes.size() || !std::ranges::is_sorted(visited)) ++wrong;
    }
    CHECK(wrong == 0);
  });
}

TEST_CASE("node ranking: a new task moves buckets only to its node, which is ready for them") {
  for_each_seed(4, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    std::vector<RankedNode> nodes = random_nodes(rng, 2 + rng.below(6));
    const IpAddress added = ip("172.16.0.1");
    const auto before = route_buckets(nodes, kEntry);
    const auto own_before = route_buckets(nodes, added);
    nodes.push_back({added});
    const auto after = route_buckets(nodes, kEntry);
    const auto own_after = route_buckets(nodes, added);
    std::size_t moved = 0;
    std::size_t wrong = 0;
    for (std::uint32_t bucket = 0; bucket < kReturnBuckets; ++bucket) {
      if (own_before[bucket].following != own_after[bucket].following) ++wrong;
      if (before[bucket].first == after[bucket].first) continue;
      ++moved;
      if (after[bucket].first != added || own_after[bucket].following != before[bucket].first)
        ++wrong;
    }
    CHECK(moved > 0);
    CHECK(wrong == 0);
  });
}

/// A node's slots divide its share equally. The seed is fixed, because about one placement in
/// 10,000 exceeds the bound.
TEST_CASE("node ranking: none of 50 tasks on 20 nodes gets 1.5 times the mean") {
  constexpr std::uint32_t kTasks = 50;
  constexpr std::uint64_t kNodes = 20;
  Rng rng{1};
  double highest = 0;
  for (int placement = 0; placement < 100; ++placement) {
    std::vector<RankedNode> nodes;
    const std::uint64_t first = rng.below(60'000);
    nodes.reserve(kNodes);
    for (std::uint64_t i = 0; i < kNodes; ++i) nodes.push_back({node_address(first + i)});
    for (std::uint64_t task = kNodes; task < kTasks; ++task) ++nodes[rng.below(kNodes)].weight;
    std::map<IpAddress, double> buckets;
    for (const BucketRoute& route : route_buckets(nodes, kEntry)) ++buckets[*route.first];
    for (const RankedNode& node : nodes) {
      highest = std::max(highest, buckets[node.address] / node.weight * kTasks / kReturnBuckets);
    }
  }
  MESSAGE("highest share: " << highest << " times the mean");
  CHECK(highest <= 1.5);
}

/// Node 1 plans. Nodes 1 to 199 can relay until a test says otherwise.
struct Planning {
  Planning() {
    (void)table.set_node({nodes.self});
    for (std::uint64_t number = 2; number < 200; ++number)
      nodes.members[node_address(number)] = true;
  }

  static Task task_on(std::uint64_t node, std::uint64_t number,
                      std::string_view address = "11.0.0.1", bool has_option = true) {
    VipLabel label = literal(address, 80);
    if (has_option) label.policy.locality = VipPolicy::Locality::direct_return;
    const IpAddress host = address.contains(':') ? ip("fd00::1") : node_address(node);
    Task made = task("web." + std::to_string(number), {label},
                     {to_string(Endpoint{host, port(30'000 + number)})});
    made.agent_addresses = {node_address(node)};
    return made;
  }

  /// Applies a change as the balancer would, and plans.
  ReturnPlan apply(Change<Task> change) {
    ClusterDelta delta;
    delta.tasks = {std::move(change)};
    for (const Vip& touched : table.apply(delta)) {
      Applied& slots = applied[touched] = {};
      for (const Backend& backend : table.desired(touched).value_or(Service{touched}).backends) {
        if (backend.weight > 0) slots.slots.emplace_back(backend.endpoint);
      }
      if (!slots.slots.empty()) slots.selector.emplace();
    }
    return plan();
  }
  ReturnPlan plan() { return planner.plan(table, applied, nodes, now); }
  std::optional<MasqueradeReason> reason() const { return planner.modes().at(vip).reason; }
  std::vector<RankedNode> ranking() { return plan().rankings.at(vip.endpoint.address); }

  const Vip vip = tcp("11.0.0.1:80");
  VipTable table;
  AppliedTable applied;
  RelayNodes nodes{node_address(1)};
  ReturnPlanner planner{*Prefix::parse("11.0.0.0/8")};
  TimePoint now{};
};

TEST_CASE_FIXTURE(Planning, "direct return: a VIP without the option is not planned") {
  CHECK(apply(added(task_on(2, 1, "11.0.0.1", false))) == ReturnPlan{});
  CHECK(planner.modes().empty());
  CHECK_FALSE(planned_status(table, vip).direct_return);
}

TEST_CASE_FIXTURE(Planning, "direct return: nodes are ranked by their serving tasks") {
  apply(added(task_on(2, 1)));
  apply(added(task_on(2, 2)));
  Task local = task_on(1, 3);
  ReturnPlan result = apply(added(local));
  CHECK(result.direct == std::set{vip});
  CHECK(result.served == std::set{vip});
  CHECK(ranking() == std::vector<RankedNode>{{node_address(1), 1}, {node_address(2), 2}});
  CHECK(planned_status(table, vip).direct_return == ReturnMode{MasqueradeReason::disabled});
  CHECK(table.desired(vip)->slot_count == 2);  // a refused SYN is retried

  Task drained = local;
  drained.exclusion = Exclusion::drained;
  result = apply(changed(local, drained));
  CHECK(result.served.empty());
  CHECK(ranking() == std::vector<RankedNode>{{node_address(1), 0}, {node_address(2), 2}});
}

TEST_CASE_FIXTURE(Planning, "direct return: a VIP is relayed before its first task is usable") {
  Task unhealthy = task_on(2, 1);
  unhealthy.health = Health::unhealthy;
  const ReturnPlan result = apply(added(unhealthy));
  CHECK(result.direct == std::set{vip});
  CHECK(result.served.empty());
}

TEST_CASE_FIXTURE(Planning, "direct return: the mode is pending until the kernel relays") {
  const auto reported = [this] {
    return current_return_mode(planned_status(table, vip), planner.modes()).reason;
  };
  ClusterDelta delta;
  delta.tasks = {added(task_on(2, 1))};
  (void)table.apply(delta);
  CHECK(reported() == MasqueradeReason::pending);
  CHECK(plan().direct == std::set{vip});
  CHECK_FALSE(reported());
}

TEST_CASE_FIXTURE(Planning,
                  "direct return: the option implies locality only while it is in effect") {
  const auto count_active = [this] {
    return std::ranges::count(table.desired(vip)->backends, 1, &Backend::weight);
  };
  apply(added(task_on(1, 1)));
  apply(added(task_on(2, 2)));
  CHECK(count_active() == 1);
  CHECK(table.set_masqueraded({vip}) == std::vector{vip});
  CHECK(count_active() == 2);
  CHECK(table.set_masqueraded({vip}).empty());
  CHECK(table.set_masqueraded({}) == std::vector{vip});
  CHECK(count_active() == 1);
  table.disable_direct_return();
  CHECK(count_active() == 2);
}

TEST_CASE_FIXTURE(Planning, "direct return: a standby has no weight, unless a node runs 0.9.0") {
  apply(added(task_on(2, 1)));
  apply(added(as_canary(task_on(2, 2, "11.0.0.1", false), 0)));
  CHECK(apply(added(as_canary(task_on(3, 3, "11.0.0.1", false), 0))).direct == std::set{vip});
  CHECK(ranking() == std::vector<RankedNode>{{node_address(2), 1}, {node_address(3), 0}});
  nodes.has_previous_release = true;
  CHECK(ranking() == std::vector<RankedNode>{{node_address(2), 2}, {node_address(3), 1}});
  CHECK(reason() == MasqueradeReason::canary);
}

TEST_CASE_FIXTURE(Planning, "direct return: a joined standby masquerades only while it serves") {
  const Task main_task = task_on(2, 1);
  Task joined = as_canary(task_on(250, 2, "11.0.0.1", false), 0);
  joined.framework_id = FrameworkId{std::string{kJoinedVipFrameworkId}};
  joined.agent_addresses.clear();
  apply(added(main_task));
  CHECK(apply(added(joined)).direct == std::set{vip});
  Task drained = main_task;
  drained.exclusion = Exclusion::drained;
  CHECK(apply(changed(main_task, drained)).direct.empty());
  CHECK(reason() == MasqueradeReason::static_vip);
  CHECK(apply(changed(drained, main_task)).direct == std::set{vip});
}

TEST_CASE_FIXTURE(Planning, "direct return: a vacated node stays ranked while its daemon runs") {
  const std::vector<RankedNode> with_vacated{{node_address(2), 0}, {node_address(3), 1}};
  SUBCASE("its task ends") {
    apply(added(task_on(2, 1)));
    apply(removed(task_on(2, 1)));
  }
  SUBCASE("it was ranked before a restart") {
    planner.adopt({vip}, {node_address(2)}, now);
    planner.adopt_occupied({{vip.endpoint.address, node_address(2)}}, now);
  }
  apply(added(task_on(3, 2)));
  CHECK(ranking() == with_vacated);
  nodes.stopped = {node_address(2)};
  CHECK(ranking() == std::vector<RankedNode>{{node_address(3), 1}});
  CHECK(plan().occupied.contains({vip.endpoint.address, node_address(2)}));
  CHECK_FALSE(reason());
  nodes.stopped.clear();
  now += kVacatedNodeTime - Duration{1};
  CHECK(ranking() == with_vacated);
  now += Duration{1};
  CHECK(ranking() == std::vector<RankedNode>{{node_address(3), 1}});
}

TEST_CASE_FIXTURE(Planning, "direct return: a deleted VIP keeps its most recently vacated nodes") {
  for (std::uint64_t node = 2; node < 50; ++node) {
    now += Duration{1};
    apply(added(task_on(node, node)));
    CHECK(apply(removed(task_on(node, node))).direct.empty());
  }
  REQUIRE(ranking().size() == kMaxVacatedNodes);
  CHECK(ranking().front().address == node_address(50 - kMaxVacatedNodes));
  now += kVacatedNodeTime;
  CHECK(plan() == ReturnPlan{});
}

TEST_CASE_FIXTURE(Planning, "direct return: each planner has the VIPs of one address family") {
  apply(added(task_on(2, 1)));
  CHECK(apply(added(task_on(3, 2, "fd01:c::1"))).direct == std::set{vip});
  planner = ReturnPlanner{*Prefix::parse("fd01:c::/64")};
  CHECK(plan().direct == std::set{tcp("[fd01:c::1]:80")});
  CHECK(plan().rankings.at(ip("fd01:c::1")) == std::vector<RankedNode>{{node_address(3), 1}});
}

TEST_CASE_FIXTURE(Planning, "direct return: a node that cannot relay causes masquerading") {
  apply(added(task_on(2, 1)));
  nodes.members[node_address(3)] = false;
  Task starting = task_on(3, 2);
  starting.state = TaskState::staging;
  CHECK(apply(added(starting)).direct == std::set{vip});
  CHECK(apply(changed(starting, task_on(3, 2))).direct.empty());
  CHECK(planner.modes().at(vip) ==
        ReturnMode{MasqueradeReason::task_node_cannot_relay, node_address(3)});
  CHECK(ranking() == std::vector<RankedNode>{{node_address(2)}});
  nodes.can_self_relay = false;
  plan();
  CHECK(reason() == MasqueradeReason::cannot_relay);
}

TEST_CASE_FIXTURE(Planning,
                  "direct return: a node that stops relaying is ranked last for an hour") {
  apply(added(task_on(2, 1)));
  nodes.members[node_address(2)] = false;
  now += kFormerRelayTime - Duration{1};
  CHECK(ranking() == std::vector<RankedNode>{{node_address(2), 1, NodeTier::former}});
  CHECK(reason() == MasqueradeReason::task_node_cannot_relay);
  now += Duration{1};
  CHECK(ranking().empty());
}

TEST_CASE_FIXTURE(Planning, "direct return: a stopped daemon's node relays while its rules fit") {
  apply(added(task_on(2, 1)));
  apply(added(task_on(2, 2)));
  nodes.stopped = {node_address(2)};
  now += kStoppedRelayTime - Duration{1};
  CHECK(apply(added(task_on(3, 3))).direct == std::set{vip});
  SUBCASE("a task starts there") {
    apply(added(task_on(2, 4)));
  }
  SUBCASE("a task ends there") {
    apply(removed(task_on(2, 2)));
  }
  SUBCASE("the daemon stays down") {
    now += Duration{1};
  }
  CHECK(plan().direct.empty());
  CHECK(planner.modes().at(vip) ==
        ReturnMode{MasqueradeReason::task_node_cannot_relay, node_address(2)});
  CHECK(ranking().front().tier == NodeTier::relaying);  // for its open connections
  nodes.stopped.clear();
  CHECK(plan().direct == std::set{vip});
}

TEST_CASE_FIXTURE(Planning, "direct return: only nodes that relay, or did recently, may send") {
  nodes.members = {{node_address(2), true}, {node_address(3), true}, {node_address(4), false}};
  planner.adopt_senders({node_address(5)}, now);
  plan();
  nodes.members[node_address(3)] = false;
  now += kFormerRelayTime - Duration{1};
  plan();
  CHECK(planner.senders() == std::set{node_address(2), node_address(3), node_address(5)});
  now += Duration{1};
  plan();
  CHECK(planner.senders() == std::set{node_address(2)});
}

TEST_CASE_FIXTURE(Planning, "direct return: a dead host does not change the mode") {
  apply(added(task_on(2, 1)));
  apply(added(task_on(3, 2)));
  Task lost = task_on(3, 2);
  lost.host_down = true;
  nodes.members[node_address(3)] = false;
  CHECK(apply(changed(task_on(3, 2), lost)).direct == std::set{vip});
  CHECK(ranking().back().tier == NodeTier::host_down);
}

TEST_CASE_FIXTURE(Planning,
                  "direct return: a node that gossip does not list relays only if it did") {
  nodes.members.clear();
  planner.adopt({vip}, {node_address(2)}, now);
  CHECK(apply(added(task_on(2, 1))).direct == std::set{vip});
  CHECK(apply(added(task_on(3, 2))).direct.empty());
}

TEST_CASE_FIXTURE(Planning, "direct return: relaying outlasts the option until its tasks end") {
  Task first = task_on(2, 1);
  SUBCASE("a deployment removes the option") {}
  SUBCASE("the daemon has restarted since") {
    planner.adopt({vip}, {node_address(2)}, now);
    first = task_on(2, 1, "11.0.0.1", false);
  }
  apply(added(first));
  const ReturnPlan result = apply(added(task_on(3, 2, "11.0.0.1", false)));
  CHECK(result.services == std::set{vip});
  CHECK(result.direct.empty());
  CHECK(planner.modes().empty());
  CHECK(apply(removed(first)).services == std::set{vip});
  now += kVacatedNodeTime;
  CHECK(plan() == ReturnPlan{});
}

TEST_CASE_FIXTURE(Planning, "direct return: unsupported VIPs have a reason") {
  Task declared = task_on(2, 1);
  MasqueradeReason expected{};
  SUBCASE("IPv6") {
    planner = ReturnPlanner{*Prefix::parse("fd01:c::/64")};
    declared = task_on(2, 1, "fd01:c::1");
    SUBCASE("without IPv6 clients") {
      nodes.is_family_enabled = false;
    }
    SUBCASE("beside the previous release") {
      nodes.has_previous_release = true;
    }
    expected = MasqueradeReason::ipv6;
  }
  SUBCASE("an address outside the range") {
    declared = task_on(2, 1, "192.0.2.9");
    expected = MasqueradeReason::outside_vip_range;
  }
  SUBCASE("a static VIP") {
    declared.framework_id = FrameworkId{std::string{kStaticVipFrameworkId}};
    expected = MasqueradeReason::static_vip;
  }
  SUBCASE("a canary") {
    apply(added(as_canary(task_on(3, 2, "11.0.0.1", false), 10)));
    expected = MasqueradeReason::canary;
  }
  CHECK(apply(added(declared)) == ReturnPlan{});
  REQUIRE(planner.modes().size() == 1);
  CHECK(planner.modes().begin()->second.reason == expected);
  CHECK_FALSE(explain(planner.modes().begin()->second).empty());
}

TEST_CASE_FIXTURE(Planning, "direct return: the limit of nodes") {
  for (std::uint64_t node = 1; node <= kMaxReturnNodes; ++node) apply(added(task_on(node, node)));
  CHECK_FALSE(reason());
  CHECK(ranking().size() == 128);
  nodes.has_previous_release = true;
  CHECK(plan().direct.empty());
  nodes.has_previous_release = false;
  CHECK(apply(added(task_on(kMaxReturnNodes + 1, 0))).direct.empty());
  CHECK(reason() == MasqueradeReason::too_many_nodes);
}

TEST_CASE_FIXTURE(Planning, "direct return: the limit of addresses") {
  for (std::uint64_t i = 1; i <= kMaxReturnAddresses; ++i)
    apply(added(task_on(2, i, "11.0.0." + std::to_string(i + 1))));
  CHECK(plan().direct.size() == kMaxReturnAddresses);
  const ReturnPlan result = apply(added(task_on(2, 0)));
  const Vip highest = tcp("11.0.0." + std::to_string(kMaxReturnAddresses + 1) + ":80");
  CHECK(result.direct.size() == kMaxReturnAddresses);
  CHECK(planner.modes().at(highest).reason == MasqueradeReason::too_many_addresses);
  CHECK(result.services.contains(highest));  // for its open connections
}

}  // namespace
