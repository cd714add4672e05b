#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <functional>
#include <string>

#include <doctest/doctest.h>

#include "tests/sim/loaded_vip.hpp"
#include "tests/support/seeds.hpp"

// Compares each policy, including its outlier detection, with a plain random choice.
using namespace muster;
using namespace muster::testing;

namespace {

constexpr double kPercentagePoint = 0.01;
constexpr double kRecoverySeconds = 60;

double log_uniform(Rng& rng, double low, double high) {
  return std::exp(uniform(rng, std::log(low), std::log(high)));
}

Workload draw_workload(Rng& rng) {
  Workload workload;
  // Small apps are the more common ones, and the more vulnerable ones.
  workload.backends = static_cast<std::size_t>(log_uniform(rng, 2, 21));
  workload.nodes = static_cast<std::size_t>(log_uniform(rng, 1, 11));
  workload.load = uniform(rng, 0.3, 0.9);
  workload.request_seconds = log_uniform(rng, 0.01, 20);
  const double capacity = log_uniform(rng, 1, 30);  // of a backend, in requests per second
  workload.workers = static_cast<std::size_t>(std::ceil(capacity * workload.request_seconds));
  workload.backlog = std::array<std::size_t, 4>{5, 32, 128, 512}.at(rng.below(4));
  workload.timeout_seconds = (rng.chance(50) ? 2 : 10) + 2 * workload.request_seconds;
  const double third_of_load = workload.requests_per_second() * Workload::kBurstSeconds / 3;
  if (rng.chance(50)) {
    workload.burst = static_cast<std::size_t>(uniform(rng, 0, std::min(200.0, third_of_load)));
  }
  if (rng.chance(50)) workload.pool = 1 + rng.below(100);
  return workload;
}

/// Returns a time in which the sampling error is well below a percentage point.
double measurement_seconds(const Workload& workload) {
  return std::max({120.0, 30 * workload.request_seconds, 10'000 / workload.requests_per_second()});
}

/// Injects a fault, and returns the time after which the measurement starts.
using Injector = std::function<double(LoadedVip&)>;

LoadedVip::Totals measure(const Workload& workload, Balancing balancing, std::uint64_t seed,
                          const Injector& inject) {
  LoadedVip vip{workload, balancing, seed};
  vip.run(20 + 2 * workload.request_seconds);
  vip.run(inject(vip));
  return vip.run(measurement_seconds(workload));
}

double no_fault(LoadedVip& /*vip*/) {
  return 0;
}

double fast_errors(LoadedVip& vip) {
  vip.return_errors(0);
  return 0;
}

/// Returns a pause, a hang or a replacement.
Injector draw_transient_fault(Rng& rng) {
  const std::uint64_t kind = rng.below(3);
  const double seconds = kind == 1 ? uniform(rng, 30, 60) : uniform(rng, 2, 15);
  return [kind, seconds](LoadedVip& vip) {
    if (kind == 2) {
      vip.replace(0, seconds);
    } else {
      vip.pause(0, seconds);
    }
    return seconds + kRecoverySeconds;
  };
}

/// Returns the highest failure rate that a target allows, given the control's result.
using Target = std::function<double(const LoadedVip::Totals&)>;

double one_point_more(const LoadedVip::Totals& control) {
  return control.failure_rate() + kPercentagePoint;
}

double twice_as_many(const LoadedVip::Totals& control) {
  // The variance of a count is at most the count. The control's is doubled, and the other is twice
  // as large.
  const double standard_error = std::sqrt((4 + 2) * control.failures) / control.requests;
  return 2 * control.failure_rate() + 4 * standard_error;
}

/// Some kinds of workloads miss the targets (README.md). This prints each miss, and limits their
/// fraction for `random` and for `least_connections`.
void check_drawn_workloads(const std::function<Injector(Rng&)>& draw_fault, const Target& target,
                           const std::array<double, 2>& tolerated_misses) {
  struct Policy {
    std::string name;
    Balancing balancing;
    double tolerated_misses;
    double misses = 0;
  };
  std::array policies{
      Policy{"random", Balancing::random, tolerated_misses[0]},
      Policy{"least_connections", Balancing::least_connections, tolerated_misses[1]}};
  double workloads = 0;
  for_each_seed(8, [&](std::uint64_t seed) {
    Rng rng{seed};
    const Workload workload = draw_workload(rng);
    const Injector inject = draw_fault(rng);
    const LoadedVip::Totals control = measure(workload, Balancing::control, seed, inject);
    ++workloads;
    for (Policy& policy : policies) {
      const double failures = measure(workload, policy.balancing, seed, inject).failure_rate();
      if (failures <= target(control)) continue;
      ++policy.misses;
      MESSAGE("MUSTER_SEED=", seed, ": ", failures, " of the requests fail with ", policy.name,
              ", and ", control.failure_rate(), " with the control; ", to_string(workload));
    }
  });
  for (const Policy& policy : policies) {
    INFO(policy.name);
    CHECK(policy.misses <= std::ceil(policy.tolerated_misses * workloads));
  }
}

}  // namespace

TEST_SUITE_BEGIN("balancing simulation");

TEST_CASE("without a fault, balancing causes no additional failures") {
  check_drawn_workloads([](Rng&) { return no_fault; }, one_point_more, {0.03, 0.08});
}

TEST_CASE("a minute after a fault has ended, balancing causes no additional failures") {
  check_drawn_workloads(draw_transient_fault, one_point_more, {0.03, 0.08});
}

TEST_CASE("a backend that returns errors immediately at most doubles the failures") {
  check_drawn_workloads([](Rng&) { return fast_errors; }, twice_as_many, {0.01, 0.01});
}

TEST_CASE("two busy backends are not ejected in turn after one of them was briefly unavailable") {
  for (const std::size_t nodes : {1U, 3U}) {
    for (const bool is_replaced : {false, true}) {
      CAPTURE(nodes);
      CAPTURE(is_replaced);
      LoadedVip vip{{.nodes = nodes, .load = 0.7}, Balancing::random, 1};
      vip.run(10);
      if (is_replaced) {
        vip.replace(0, 12);
      } else {
        vip.pause(0, 5);
      }
      vip.run(12 + kRecoverySeconds);
      CHECK(vip.run(90).failure_rate() < kPercentagePoint);
    }
  }
}

TEST_CASE("ejections in turn also end at a higher load, and a silent backend is still ejected") {
  LoadedVip vip{{.load = 0.85}, Balancing::random, 1};
  vip.pause(0, 5);
  vip.run(120);
  CHECK(vip.run(60).retransmissions == 0);
  vip.lose_syns(0, 1);
  CHECK(vip.run(7).ejections > 0);
}

TEST_CASE("full accept queues of busy backends do not cause lasting ejections") {
  LoadedVip vip{{.backends = 4, .load = 0.9, .backlog = 5}, Balancing::random, 1};
  vip.run(kRecoverySeconds);
  CHECK(vip.run(60).failure_rate() < kPercentagePoint);
}

TEST_CASE("silent backends are ejected within seconds, and stay ejected") {
  for (const std::size_t silent : {1U, 2U}) {
    CAPTURE(silent);
    LoadedVip vip{{.backends = 3, .load = 0.2}, Balancing::random, 1};
    for (std::size_t i = 0; i < silent; ++i) vip.lose_syns(i, 1);
    CHECK(vip.run(10).ejections == silent);
    vip.run(10);
    const LoadedVip::Totals totals = vip.run(120);
    // At most half of the backends are excluded for timeouts.
    if (silent == 1) CHECK(totals.retransmissions == 0);
    CHECK(totals.failure_rate() < 0.1);
  }
}

TEST_CASE("a short outage of the network does not delay a later ejection") {
  for (const std::size_t backends : {2U, 3U, 4U}) {
    for (const double seconds : {1.5, 2.0, 5.0}) {
      CAPTURE(backends);
      CAPTURE(seconds);
      LoadedVip vip{{.backends = backends, .load = 0.15}, Balancing::random, 1};
      for (std::size_t i = 0; i < backends; ++i) vip.lose_syns(i, 1);
      vip.run(seconds);
      for (std::size_t i = 0; i < backends; ++i) vip.lose_syns(i, 0);
      vip.run(30);
      vip.lose_syns(1, 1);
      CHECK(vip.run(3).ejections == 1);
    }
  }
}

TEST_CASE("lossy backends are ejected, and do not flap") {
  for (const std::size_t lossy : {1U, 2U}) {
    CAPTURE(lossy);
    const auto run = [lossy](Balancing balancing) {
      LoadedVip vip{{.backends = 6, .load = 0.1}, balancing, 1};
      for (std::size_t i = 0; i < lossy; ++i) vip.lose_syns(i, 0.3);
      return vip.run(120);
    };
    const LoadedVip::Totals totals = run(Balancing::random);
    CHECK(totals.ejections <= 5 * lossy);
    CHECK(totals.retransmissions < run(Balancing::control).retransmissions / 4);
  }
}

TEST_CASE("least_connections keeps the shares of equal backends even if connections last seconds") {
  for (const double seconds : {8.0, 20.0}) {
    CAPTURE(seconds);
    const Workload six_per_second{.backends = 4,
                                  .load = 6 * seconds / 400,
                                  .request_seconds = seconds,
                                  .workers = 100,
                                  .timeout_seconds = 60};
    LoadedVip vip{six_per_second, Balancing::least_connections, 1};
    vip.run(30);
    CHECK(vip.run(120).largest_share() < 1.5);
  }
}

TEST_SUITE_END();
