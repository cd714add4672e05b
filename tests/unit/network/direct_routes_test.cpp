#include "network/core/direct_routes.hpp"

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::network;

namespace {

constexpr std::uint32_t kUplink = 2;

IpAddress ip(const char* text) {
  return *IpAddress::parse(text);
}
Prefix range(const char* text) {
  return *Prefix::parse(text);
}

NextHopInput on_segment() {
  return {.local = {DirectMode::segment, {}, ip("fe80::1")},
          .uplink = kUplink,
          .node = ip("10.0.0.2"),
          .remote = {DirectMode::segment, {}, ip("fe80::2")},
          .to_node = {kUplink},
          .to_address6 = {}};
}

TunnelPlan two_nodes() {
  return plan_tunnel({.self = ip("10.0.0.1"),
                      .port = 64000,
                      .link_mtu = 1500,
                      .networks = {{"dcos", range("9.0.0.0/8"), range("fd01:b::/64"), false}},
                      .subnets = {{"dcos", range("9.0.1.0/24"), ip("10.0.0.1")},
                                  {"dcos", range("9.0.2.0/24"), ip("10.0.0.2")}},
                      .announced_mtus = {},
                      .measured_mtus = {}});
}

}  // namespace

TEST_CASE("a malformed direct offer is ignored") {
  for (const char* text : {"", "segment", "off 020000000001", "later 020000000001", "segment 02",
                           "segment 02000000000g", "segment -20000000001"}) {
    CAPTURE(text);
    CHECK(!decode_direct_offer(text));
  }
  for (const char* text : {"routed 020000000001 10.0.0.1", "routed 020000000001 ff02::1"}) {
    CHECK(decode_direct_offer(text) == DirectOffer{DirectMode::routed, {2, 0, 0, 0, 0, 1}});
  }
}

TEST_CASE("a direct offer survives encoding and further words") {
  const DirectOffer offer{DirectMode::routed, {0xFE, 1, 2, 3, 4, 0xA0}, ip("fe80::1")};
  CHECK(decode_direct_offer(encode(offer)) == offer);
  CHECK(decode_direct_offer(encode(offer) + " later") == offer);
}

TEST_CASE("next hops follow the routing table and both nodes' modes") {
  NextHopInput input = on_segment();
  CHECK(choose_next_hops(input)->v4 == ip("10.0.0.2"));
  CHECK(choose_next_hops(input)->v6 == ip("fe80::2"));

  input.to_node.gateway = ip("10.0.0.254");
  input.local.mode = DirectMode::routed;
  CHECK(choose_next_hops(input).error() == PathReason::other_segment);
  input.remote.mode = DirectMode::routed;
  CHECK(choose_next_hops(input)->v4 == ip("10.0.0.254"));
  CHECK(!choose_next_hops(input)->v6);

  input.remote.address6 = ip("fd00::2");
  input.to_address6 = {kUplink, ip("fe80::fe")};
  CHECK(choose_next_hops(input)->v6 == ip("fe80::fe"));
  input.local.address6.reset();
  CHECK(!choose_next_hops(input)->v6);

  input.to_node.device = kUplink + 1;
  CHECK(choose_next_hops(input).error() == PathReason::no_route);
}

TEST_CASE("a node on the segment is the IPv6 next hop even if its prefix differs") {
  NextHopInput input = on_segment();
  input.remote.address6 = ip("fd02::2");
  input.to_address6 = {kUplink, ip("fe80::fe")};
  CHECK(choose_next_hops(input)->v6 == ip("fd02::2"));
}

TEST_CASE("nodes with IPv6 addresses are the next hop for both families") {
  NextHopInput input = on_segment();
  input.node = ip("fd00::2");
  CHECK(choose_next_hops(input)->v4 == input.node);
  CHECK(choose_next_hops(input)->v6 == input.node);
}

TEST_CASE("a direct route keeps the tunnel's MTU, and puts the tunnel's route on standby") {
  TunnelPlan plan = two_nodes();
  const auto tunnel_routes = routes_by_node(plan).at(ip("10.0.0.2"));
  REQUIRE(tunnel_routes.size() == 2);
  const auto direct = direct_counterparts(tunnel_routes, {ip("10.0.0.2"), {}}, kUplink, plan.mtu);
  REQUIRE(direct.size() == 1);
  CHECK(direct[0].mtu == 1450);
  CHECK(direct[0].source == ip("9.0.1.1"));

  add_direct_routes(plan, direct);
  for (const TunnelRoute& route : plan.routes) {
    CHECK((route.metric == kStandbyMetric) == (route.to == direct[0].to && route.device == 0));
  }
  remove_direct_routes(plan);
  CHECK(plan == two_nodes());
}
