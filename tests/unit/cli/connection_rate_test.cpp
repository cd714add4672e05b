#include "cli/show/connection_rate.hpp"

#include <doctest/doctest.h>

namespace muster::cli {
namespace {

TEST_CASE("a steady connection rate is correct from the second sample") {
  ConnectionRate rate;
  CHECK_FALSE(rate.update(0, 5000, false));
  for (int second = 2; second <= 40; second += 2) {
    CHECK(rate.update(second, 5000 + 100 * second, false) == 100.0);
  }
  for (int second = 42; second < 52; second += 2) rate.update(second, 9000, false);
  CHECK(rate.update(52, 9000, false) == 0.0);
  CHECK_FALSE(rate.update(54, 3, false));  // the daemon has restarted
}

TEST_CASE("the rate of a counter that changes every 10 s is unknown rather than wrong") {
  ConnectionRate rate;
  CHECK_FALSE(rate.update(0, 1234, true));  // a value of unknown age
  for (int second = 2; second <= 60; second += 2) {
    CAPTURE(second);
    const int steps = (second - 2) / 10;
    const auto result = rate.update(second, 5000 + 1000 * steps, true);
    CHECK(result == (steps == 0 ? std::nullopt : std::optional{100.0}));
  }
}

}  // namespace
}  // namespace muster::cli
