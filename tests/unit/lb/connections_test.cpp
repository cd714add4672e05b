#include "lb/io/connections.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include <doctest/doctest.h>
#include <prometheus/client_metric.h>
#include <prometheus/metric_family.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;

const Vip kWeb = tcp("10.1.0.1:80");
const Vip kShop = tcp("10.1.0.2:80");
const Endpoint kA = at("10.0.0.1:1");
const Endpoint kB = at("10.0.0.2:1");

using Counts = std::vector<SlotCount>;

TEST_CASE("retransmitted SYNs are not counted, and an excess of them hides no later connection") {
  ConnectionCounter counter;
  counter.discount({{kWeb, {{kA, 8}}}});
  CHECK(counter.update(Counts{{kWeb, 0, kA, 10}})->vips.at(kWeb).connections == 2);
  counter.discount({{kWeb, {{kA, 5}}}});
  CHECK(counter.update(Counts{{kWeb, 0, kA, 11}})->vips.at(kWeb).connections == 2);
  CHECK(counter.update(Counts{{kWeb, 0, kA, 14}})->vips.at(kWeb).connections == 5);
}

TEST_CASE("what slots of another namespace have counted since the last reading is told once") {
  struct Row {
    const char* what;
    std::vector<Counts> readings;
    std::vector<NewConnections> growth;
  };
  const std::vector<Row> rows{
      {"nothing", {{}, {}}, {{}, {}}},
      {"a count that stays is told no more",
       {{{kWeb, 0, kA, 5}}, {{kWeb, 0, kA, 5}}},
       {{{kWeb, {{kA, 5}}}}, {}}},
      {"slots of one backend are added up",
       {{{kWeb, 0, kA, 5}, {kWeb, 1, kB, 1}, {kWeb, 2, kA, 2}},
        {{kWeb, 2, kA, 4}, {kWeb, 0, kA, 6}}},
       {{{kWeb, {{kA, 7}, {kB, 1}}}}, {{kWeb, {{kA, 3}}}}}},
      {"a slot that went to another backend began at 0",
       {{{kWeb, 0, kA, 5}}, {{kWeb, 0, kB, 6}}},
       {{{kWeb, {{kA, 5}}}}, {{kWeb, {{kB, 6}}}}}},
      {"a table built anew",
       {{{kWeb, 0, kA, 5}}, {{kWeb, 0, kA, 2}}},
       {{{kWeb, {{kA, 5}}}}, {{kWeb, {{kA, 2}}}}}},
      {"one that a reading has missed is not counted twice",
       {{{kShop, 0, kB, 4}, {kWeb, 0, kA, 5}},
        {{kShop, 0, kB, 4}},
        {{kShop, 0, kB, 4}, {kWeb, 0, kA, 6}}},
       {{{kWeb, {{kA, 5}}}, {kShop, {{kB, 4}}}}, {}, {{kWeb, {{kA, 1}}}}}},
      {"one that two have missed was gone",
       {{{kWeb, 0, kA, 5}}, {}, {}, {{kWeb, 0, kA, 6}}},
       {{{kWeb, {{kA, 5}}}}, {}, {}, {{kWeb, {{kA, 6}}}}}},
      {"one that comes twice counts once, as the later did",
       {{{kWeb, 0, kA, 5}, {kWeb, 0, kA, 6}}, {{kWeb, 0, kA, 7}}},
       {{{kWeb, {{kA, 6}}}}, {{kWeb, {{kA, 1}}}}}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    ConnectionGrowth growth;
    for (std::size_t i = 0; i < row.readings.size(); ++i) {
      CAPTURE(i);
      CHECK(growth.update(row.readings[i]) == row.growth[i]);
    }
  }
}

/// A kernel that counts in slots, as nft does, or by backend, as IPVS does.
KernelState kernel(bool by_backend, const std::map<Endpoint, std::uint64_t>& counts,
                   const Vip& vip = kWeb) {
  KernelState state;
  FoundSlots& slots = state.vips[vip].slots;
  if (by_backend) state.backend_connections[vip] = counts;
  for (const auto& [backend, count] : counts) {
    slots.resize(backend == kB ? 2 : 1);
    slots.back() = backend;
    if (by_backend) continue;
    state.connections[vip].resize(slots.size());
    state.connections[vip].back() = count;
  }
  return state;
}

using Sums = std::map<Endpoint, std::uint64_t>;
Sums backends_of(const ConnectionTotals& totals, const Vip& vip = kWeb) {
  Sums sums;
  for (const auto& [backend, count] : totals.vips.at(vip).backends) {
    sums[backend] = count.connections;
  }
  return sums;
}

TEST_CASE("a VIP's connections never become fewer, whoever of its backends goes") {
  for (const bool by_backend : {false, true}) {
    CAPTURE(by_backend);
    ConnectionCounter counter;
    // What an earlier run has counted is no news: else a restart would look like a burst.
    auto totals = counter.begin(kernel(by_backend, {{kA, 1000}, {kB, 2000}}));
    CHECK(totals->vips.at(kWeb).connections == 0);
    CHECK(backends_of(*totals) == Sums{{kA, 0}, {kB, 0}});
    totals = counter.update(kernel(by_backend, {{kA, 1010}, {kB, 2001}}));
    CHECK(totals->vips.at(kWeb).connections == 11);
    totals = counter.update(kernel(by_backend, {{kB, 2004}}));
    CHECK(totals->vips.at(kWeb).connections == 14);
    CHECK(backends_of(*totals) == Sums{{kB, 4}});
    // It returns, and the kernel counts anew.
    totals = counter.update(kernel(by_backend, {{kA, 2}, {kB, 2004}}));
    CHECK(totals->vips.at(kWeb).connections == 16);
    CHECK(backends_of(*totals) == Sums{{kA, 2}, {kB, 4}});
  }
}

TEST_CASE("what IPVS still knows of a backend that returns is not counted twice") {
  ConnectionCounter counter;
  counter.begin(kernel(true, {{kB, 0}}));
  counter.update(kernel(true, {{kA, 500}, {kB, 1}}));
  for (int reading = 0; reading < 20; ++reading) counter.update(kernel(true, {{kB, 1}}));
  const auto totals = counter.update(kernel(true, {{kA, 503}, {kB, 1}}));
  CHECK(totals->vips.at(kWeb).connections == 504);
  CHECK(backends_of(*totals) == Sums{{kA, 3}, {kB, 1}});
}

TEST_CASE("what was counted elsewhere is in the totals, if the node has the VIP") {
  ConnectionCounter counter;
  counter.begin(kernel(false, {{kA, 10}}));
  counter.add({{kWeb, {{kA, 4}, {kB, 1}}}, {kShop, {{kA, 1}}}});
  const auto totals = counter.update(kernel(false, {{kA, 11}}));
  CHECK(totals->vips.size() == 1);
  CHECK(totals->vips.at(kWeb).connections == 6);
  CHECK(backends_of(*totals) == Sums{{kA, 5}});
}

Vip numbered(std::size_t i) {
  return Vip{Protocol::tcp, {ip("10.1.0.1"), port(i + 1)}};
}

/// Vips from number `from` up to `to`, each with one backend that has counted so many connections.
KernelState kernel_of_many(std::size_t from, std::size_t to, std::uint64_t count) {
  KernelState all;
  for (std::size_t i = from; i < to; ++i) {
    KernelState one = kernel(false, {{kA, count}}, numbered(i));
    all.vips.merge(one.vips);
    all.connections.merge(one.connections);
  }
  return all;
}

using Series = std::vector<prometheus::ClientMetric>;
Series series(const std::shared_ptr<const ConnectionTotals>& totals, std::size_t family = 0) {
  ConnectionMetrics metrics;
  metrics.show(totals, nullptr);
  return metrics.Collect().at(family).metric;
}

TEST_CASE("connection series end at a bound, and that of all others does not fall either") {
  constexpr std::size_t kMany = ConnectionMetrics::kMaxSeries + 1000;
  ConnectionCounter counter;
  counter.begin(kernel_of_many(0, kMany, 7));
  const auto before = series(counter.update(kernel_of_many(0, kMany, 9)));
  REQUIRE(before.size() == ConnectionMetrics::kMaxSeries + 1);
  CHECK(before.front().counter.value == 2);
  CHECK(before.back().counter.value == 2000);
  // Those that leave make room for some of the others.
  const auto after = series(counter.update(kernel_of_many(500, kMany, 10)));
  REQUIRE(after.size() == ConnectionMetrics::kMaxSeries + 1);
  CHECK(after.back().counter.value >= 2000);
}

TEST_CASE("VIPs with traffic have the series, and of idle ones a few are shown") {
  constexpr std::size_t kMost = ConnectionMetrics::kMaxSeries;
  constexpr std::size_t kMany = kMost + 1000;
  ConnectionCounter counter;
  const auto idle = counter.begin(kernel_of_many(0, kMany, 0));
  CHECK(series(idle).size() == ConnectionMetrics::kMaxIdleSeries);
  CHECK(series(idle, 1).size() == ConnectionMetrics::kMaxIdleBackendSeries);
  // The last ones are used, and as many as there is room for.
  KernelState state = kernel_of_many(0, kMany, 0);
  for (std::size_t i = 1000; i < kMany; ++i) state.connections[numbered(i)] = {3};
  const auto busy = series(counter.update(state));
  CHECK(busy.size() == kMost);
  for (const auto& one : busy) CHECK(one.counter.value == 3);
  // Who comes to be used later gets a place when somebody has not used his for long.
  state.connections[numbered(0)] = {5};
  CHECK(series(counter.update(state)).back().counter.value == 5);  // with all others
  for (std::uint64_t i = 0; i < SeriesPlaces::kPatience; ++i) counter.update(state);
  state.connections[numbered(0)] = {6};
  const auto later = counter.update(state);
  CHECK(later->vips.at(numbered(0)).shown);
  CHECK(series(later).front().counter.value == 6);
  CHECK(series(later).size() == kMost + 1);
}

TEST_CASE("a VIP whose connections were opened before the daemon has a series") {
  ConnectionCounter counter;
  counter.begin(kernel_of_many(0, 500, 1));
  const Vip last = numbered(499);
  Traffic traffic;
  traffic.vips[last].open = 2;
  traffic.vips[kShop].open = 1;  // which the kernel has not
  counter.note(traffic);
  const auto totals = counter.update(kernel_of_many(0, 500, 1));
  CHECK(totals->vips.at(last).shown);
  CHECK_FALSE(totals->vips.at(numbered(498)).shown);
  CHECK_FALSE(totals->vips.contains(kShop));
}

TEST_CASE("the totals omit idle VIPs without a series, so that a scrape does not visit them") {
  ConnectionCounter counter;
  CHECK(counter.begin(kernel_of_many(0, 2000, 1))->vips.size() <=
        ConnectionMetrics::kMaxIdleSeries + ConnectionMetrics::kMaxIdleBackendSeries);
}

TEST_CASE("what flows have carried is counted once, and not what they had before the start") {
  struct Row {
    const char* what;
    std::vector<std::map<std::uint32_t, ByteCounts>> readings;
    std::vector<ByteCounts> growth;
  };
  const std::vector<Row> rows{
      {"there from the start", {{{1, {100, 900}}}, {{1, {130, 1900}}}}, {{0, 0}, {30, 1000}}},
      {"begun since", {{}, {{1, {5, 6}}}, {{1, {5, 6}}}}, {{}, {5, 6}, {}}},
      {"ended", {{{1, {5, 6}}}, {}, {}}, {{}, {}, {}}},
      {"two", {{}, {{1, {5, 6}}, {2, {1, 1}}}, {{1, {6, 6}}, {2, {1, 2}}}}, {{}, {6, 7}, {1, 1}}},
      {"another of the same number", {{{1, {50, 60}}}, {{1, {7, 70}}}}, {{}, {7, 70}}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    ByteDeltas growth;
    for (std::size_t i = 0; i < row.readings.size(); ++i) {
      CAPTURE(i);
      growth.next_reading();
      ByteCounts sum;
      for (const auto& [flow, now] : row.readings[i]) {
        const ByteCounts more = growth.update(flow, now);
        sum = {sum.sent + more.sent, sum.received + more.received};
      }
      CHECK(sum == row.growth[i]);
    }
  }
}

TEST_CASE("series of backends end at a bound, and one has the rest") {
  const auto state = [](std::size_t backends, std::uint64_t count) {
    KernelState all;
    for (std::size_t i = 0; i < backends; ++i) {
      const std::string octets = std::to_string(i / 250) + '.' + std::to_string(i % 250 + 1);
      all.vips[kWeb].slots.emplace_back(at("10.2." + octets + ":80"));
    }
    all.connections[kWeb].assign(backends, count);
    return all;
  };
  const auto shown = [&](std::size_t backends) {
    ConnectionCounter counter;
    counter.begin(state(backends, 0));
    return series(counter.update(state(backends, 1)), 1);
  };
  const auto all = shown(ConnectionMetrics::kMaxBackendSeries);
  CHECK(all.size() == ConnectionMetrics::kMaxBackendSeries);
  const auto most = shown(ConnectionMetrics::kMaxBackendSeries + 2);
  REQUIRE(most.size() == ConnectionMetrics::kMaxBackendSeries + 1);
  CHECK(most.back().counter.value == 2);

  ConnectionCounter idle;  // stores nothing for unused backends without a series
  CHECK(idle.begin(state(2'000, 0))->vips.at(kWeb).backends.size() ==
        ConnectionMetrics::kMaxIdleBackendSeries);
}

}  // namespace
}  // namespace muster::lb
