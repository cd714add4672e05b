#include "config/own_address.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/netns.hpp"

namespace muster::config {
namespace {

using host::find_own_address;
using host::RouteTarget;

std::string describe(const std::vector<RouteTarget>& peers) {
  std::string text;
  for (const RouteTarget& peer : peers) text += peer.host + " (" + peer.key + ") ";
  return text;
}

/// Returns the detected address, or an empty string.
std::string detected_address(const testing::Netns& machine, const std::vector<RouteTarget>& peers) {
  const auto own = machine.run([&] { return find_own_address(peers, Duration{0}); });
  return own ? own->address.to_string() : "";
}

TEST_CASE("route targets are the seeds, then the masters, with addresses before names") {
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
    CHECK(describe(route_targets(parse_config(row.text, "test"))) == row.expected);
  }
}

TEST_CASE("the route to a peer takes precedence over the default route") {
  MUSTER_NEEDS_NETNS();
  const testing::Netns machine;
  const testing::Netns other;
  testing::connect({machine, "eth0", "10.66.0.3/24"}, {other, "eth0", "10.66.0.1/24"});
  const std::vector<RouteTarget> join{{"10.66.0.1", "gossip.join"}};
  const std::vector<RouteTarget> unknown{{"n1.invalid", "gossip.join"}};

  // No default route.
  CHECK(detected_address(machine, join) == "10.66.0.3");
  CHECK(detected_address(machine, {{"127.0.0.1", "gossip.join"}}) == "");
  CHECK(detected_address(machine, unknown) == "");
  // The default route leads through a VPN.
  machine.shell(
      "ip link add vpn type bridge && ip addr add 172.31.0.9/16 dev vpn && ip link set vpn up && "
      "ip route add default dev vpn");
  CHECK(detected_address(machine, join) == "10.66.0.3");
  CHECK(detected_address(machine, {{"n1.invalid", "gossip.join"},
                                   {"10.66.0.1", "mesos.masters"}}) == "10.66.0.3");
  CHECK(detected_address(machine, {{"127.0.0.1", "mesos.masters"}}) == "172.31.0.9");
  CHECK(detected_address(machine, {}) == "172.31.0.9");
  // The node is its own seed.
  CHECK(detected_address(machine, {{"10.66.0.3", "gossip.join"}}) == "10.66.0.3");
  const auto own = machine.run([&] { return find_own_address(join, Duration{0}); });
  REQUIRE(own);
  CHECK(own->reason.contains("10.66.0.1 (gossip.join)"));
  CHECK(own->from_target);
  CHECK_FALSE(machine.run([&] { return find_own_address({}, Duration{0}); })->from_target);
}

TEST_CASE("a node without IPv4 has the address of its IPv6 route") {
  MUSTER_NEEDS_NETNS();
  const testing::Netns machine;
  const testing::Netns other;
  testing::connect({machine, "eth0", "fd66::3/64"}, {other, "eth0", "fd66::1/64"});
  CHECK(detected_address(machine, {{"fd66::1", "mesos.masters"}}) == "fd66::3");
  CHECK(detected_address(machine, {{"10.66.0.1", "gossip.join"}, {"fd66::1", "mesos.masters"}}) ==
        "fd66::3");
  CHECK(detected_address(machine, {}) == "");
  machine.shell("ip -6 route add default via fd66::1");
  CHECK(detected_address(machine, {}) == "fd66::3");
}

TEST_CASE("a configured address takes precedence over a detected one") {
  const auto config =
      with_own_address(parse_config("[node]\naddress = [\"fd01::1\", \"10.9.9.9\"]\n[mesos]\n"
                                    "masters = \"http://10.0.0.1:5050\"\n[gossip]\n",
                                    "test"));
  CHECK_FALSE(config.node.found);
  const auto listen_text = [](const Config& with) {
    std::string text;
    for (const Endpoint& at : gossip_listen(with)) text += to_string(at) + ' ';
    return text;
  };
  CHECK(listen_text(config) == "10.9.9.9:61420 [fd01::1]:61420 ");
  Config unconfigured;
  CHECK(listen_text(unconfigured) == "127.0.0.1:61420 ");
  unconfigured.node.found = IpAddress::parse("fd01::7");
  CHECK(listen_text(unconfigured) == "[fd01::7]:61420 ");
  unconfigured.gossip.listen = Endpoint::parse("[::]:700");
  CHECK(listen_text(unconfigured) == "[::]:700 ");
}

}  // namespace
}  // namespace muster::config
