#include "network/core/path_selector.hpp"

#include <functional>

#include <doctest/doctest.h>

#include "network/core/addresses.hpp"

using namespace muster;
using namespace muster::network;
using namespace std::chrono_literals;

namespace {

IpAddress node(unsigned number) {
  return v4_from_number(0x0A000001 + number);
}

std::vector<TunnelRoute> routes_of(unsigned number, unsigned count) {
  std::vector<TunnelRoute> routes;
  for (unsigned i = 0; i < count; ++i) {
    const Prefix subnet{v4_from_number(0x09000000 + (i << 20U) + (number << 8U)), 24};
    routes.push_back(
        {.to = subnet, .gateway = node(number), .source = {}, .mtu = 1450, .device = 2});
  }
  return routes;
}

/// Drives a selector as DirectRouter does.
struct Simulation {
  PathSelector selector;
  TimePoint now{};
  std::function<bool(const PathSelector::Probe&)> arrives = [](const auto&) { return true; };
  std::multimap<TimePoint, std::pair<PathSelector::Probe, bool>> results;
  unsigned nodes;
  unsigned sent = 0;

  explicit Simulation(unsigned node_count, unsigned routes = 1) : nodes{node_count} {
    for (unsigned i = 0; i < nodes; ++i) selector.set_routes(node(i), routes_of(i, routes), now);
  }
  void run(Duration time) {
    for (const TimePoint end = now + time; now < end;) {
      now += PathSelector::kTick;
      for (; !results.empty() && results.begin()->first <= now; results.erase(results.begin())) {
        selector.record(results.begin()->second.first, results.begin()->second.second, now);
      }
      for (const auto& probe : selector.take_due(now)) {
        ++sent;
        const bool responds = arrives(probe);
        results.emplace(responds ? now : now + PathSelector::kProbeTimeout,
                        std::pair{probe, responds});
      }
    }
  }
  void block() {
    arrives = [](const auto&) { return false; };
  }
  unsigned count(PathReason reason) const {
    unsigned found = 0;
    for (unsigned i = 0; i < nodes; ++i) found += selector.reason(node(i)) == reason ? 1U : 0U;
    return found;
  }
};

}  // namespace

TEST_CASE("a path becomes direct after three responses") {
  Simulation simulation{1};
  while (simulation.sent < 3) simulation.run(PathSelector::kTick);
  CHECK(simulation.count(PathReason::probing) == 1);
  CHECK(simulation.selector.routes().front().metric == kStandbyMetric);
  simulation.run(PathSelector::kTick);
  CHECK(simulation.count(PathReason::verified) == 1);
  CHECK(simulation.selector.routes().front().metric == 0);
}

TEST_CASE("single lost probes do not end a direct path") {
  Simulation simulation{1};
  simulation.run(10s);
  simulation.arrives = [](const auto& probe) { return probe.id % 2 == 0; };
  simulation.run(600s);
  CHECK(simulation.count(PathReason::verified) == 1);
  CHECK(simulation.selector.fallbacks() == 0);
}

TEST_CASE("one unreachable subnet keeps its node in the tunnel") {
  Simulation simulation{1, 8};
  const Prefix last = routes_of(0, 8).back().to;
  simulation.arrives = [&last](const auto& probe) { return probe.route.to != last; };
  simulation.run(600s);
  CHECK(simulation.count(PathReason::no_response) == 1);
  CHECK(simulation.selector.fallbacks() == 0);
  CHECK(simulation.selector.next_route(node(0))->to == last);
}

TEST_CASE("100 dual-stack nodes fall back within 15 s, whenever the loss begins") {
  for (Duration start = 60s; start < 70s; start += 500ms) {
    Simulation simulation{100, 2};
    simulation.run(start);
    REQUIRE(simulation.count(PathReason::verified) == 100);
    simulation.block();
    simulation.run(14s);  // leaves a second to program the kernel
    CHECK(simulation.count(PathReason::no_response) == 100);
    CHECK(simulation.selector.fallbacks() == 100);
  }
}

TEST_CASE("1,000 nodes get at most 20 probes per second") {
  Simulation simulation{1000};
  simulation.run(200s);
  REQUIRE(simulation.count(PathReason::verified) == 1000);
  simulation.sent = 0;
  simulation.run(100s);
  CHECK(simulation.sent <= 2000);
}

TEST_CASE("the wait between attempts doubles up to ten minutes") {
  Simulation simulation{1};
  std::vector<TimePoint> times;
  simulation.arrives = [&](const auto&) {
    times.push_back(simulation.now);
    return false;
  };
  simulation.run(3600s);
  REQUIRE(times.size() > 20);
  Duration expected = 5s;
  for (std::size_t i = 2; i < times.size(); i += 2) {
    CHECK(times[i] - times[i - 1] == expected + PathSelector::kProbeTimeout);
    expected = std::min<Duration>(2 * expected, 600s);
  }
}

TEST_CASE("a new route restarts probing, but a new MTU does not") {
  Simulation simulation{1};
  simulation.run(10s);
  auto routes = routes_of(0, 1);
  CHECK(!simulation.selector.set_routes(node(0), routes, simulation.now));
  routes.front().mtu = 1300;
  CHECK(simulation.selector.set_routes(node(0), routes, simulation.now));
  CHECK(simulation.count(PathReason::verified) == 1);
  CHECK(simulation.selector.set_routes(node(0), routes_of(0, 2), simulation.now));
  CHECK(simulation.count(PathReason::probing) == 1);
  CHECK(simulation.selector.set_routes(node(0), {}, simulation.now));
  CHECK(!simulation.selector.reason(node(0)));
}
