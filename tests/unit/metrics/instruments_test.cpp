#include "metrics/instruments.hpp"

#include <doctest/doctest.h>

using namespace muster;

TEST_CASE("registering a metric again returns the same series") {
  prometheus::Registry registry;
  metrics::gauge(registry, "g", "A gauge").Set(2);
  metrics::counter(registry, "c", "A counter").Increment();
  metrics::histogram(registry, "h", "A histogram", {1, 2}).Observe(1);
  CHECK(metrics::gauge(registry, "g", "A gauge").Value() == 2);
  CHECK(metrics::counter_family(registry, "c", "A counter").Add({}).Value() == 1);
  CHECK(metrics::histogram(registry, "h", "A histogram", {1, 2}).Collect().histogram.sample_count ==
        1);
  CHECK(registry.Collect().size() == 3);
}
