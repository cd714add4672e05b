#include <vector>

#include <doctest/doctest.h>

#include "lb/core/canary.hpp"
#include "lb/core/load_tracker.hpp"
#include "tests/support/lb_samples.hpp"
#include "tests/support/seeds.hpp"

namespace muster::lb {
namespace {

using namespace testing;

/// One VIP, whose backends are numbered from 0.
struct TrackedVip {
  explicit TrackedVip(std::size_t count) {
    for (std::size_t i = 0; i < count; ++i) wanted.backends.push_back({backend(i), 1});
    send({});
  }
  static Endpoint backend(std::size_t index) { return {ip("10.0.0.1"), port(index + 1)}; }

  bool send(const ConnectionSamples& samples) {
    const auto changed =
        tracker.update(samples, Duration{1000}, [this](const Vip&) { return wanted; });
    program();
    return !changed.empty();
  }
  bool sample(std::uint64_t started, const std::vector<std::size_t>& open, std::uint16_t age = 0) {
    attempts += started;
    ConnectionSample seen{attempts};
    for (std::size_t i = 0; i < open.size(); ++i)
      seen.ages_seconds[backend(i)].assign(open[i], age);
    return send({{wanted.vip, seen}});
  }
  void program() {
    Service weighted = wanted;
    tracker.weigh(weighted, kernel[wanted.vip]);
    apply_split(weighted);
    const Plan steps = plan(wanted.vip, kernel[wanted.vip], weighted);
    for (const auto* commands : {&steps.add, &steps.flip, &steps.prune})
      REQUIRE(lb::apply(*commands, kernel));
  }
  std::size_t size() { return kernel[wanted.vip].slots.size(); }
  std::uint32_t slots(std::size_t index) { return weights_of(kernel[wanted.vip])[backend(index)]; }
  std::uint64_t open(std::size_t index) const {
    return tracker.open_connections(wanted.vip).at(backend(index));
  }

