#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/sim/whole.hpp"

// Fixed sequences of faults on whole nodes. The network loses only what a test cuts off.
using namespace muster;
using namespace std::chrono_literals;
using namespace muster::testing;

namespace {

/// Whole derives its packet loss from the seed, and has none with this one.
constexpr std::uint64_t kLosslessSeed = 3;

}  // namespace

TEST_SUITE_BEGIN("cluster and gossip");

TEST_CASE("the standby replaces a publisher from which the master hides the tasks") {
  World master;
  fill(master, 4);
  Whole whole{3, kLosslessSeed};
  whole.reach_of = [&master](std::size_t) { return &master; };
  whole.run_for(5s);
  const std::size_t first = whole.publishers().at(0);

  World hiding = master;
  hiding.is_hiding = true;
  whole.reach_of = [&](std::size_t i) { return i == first ? &hiding : &master; };
  whole.run_for(10s);
  REQUIRE(whole.publishers().size() == 1);
  CHECK(whole.publishers().at(0) != first);
  CHECK(whole.equal(master));
}

TEST_SUITE_END();
