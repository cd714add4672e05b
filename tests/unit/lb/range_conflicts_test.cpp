#include "lb/core/range_conflicts.hpp"

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;

const Prefix kRange = *Prefix::parse("10.77.0.0/28");

TEST_CASE("a required address inside the VIP range is a conflict") {
  const std::vector<RequiredAddress> master{{ip("10.77.0.2"), "mesos.masters"}};
  CHECK(contains_all(find_range_conflict(master, kRange),
                     {"10.77.0.2", "mesos.masters", "10.77.0.0/28"}));
  CHECK(range_warnings(master, kRange).empty());
  CHECK(find_range_conflict(master, *Prefix::parse("11.0.0.0/8")).empty());
  CHECK(find_range_conflict(master, *Prefix::parse("fd01:c::/64")).empty());
  CHECK(find_range_conflict({{ip("10.77.0.16"), "gossip.join"}}, kRange).empty());
}

TEST_CASE("a DNS server inside the VIP range only causes a warning, because it may be a VIP") {
  const std::vector<RequiredAddress> server{{ip("10.77.0.3"), "dns.upstreams", true}};
  CHECK(find_range_conflict(server, kRange).empty());
  REQUIRE(range_warnings(server, kRange).size() == 1);
  CHECK(contains_all(range_warnings(server, kRange)[0], {"10.77.0.3", "dns.upstreams"}));
}

TEST_CASE("masters and Mesos agents that appear later are checked against the VIP range") {
  ClusterDelta delta;
  delta.masters = {added(Master{.endpoint = at("10.77.0.2:5050"), .hostname = "m"})};
  CHECK(contains_all(find_range_conflict(delta, kRange), {"master", "10.77.0.2", "10.77.0.0/28"}));
  delta.masters = {removed(*delta.masters[0].after)};
  CHECK(find_range_conflict(delta, kRange).empty());
  delta.agents = {added(Agent{.id = AgentId{"a"},
                              .hostname = "a",
                              .addresses = {ip("10.9.0.1"), ip("10.77.0.5")},
                              .port = {}})};
  CHECK(contains_all(find_range_conflict(delta, kRange), {"agent", "10.77.0.5", "10.77.0.0/28"}));
}

}  // namespace
}  // namespace muster::lb
