#include "base/probe_schedule.hpp"

#include <doctest/doctest.h>

#include "base/policy_labels.hpp"
#include "lb/core/vip_table.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;
using std::chrono::milliseconds;
using std::chrono::seconds;
using Outcome = ProbeSchedule::Outcome;
using Due = std::vector<std::pair<Vip, Endpoint>>;

const Vip kVip = tcp("11.0.0.1:80");
const Endpoint kOne = at("10.0.0.1:80");
const Endpoint kTwo = at("10.0.0.2:80");
const Endpoint kThree = at("10.0.0.3:80");
const TimePoint kStart{std::chrono::hours{1}};

TEST_CASE("a refusing backend stays ejected until a probe succeeds, with growing probe intervals") {
  ProbeSchedule schedule;
  CHECK(schedule.request(kVip, kOne));
  CHECK_FALSE(schedule.request(kVip, kOne));
  CHECK_FALSE(schedule.next());  // an immediate probe needs no timer
  REQUIRE(schedule.take_due(kStart) == Due{{kVip, kOne}});
  CHECK(schedule.take_due(kStart).empty());
  CHECK(schedule.record(kVip, kOne, ProbeResult::refused, kStart) == Outcome::ejected);
  CHECK(schedule.ejected_count() == 1);
  CHECK(schedule.ejections(kVip).at(kOne).refuses);
  TimePoint now = kStart;
  int times = 0;
  while (now < kStart + std::chrono::hours{1}) {
    REQUIRE(schedule.next());
    CHECK(*schedule.next() - now >= ProbeSchedule::kMinDelay);
    CHECK(*schedule.next() - now <= ProbeSchedule::kMaxDelay);
    // The delay is at most an eighth of the time since the ejection, apart from the minimum.
    CHECK(*schedule.next() - now <=
          std::max<Duration>(ProbeSchedule::kMinDelay,
                             seconds{1} + std::chrono::duration_cast<Duration>(now - kStart) / 8));
    now = *schedule.next();
    REQUIRE(schedule.take_due(now) == Due{{kVip, kOne}});
    CHECK(schedule.record(kVip, kOne,
                          times % 2 == 0 ? ProbeResult::refused : ProbeResult::timed_out,
                          now) == Outcome::unchanged);
    ++times;
  }
  CHECK(times < 200);
  now = *schedule.next();
  schedule.take_due(now);
  CHECK(schedule.record(kVip, kOne, ProbeResult::accepted, now) == Outcome::restored);
  CHECK(schedule.ejected_count() == 0);
  CHECK_FALSE(schedule.knows(kVip));
  CHECK_FALSE(schedule.next());
}

TEST_CASE("a backend that times out stays ejected until a probe succeeds or the limit expires") {
  for (const ProbeResult result : {ProbeResult::timed_out, ProbeResult::unreachable}) {
    CAPTURE(static_cast<int>(result));
    ProbeSchedule schedule;
    CHECK(schedule.keep_ejected(kVip, kOne, kStart));
    CHECK_FALSE(schedule.ejections(kVip).at(kOne).refuses);
    TimePoint now = kStart + seconds{10};
    Outcome outcome = Outcome::unchanged;
    while (outcome == Outcome::unchanged && now < kStart + 2 * ProbeSchedule::kMaxSilence) {
      REQUIRE(schedule.take_due(now).size() == 1);
      outcome = schedule.record(kVip, kOne, result, now);
      if (outcome == Outcome::unchanged) now = schedule.next().value();
    }
    // A timeout may be caused by a firewall, but "no route to host" is conclusive.
    CHECK((outcome == Outcome::restored) == (result == ProbeResult::timed_out));
    CHECK(now >= kStart + ProbeSchedule::kMaxSilence);
  }
}

TEST_CASE("when one backend recovers, the others are probed immediately") {
  ProbeSchedule schedule;
  for (const Endpoint& one : {kOne, kTwo, kThree}) schedule.request(kVip, one);
  schedule.take_due(kStart);
  for (const Endpoint& one : {kOne, kTwo, kThree}) {
    schedule.record(kVip, one, ProbeResult::refused, kStart);
  }
  const TimePoint later = *schedule.next();
  REQUIRE(schedule.take_due(later).size() == 3);
  schedule.record(kVip, kOne, ProbeResult::refused, later);
  CHECK(schedule.record(kVip, kTwo, ProbeResult::accepted, later) == Outcome::restored);
  CHECK(schedule.take_due(later) == Due{{kVip, kOne}});  // the third probe is still in flight
}

