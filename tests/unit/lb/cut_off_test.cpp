#include "lb/core/cut_off.hpp"

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;

const Prefix kRange = *Prefix::parse("10.77.0.0/28");

TEST_CASE("whom a node has to reach may not lie in the range of VIPs") {
  const std::vector<Needed> master{{ip("10.77.0.2"), "mesos.masters"}};
  CHECK(contains_all(cut_off(master, kRange), {"10.77.0.2", "mesos.masters", "10.77.0.0/28"}));
  CHECK(perhaps_cut_off(master, kRange).empty());
  CHECK(cut_off(master, *Prefix::parse("11.0.0.0/8")).empty());
  CHECK(cut_off(master, *Prefix::parse("fd01:c::/64")).empty());
  CHECK(cut_off({{ip("10.77.0.16"), "gossip.join"}}, kRange).empty());
}

TEST_CASE("a name server there may be a VIP itself") {
  const std::vector<Needed> server{{ip("10.77.0.3"), "dns.upstreams", true}};
  CHECK(cut_off(server, kRange).empty());
  REQUIRE(perhaps_cut_off(server, kRange).size() == 1);
  CHECK(contains_all(perhaps_cut_off(server, kRange)[0], {"10.77.0.3", "dns.upstreams"}));
}

TEST_CASE("masters and agents that are found only later are told, too") {
  ClusterDelta delta;
  delta.masters = {added(Master{.endpoint = at("10.77.0.2:5050"), .hostname = "m"})};
  CHECK(contains_all(cut_off(delta, kRange), {"master", "10.77.0.2", "10.77.0.0/28"}));
  delta.masters = {removed(*delta.masters[0].after)};
  CHECK(cut_off(delta, kRange).empty());
  delta.agents = {added(Agent{.id = AgentId{"a"},
                              .hostname = "a",
                              .addresses = {ip("10.9.0.1"), ip("10.77.0.5")},
                              .port = {}})};
  CHECK(contains_all(cut_off(delta, kRange), {"agent", "10.77.0.5", "10.77.0.0/28"}));
}

}  // namespace
}  // namespace muster::lb