  Service wanted{.vip = tcp("11.0.0.1:80"), .policy = Policy::least_connections};
  LoadTracker tracker;
  AppliedTable kernel;
  std::uint64_t attempts = 0;
};

TEST_CASE("least_connections: an idle VIP has one slot per backend, also after it was busy") {
  TrackedVip vip{3};
  CHECK_FALSE(vip.sample(1, {1, 0, 0}));
  CHECK(vip.size() == 3);
  CHECK(vip.sample(30, {20, 0, 0}));
  CHECK(vip.size() == 96);
  CHECK_FALSE(vip.send({}));
  CHECK_FALSE(vip.send({}));
  CHECK(vip.send({}));
  CHECK(vip.size() == 3);
}

TEST_CASE("least_connections: every usable backend keeps a slot, and no other gets one") {
  for_each_seed(20, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    std::vector<std::size_t> open(2 + rng.below(30));
    TrackedVip vip{open.size()};
    if (rng.chance(50))
      vip.wanted.canary = Canary{10, {TrackedVip::backend(0), TrackedVip::backend(1)}};
    for (int step = 0; step < 20; ++step) {
      vip.wanted.backends[rng.below(open.size())].weight = static_cast<std::uint16_t>(rng.below(3));
      for (std::size_t& count : open) count = rng.chance(30) ? rng.below(200) : 0;
      vip.sample(rng.below(2) * rng.below(500), open);
      const Weights weights = weights_of(vip.kernel[vip.wanted.vip]);
      for (const auto& [endpoint, weight] : vip.wanted.backends)
        REQUIRE(weights.contains(endpoint) == (weight > 0));
    }
  });
}

TEST_CASE("least_connections: no backend gets more than twice its equal share") {
  TrackedVip vip{5};
  for (int second = 0; second < 30; ++second) vip.sample(20, {0, 5, 5, 5, 5});
  CHECK(vip.slots(0) > vip.size() / 5);
  CHECK(vip.slots(0) <= 2 * vip.size() / 5);
  for (int second = 0; second < 30; ++second) vip.sample(20, {0, 0, 50, 50, 50});
  SUBCASE("after the other preferred backend has left") {
    vip.wanted.backends[1].weight = 0;
    vip.program();
    CHECK(vip.slots(0) == 2 * vip.size() / 4);
  }
  SUBCASE("after a restart with larger weights in the kernel") {
    vip.kernel[vip.wanted.vip].slots.assign(vip.size(), TrackedVip::backend(0));
    for (std::size_t i = 1; i < 5; ++i)
      vip.kernel[vip.wanted.vip].slots[i] = TrackedVip::backend(i);
    vip.tracker = {};
    vip.program();
    CHECK(vip.slots(0) == 2 * vip.size() / 5);
  }
}

TEST_CASE("least_connections: a returning backend does not count as empty, but a new one does") {
  for (const std::size_t earlier : {100U, 0U}) {
    TrackedVip vip{3};
    vip.wanted.backends[0].weight = 0;
    vip.sample(0, {earlier, 100, 100}, 60);
    vip.wanted.backends[0].weight = 1;
    vip.program();
    vip.sample(0, {earlier, 100, 100}, 61);
    CHECK((earlier > 0 ? vip.slots(0) == vip.slots(1) : vip.slots(0) > 3 * vip.slots(1)));
  }
}

TEST_CASE("least_connections: a backend that refuses does not attract the traffic") {
  TrackedVip vip{3};
  vip.sample(90, {5, 5, 5});
  for (int second = 0; second < 10; ++second) {
    for (std::size_t i = 0; i < std::size_t{90} * vip.slots(0) / vip.size(); ++i) {
      vip.tracker.record_failure(vip.wanted.vip, TrackedVip::backend(0));
    }
    vip.sample(90, {0, 5, 5});
  }
  CHECK(vip.slots(0) * 2 < vip.slots(1));
}

TEST_CASE(
    "least_connections: a failing backend is not preferred to busy ones, but packet loss is "
    "harmless") {
  for (const std::uint64_t started : {3U, 300U}) {
    TrackedVip vip{2};
    for (int second = 0; second < 10; ++second) {
      vip.tracker.record_failure(vip.wanted.vip, TrackedVip::backend(0));
      vip.sample(started, {0, 200});
    }
    CHECK((vip.slots(0) > vip.slots(1)) == (started == 300));
  }
}

TEST_CASE("least_connections: a new pool stops counting as a queue, unless the backend hangs") {
  for (const bool hangs : {false, true}) {
    TrackedVip vip{2};
    for (std::uint16_t age = 0; age <= 10; ++age) {
      ConnectionSample seen{vip.attempts += 2};
      auto& ages = seen.ages_seconds[TrackedVip::backend(0)];
      ages.assign(80, age);
      if (hangs) ages.push_back(0);
      vip.send({{vip.wanted.vip, seen}});
    }
    CHECK((hangs ? vip.slots(0) == 1 : vip.slots(0) >= 12));  // of 64
  }
}

TEST_CASE("least_connections: pools and stale connections starve no backend") {
  TrackedVip vip{3};
  for (int second = 0; second < 100; ++second) vip.sample(1, {80, 80, 0}, 60);
  CHECK(vip.slots(2) == 4 * vip.slots(0));
  for (int second = 0; second < 100; ++second) vip.sample(1, {33, 30, 27}, 60);
  CHECK(vip.slots(2) < 2 * vip.slots(0));
}

TEST_CASE("least_connections: old connections count unless they may have ended unseen") {
  TrackedVip vip{2};
  vip.sample(0, {50, 0}, 600);
  REQUIRE(vip.slots(0) < vip.slots(1) / 3);
  SUBCASE("a pool that grows") {
    vip.sample(20, {50, 20}, 601);
    CHECK(vip.open(0) == 50);
  }
  SUBCASE("all other connections are short") {
    vip.sample(100, {50, 0}, 601);
    CHECK(vip.open(0) == 0);
    CHECK(vip.slots(0) == vip.slots(1));
  }
  SUBCASE("the backend has returned") {
    vip.wanted.backends[0].weight = 0;
    vip.program();
    vip.wanted.backends[0].weight = 1;
    vip.program();
    vip.sample(0, {50, 0}, 601);
    CHECK(vip.open(0) == 0);
    CHECK(vip.slots(0) == vip.slots(1));
  }
}

TEST_CASE("least_connections: slow start caps the share of an idle new backend") {
  TrackedVip vip{3};
  vip.wanted.backends[1].weight = vip.wanted.backends[2].weight = 8;
  for (int second = 0; second < 5; ++second) vip.sample(30, {0, 20, 20});
  CHECK(vip.slots(0) <= vip.slots(1) / 8 + 1);
}

TEST_CASE("least_connections: the weights apply within each side of a canary split") {
  TrackedVip vip{3};
  vip.wanted.canary = Canary{20, {TrackedVip::backend(2)}};
  for (int second = 0; second < 5; ++second) vip.sample(30, {40, 0, 40});
  CHECK(vip.slots(2) * 5 == vip.size());
  CHECK(vip.slots(0) * 10 < vip.slots(1));
}

TEST_CASE("least_connections: a restart continues from the kernel's weights and counter") {
  TrackedVip vip{3};
  for (int second = 0; second < 5; ++second) vip.sample(30, {40, 0, 0});
  const AppliedTable before = vip.kernel;
  vip.tracker = {};
  vip.program();
  vip.sample(1'000'000, {0, 0, 0});
  CHECK(vip.kernel == before);
  vip.sample(30, {0, 40, 0});
  CHECK(vip.slots(1) * 4 < vip.slots(2));
}

}  // namespace
}  // namespace muster::lb