TEST_CASE("probes are limited, and results for removed backends are ignored") {
  ProbeSchedule schedule;
  std::vector<Endpoint> all;
  for (std::uint32_t i = 0; i < ProbeSchedule::kMaxTracked + 10; ++i) {
    const IpAddress::V4 bytes{10, 0, static_cast<std::uint8_t>(i >> 8),
                              static_cast<std::uint8_t>(i)};
    all.push_back({IpAddress{bytes}, port(80)});
    CHECK(schedule.request(kVip, all.back()) == (i < ProbeSchedule::kMaxTracked));
  }
  CHECK_FALSE(schedule.keep_ejected(kVip, all.back(), kStart));
  const Due first = schedule.take_due(kStart);
  CHECK(first.size() == ProbeSchedule::kMaxInFlight);
  CHECK(schedule.take_due(kStart).empty());
  CHECK(schedule.record(kVip, first[0].second, ProbeResult::refused, kStart) == Outcome::ejected);
  CHECK(schedule.take_due(kStart).size() == 1);
  schedule.retain(kVip, std::span{all}.subspan(1000));
  CHECK(schedule.record(kVip, first[1].second, ProbeResult::refused, kStart) == Outcome::unchanged);
  CHECK(schedule.ejected_count() == 0);
  CHECK(schedule.take_due(kStart).size() == ProbeSchedule::kMaxInFlight);
  schedule.retain(kVip, {});
  CHECK_FALSE(schedule.knows(kVip));
  CHECK(schedule.request(kVip, kOne));
}

ClusterDelta tasks(std::vector<Change<Task>> changes) {
  ClusterDelta delta;
  delta.complete = true;
  delta.tasks = std::move(changes);
  return delta;
}
Task backend(const std::string& id, const Endpoint& where, VipPolicy policy = {}) {
  VipLabel label = literal("11.0.0.1", 80);
  label.policy = policy;
  return task(id, {label}, {to_string(where)});
}

/// A VIP table whose probes succeed only for the backends in `listening_backends`.
struct Node {
  void run_probes(TimePoint now) {
    for (Due due = table.health().take_due_probes(now); !due.empty();
         due = table.health().take_due_probes(now)) {
      for (const auto& [vip, one] : due) {
        probed.push_back(one);
        table.health().record_probe(
            vip, one,
            listening_backends.contains(one) ? ProbeResult::accepted : ProbeResult::refused, now);
      }
    }
  }
  std::set<Endpoint> active_backends() const {
    std::set<Endpoint> found;
    const auto service = table.desired(kVip);
    for (const Backend& one : service->backends) {
      if (one.weight > 0) found.insert(one.endpoint);
    }
    return found;
  }
  VipTable table;
  std::set<Endpoint> listening_backends;
  std::vector<Endpoint> probed;
};

TEST_CASE("refusing backends get no connections during a deployment without health checks") {
  for (const bool eject : {true, false}) {
    CAPTURE(eject);
    Node node;
    const VipPolicy policy{.eject = eject};
    node.table.apply(tasks({added(backend("1", kOne, policy)), added(backend("2", kTwo, policy))}));
    node.listening_backends = {kTwo};
    // One refusal ejects the backend, and further refusals do not extend the ejection.
    for (int i = 0; i < 20; ++i) node.table.health().record_failure(kVip, kOne, kStart);
    node.run_probes(kStart);
    CHECK(node.active_backends() == std::set{kTwo});
    // The backend starts listening after 2 s. Then the other backend restarts.
    TimePoint now = kStart;
    for (int steps = 0; node.active_backends() != std::set{kOne, kTwo}; ++steps) {
      REQUIRE(steps < 1000);
      if (now >= kStart + seconds{2}) node.listening_backends.insert(kOne);
      REQUIRE(node.table.next());
      now = *node.table.next();
      node.table.advance(now);
      node.run_probes(now);
    }
    CHECK(now < kStart + milliseconds{2500});
    node.listening_backends.erase(kTwo);
    node.table.health().record_failure(kVip, kTwo, now);
    node.run_probes(now);
    CHECK(node.active_backends() == std::set{kOne});
  }
}

TEST_CASE("if all backends refuse, one stays in service until a new backend replaces it") {
  Node node;
  std::vector<Change<Task>> all;
  std::vector<Endpoint> endpoints;
  for (int i = 1; i <= 40; ++i) {
    endpoints.push_back(at("10.0.0." + std::to_string(i) + ":80"));
    all.push_back(added(backend(std::to_string(i), endpoints.back())));
  }
  node.table.apply(tasks(std::move(all)));
  // One refused client triggers probes of all backends.
  node.table.health().record_failure(kVip, endpoints[20], kStart);
  node.run_probes(kStart);
  CHECK(node.probed.size() == 40);
  CHECK(node.active_backends().size() == 1);
  const Endpoint fresh = at("10.0.1.1:80");
  node.table.apply(tasks({added(backend("41", fresh))}));
  CHECK(node.active_backends() == std::set{fresh});
  // If the other backends accept connections, only a few of them are probed.
  Node healthy;
  healthy.table.apply(tasks({added(backend("1", kOne))}));
  for (const Endpoint& one : endpoints) {
    healthy.table.apply(tasks({added(backend("t" + to_string(one), one))}));
    healthy.listening_backends.insert(one);
  }
  healthy.listening_backends.erase(endpoints[20]);
  healthy.table.health().record_failure(kVip, endpoints[20], kStart);
  healthy.run_probes(kStart);
  CHECK(healthy.probed.size() == 1 + BackendHealth::kNeighbors);
  CHECK(healthy.active_backends().size() == 39);
}

