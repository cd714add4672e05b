#include "config/own_address.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/netns.hpp"

namespace muster::config {
namespace {

using host::find_own_address;
using host::RouteTarget;

std::string shown(const std::vector<RouteTarget>& peers) {
  std::string text;
  for (const RouteTarget& peer : peers) text += peer.host + " (" + peer.key + ") ";
  return text;
}

/// The address alone; "" for none.
std::string found(const testing::Netns& machine, const std::vector<RouteTarget>& peers) {
  const auto own = machine.run([&] { return find_own_address(peers, Duration{0}); });
  return own ? own->address.to_string() : "";
}

TEST_CASE("whom a node has to reach: those it joins, then the masters, addresses before names") {
  struct Row {
    std::string text;
    std::string expected;
  };
  const std::vector<Row> rows{
      {"[mesos]\nmasters = \"http://m1.example:5050\"\n", "m1.example (mesos.masters) "},
      {"[mesos]\nmasters = [\"http://m1.example:5050\", \"https://[fd00::2]:5050\"]\n[gossip]\n",
       "fd00::2 (mesos.masters) m1.example (mesos.masters) "},
      {"[mesos]\nmasters = \"zk://z1:2181,10.0.0.9:2181/mesos\"\n[gossip]\n"
       "join = [\"n1.example\", \"10.0.0.1\", \"[fd00::1]:700\"]\n",
       "10.0.0.1 (gossip.join) fd00::1 (gossip.join) n1.example (gossip.join) "
       "10.0.0.9 (mesos.masters) z1 (mesos.masters) "},
  };
  for (const Row& row : rows) {
    CAPTURE(row.text);
    CHECK(shown(route_targets(parse_config(row.text, "test"))) == row.expected);
  }
}

TEST_CASE("a node's address is that towards the others, whatever the default route is") {
  MUSTER_NEEDS_NETNS();
  const testing::Netns machine;
  const testing::Netns other;
  testing::connect({machine, "eth0", "10.66.0.3/24"}, {other, "eth0", "10.66.0.1/24"});
  const std::vector<RouteTarget> join{{"10.66.0.1", "gossip.join"}};
  const std::vector<RouteTarget> unknown{{"n1.invalid", "gossip.join"}};

  // No default route.
  CHECK(found(machine, join) == "10.66.0.3");
  CHECK(found(machine, {{"127.0.0.1", "gossip.join"}}) == "");
  CHECK(found(machine, unknown) == "");
  // A VPN has it.
  machine.shell(
      "ip link add vpn type bridge && ip addr add 172.31.0.9/16 dev vpn && ip link set vpn up && "
      "ip route add default dev vpn");
  CHECK(found(machine, join) == "10.66.0.3");
  CHECK(found(machine, {{"n1.invalid", "gossip.join"}, {"10.66.0.1", "mesos.masters"}}) ==
        "10.66.0.3");
  CHECK(found(machine, {{"127.0.0.1", "mesos.masters"}}) == "172.31.0.9");
  CHECK(found(machine, {}) == "172.31.0.9");
  // It is one of them itself.
  CHECK(found(machine, {{"10.66.0.3", "gossip.join"}}) == "10.66.0.3");
  const auto own = machine.run([&] { return find_own_address(join, Duration{0}); });
  REQUIRE(own);
  CHECK(own->reason.find("10.66.0.1 (gossip.join)") != std::string::npos);
  CHECK(own->from_target);
  CHECK_FALSE(machine.run([&] { return find_own_address({}, Duration{0}); })->from_target);
}

TEST_CASE("a node without IPv4 has the address of its IPv6 route") {
  MUSTER_NEEDS_NETNS();
  const testing::Netns machine;
  const testing::Netns other;
  testing::connect({machine, "eth0", "fd66::3/64"}, {other, "eth0", "fd66::1/64"});
  CHECK(found(machine, {{"fd66::1", "mesos.masters"}}) == "fd66::3");
  CHECK(found(machine, {{"10.66.0.1", "gossip.join"}, {"fd66::1", "mesos.masters"}}) == "fd66::3");
  CHECK(found(machine, {}) == "");
  machine.shell("ip -6 route add default via fd66::1");
  CHECK(found(machine, {}) == "fd66::3");
}

TEST_CASE("what the configuration says of a node's address goes over what is found") {
  const auto config =
      with_own_address(parse_config("[node]\naddress = [\"fd01::1\", \"10.9.9.9\"]\n[mesos]\n"
                                    "masters = \"http://10.0.0.1:5050\"\n[gossip]\n",
                                    "test"));
  CHECK_FALSE(config.node.found);
  const auto listens = [](const Config& with) {
    std::string text;
    for (const Endpoint& at : gossip_listen(with)) text += to_string(at) + ' ';
    return text;
  };
  CHECK(listens(config) == "10.9.9.9:61420 [fd01::1]:61420 ");
  Config lost;
  CHECK(listens(lost) == "127.0.0.1:61420 ");
  lost.node.found = IpAddress::parse("fd01::7");
  CHECK(listens(lost) == "[fd01::7]:61420 ");
  lost.gossip.listen = Endpoint::parse("[::]:700");
  CHECK(listens(lost) == "[::]:700 ");
}

}  // namespace
}  // namespace muster::config
