#include "network/core/tunnel_plan.hpp"

#include <algorithm>

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::network;

namespace {

IpAddress ip(const char* text) {
  return *IpAddress::parse(text);
}
Prefix range(const char* text) {
  return *Prefix::parse(text);
}

TunnelInput input() {
  return {.self = ip("10.0.0.1"),
          .port = 64000,
          .link_mtu = 1500,
          .networks = {{"dcos", range("9.0.0.0/8"), range("fd01:b::/64"), false}},
          .subnets = {{"dcos", range("9.0.1.0/24"), ip("10.0.0.1")},
                      {"dcos", range("9.0.2.0/24"), ip("10.0.0.2")},
                      {"dcos", range("9.128.2.0/24"), ip("10.0.0.2")}},
          .announced_mtus = {},
          .measured_mtus = {}};
}

const TunnelRoute* route_to(const TunnelPlan& plan, const char* subnet) {
  for (const TunnelRoute& route : plan.routes) {
    if (route.to == range(subnet)) return &route;
  }
  return nullptr;
}

}  // namespace

TEST_SUITE_BEGIN("network/core/tunnel");

TEST_CASE("another node is one forwarding, and a way for each family of each of its subnets") {
  const TunnelPlan plan = plan_tunnel(input());
  CHECK(plan.mtu == 1450);
  CHECK(plan.members == std::vector{ip("10.0.0.2")});
  CHECK(plan.fdb_entries.size() == 1);
  CHECK(plan.neighbors.size() == 3);  // the IPv6 subnets share one
  CHECK(plan.addresses == std::vector{ip("9.0.1.1"), ip("fd01:b:0:0:1::1")});
  CHECK(plan.routes.size() == 8);
  REQUIRE(route_to(plan, "9.0.2.0/24") != nullptr);
  CHECK(*route_to(plan, "9.0.2.0/24") ==
        TunnelRoute{range("9.0.2.0/24"), 0, ip("9.0.2.1"), ip("9.0.1.1"), 0});
  CHECK(route_to(plan, "fd01:b:0:0:2::/80")->source == ip("fd01:b:0:0:1::1"));
  CHECK_FALSE(route_to(plan, "9.0.1.0/24")->gateway.has_value());
}

TEST_CASE("only what this node's own configuration names is led into the tunnel") {
  TunnelInput given = input();
  given.subnets.push_back({"dcos", range("8.8.8.0/24"), ip("10.0.0.3")});
  given.subnets.push_back({"other", range("9.0.3.0/24"), ip("10.0.0.3")});
  given.subnets.push_back({"dcos", range("9.0.3.0/24"), ip("fd00::3")});  // reached by IPv6
  CHECK(plan_tunnel(given) == plan_tunnel(input()));
}

TEST_CASE("the rest of each range is unreachable") {
  const TunnelPlan plan = plan_tunnel(input());
  for (const char* whole : {"9.0.0.0/8", "fd01:b::/64"}) {
    REQUIRE(route_to(plan, whole) != nullptr);
    CHECK(route_to(plan, whole)->unreachable);
  }
}

TEST_CASE("a next hop is never a local address") {
  TunnelInput given = input();
  given.local_addresses = {ip("9.0.2.1")};
  CHECK(route_to(plan_tunnel(given), "9.0.2.0/24")->gateway == ip("9.0.2.0"));
}

TEST_CASE("an IPv6 next hop is link-local, so that no other route can cover it") {
  const TunnelPlan plan = plan_tunnel(input());
  const IpAddress next_hop = route_to(plan, "fd01:b:0:0:2::/80")->gateway.value();
  CHECK(next_hop.is_link_local());
  CHECK(std::ranges::count(plan.neighbors, Neighbor{next_hop, tunnel_mac(ip("10.0.0.2"))}) == 1);
}

TEST_CASE("the MTU of a way is the smallest that is known of it") {
  TunnelInput given = input();
  given.announced_mtus = {{ip("10.0.0.2"), 9000}};
  CHECK(route_to(plan_tunnel(given), "9.0.2.0/24")->mtu == 0);
  given.announced_mtus = {{ip("10.0.0.2"), 1400}};
  CHECK(route_to(plan_tunnel(given), "9.0.2.0/24")->mtu == 1350);
  given.measured_mtus = {{ip("10.0.0.2"), 1200}};
  CHECK(route_to(plan_tunnel(given), "9.0.2.0/24")->mtu == 1200);
  given.self = ip("fd00::1");
  CHECK(plan_tunnel(given).mtu == 1430);
}

TEST_CASE("a MAC address follows from the node's, is one station's and nobody else's") {
  CHECK(tunnel_mac(ip("10.0.0.1")) == tunnel_mac(ip("10.0.0.1")));
  for (const char* node : {"10.0.0.2", "fd00::1", "fd00::2"}) {
    CHECK(tunnel_mac(ip(node)) != tunnel_mac(ip("10.0.0.1")));
    CHECK((tunnel_mac(ip(node))[0] & 3) == 2);
  }
}

TEST_CASE("a MAC address that DC/OS has given counts for all subnets of its node") {
  TunnelInput given = input();
  const Mac theirs{0x70, 0xB3, 0xD5, 0x80, 0, 2};
  given.subnets[2].mac = theirs;
  const TunnelPlan plan = plan_tunnel(given);
  CHECK(plan.mac == tunnel_mac(given.self));
  CHECK(plan.fdb_entries == std::vector{FdbEntry{theirs, ip("10.0.0.2")}});
  for (const Neighbor& neighbor : plan.neighbors) CHECK(neighbor.mac == theirs);
  given.self = ip("10.0.0.2");
  CHECK(plan_tunnel(given).mac == theirs);
}

TEST_SUITE_END();