TEST_CASE("a backend that refuses clients but accepts probes is ejected by outlier detection") {
  Node node;
  node.table.apply(tasks({added(backend("1", kOne)), added(backend("2", kTwo))}));
  node.listening_backends = {kOne, kTwo};
  CHECK_FALSE(node.table.health().record_failure(kVip, kOne, kStart));
  node.run_probes(kStart);
  CHECK(node.active_backends() == std::set{kOne, kTwo});
  CHECK(node.table.health().record_failure(kVip, kOne, kStart));
  node.run_probes(kStart);
  CHECK(node.active_backends() == std::set{kTwo});
}

TEST_CASE("a backend that was ejected for timeouts must pass a probe before it is restored") {
  VipTable table;
  table.apply(tasks({added(backend("1", kOne)), added(backend("2", kTwo))}));
  const auto is_active = [&] { return table.desired(kVip)->backends[0].weight > 0; };
  table.health().record_failure(kVip, kOne, kStart);
  REQUIRE(table.health().record_failure(kVip, kOne, kStart));
  for (const auto& [vip, one] : table.health().take_due_probes(kStart)) {
    table.health().record_probe(vip, one, ProbeResult::unreachable, kStart + seconds{3});
  }
  REQUIRE(table.next() == kStart + Outliers::kFirstRest);
  TimePoint now = *table.next();
  CHECK(table.advance(now).empty());
  CHECK_FALSE(is_active());
  for (int i = 0; i < 100; ++i) {
    REQUIRE(table.health().take_due_probes(now) == Due{{kVip, kOne}});
    CHECK(table.health().record_probe(kVip, kOne, ProbeResult::unreachable, now) ==
          Outcome::unchanged);
    CHECK_FALSE(is_active());
    now = table.next().value();
  }
  REQUIRE(table.health().take_due_probes(now).size() == 1);
  CHECK(table.health().record_probe(kVip, kOne, ProbeResult::accepted, now) == Outcome::restored);
  CHECK(is_active());
}

TEST_CASE("ejections that overload the other backend end, and then only a lasting fault ejects") {
  Node node;
  node.table.apply(tasks({added(backend("1", kOne)), added(backend("2", kTwo))}));
  node.listening_backends = {kOne, kTwo};
  BackendHealth& health = node.table.health();
  const auto fail_often = [&](const Endpoint& where, TimePoint now) {
    node.table.advance(now);
    for (int i = 0; i < 10; ++i) health.record_failure(kVip, where, now);
    node.run_probes(now);
  };
  fail_often(kOne, kStart);
  REQUIRE(node.active_backends() == std::set{kTwo});
  CHECK(health.failures(kVip) == std::map<Endpoint, FailureCause>{{kOne, FailureCause::outlier}});
  for (int second = 3; second < 5; ++second) fail_often(kTwo, kStart + seconds{second});
  REQUIRE(node.active_backends() == std::set{kOne});
  CHECK_FALSE(health.was_overloaded(kVip));
  for (int second = 6; second < 9; ++second) fail_often(kOne, kStart + seconds{second});
  CHECK(node.active_backends() == std::set{kOne, kTwo});
  CHECK(health.was_overloaded(kVip));

  SUBCASE("the fault lasts") {
    for (int second = 9; second < 16; ++second) fail_often(kOne, kStart + seconds{second});
  }
  SUBCASE("the overload is forgotten") {
    fail_often(kOne, kStart + seconds{9} + Outliers::kOverloadMemory);
    CHECK_FALSE(health.was_overloaded(kVip));
  }
  CHECK(node.active_backends() == std::set{kTwo});
}

TEST_CASE("only probes eject a backend that network policy protects") {
  VipTable table;
  for (const Endpoint& where : {kOne, kTwo}) {
    Task protected_task = backend(to_string(where), where);
    protected_task.edge_labels = Shared{Labels{{group_key("dcos"), "db"}}};
    table.apply(tasks({testing::added(std::move(protected_task))}), kStart);
  }
  const auto fail_repeatedly = [&table](TimePoint now) {
    for (int i = 0; i < 100; ++i) CHECK_FALSE(table.health().record_failure(kVip, kOne, now));
    return table.health().take_due_probes(now);
  };
  REQUIRE(fail_repeatedly(kStart) == Due{{kVip, kOne}});
  CHECK(table.health().record_probe(kVip, kOne, ProbeResult::accepted, kStart) ==
        Outcome::unchanged);
  CHECK(fail_repeatedly(kStart).empty());
  const TimePoint later = kStart + seconds{1};
  REQUIRE(fail_repeatedly(later) == Due{{kVip, kOne}});
  CHECK(table.health().record_probe(kVip, kOne, ProbeResult::timed_out, later) == Outcome::ejected);
  CHECK(table.health().outliers().resting(kVip).contains(kOne));
}

}  // namespace
}  // namespace muster::lb
