#include "network/core/bgp.hpp"

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "network/core/bird_config.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::network;

namespace {

IpAddress ip(const char* text) {
  return *IpAddress::parse(text);
}

Prefix range(const char* text) {
  return *Prefix::parse(text);
}

}  // namespace

TEST_SUITE_BEGIN("network/core/bgp");

TEST_CASE("a peer has an interface exactly if its address is IPv6 link-local") {
  for (const char* text : {"", "%", "router", "fe80::1", "fe80::1%", "10.0.0.1%eth0",
                           "fd00::1%eth0", "169.254.0.1%eth0", "fe80::1%a%b", "fe80::1%a\";",
                           "fe80::1%../a", "fe80::1%sixteen_letters_", "0.0.0.0", "224.0.0.5"}) {
    CAPTURE(text);
    CHECK(!BgpPeer::parse(text).has_value());
  }
  for (const char* text : {"10.0.0.254", "169.254.0.1", "fd00::1", "fe80::1%bond0.10"}) {
    CHECK(BgpPeer::parse(text).value().to_string() == text);
  }
  CHECK(BgpPeer::parse("FE80:0::1%Eth0").value().to_string() == "fe80::1%Eth0");
}

TEST_CASE("an accepted peer survives a round trip, and is safe in a quoted string") {
  testing::for_each_seed(500, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    std::string text = "fe80::1%eth0.10";
    text[rng.below(text.size())] = static_cast<char>(rng.below(128));
    const auto peer = BgpPeer::parse(text);
    if (!peer) return;
    CHECK(BgpPeer::parse(peer->to_string()) == peer);
    CHECK(peer->to_string().find_first_of("\"\\/*?[ \n") == std::string::npos);
  });
}

TEST_CASE("a range is public unless it is entirely within a private range") {
  const BirdOptions options{
      .networks = {{"a", range("10.128.0.0/12"), range("fd01:b::/64"), false},
                   {"b", range("172.0.0.0/8"), range("2001:db8::/64"), false}},
      .vip_ranges = {range("100.64.0.0/16"), range("11.0.0.0/8")}};
  CHECK(public_ranges(options) ==
        std::vector{range("172.0.0.0/8"), range("2001:db8::/64"), range("11.0.0.0/8")});
}

TEST_CASE("the router ID of an IPv6-only node is a valid unicast address") {
  const auto has_id = [](const char* address, const std::string& id) {
    return bird_config({.node_v6 = ip(address)}).contains("router id " + id + ';');
  };
  CHECK(has_id("fd00::a00:102", "10.0.1.2"));
  CHECK(has_id("fd00::1:0:0", "1.0.0.0"));
  CHECK(has_id("fd00::7f00:1", "2.0.0.1"));
  CHECK(has_id("fd00::f9b7:ba55", "124.183.186.85"));
}

TEST_CASE("only muster's BGP sessions that are not established are reported") {
  const BirdProtocols protocols = parse_bird_protocols(
      "BIRD 2.0.12 ready.\n"
      "other BGP --- start 08:00:00.000 Active\n"
      "muster_served_vips_ipv4 Static master4 up 08:00:00.000\n"
      "muster_peer_a BGP --- up 08:00:00.000 Established\n"
      "muster_peer_b BGP --- start 08:00:00.000 Active  Socket: refused\n");
  CHECK(protocols.failed_sessions ==
        std::vector<std::string>{"muster_peer_b: Active Socket: refused"});
  CHECK(protocols.has_sessions);
  CHECK(protocols.announces_vips);
  CHECK(!parse_bird_protocols("muster_peer_a BGP --- up 08:00:00.000 Established").announces_vips);
  CHECK(!protocols.ignores_vip_lease);
  CHECK(!parse_bird_protocols("other BGP --- start 08:00:00.000 Active").has_sessions);
  CHECK(parse_bird_protocols("muster_vips_ipv4 Static master4 up 08:00:00.000").ignores_vip_lease);
}

TEST_SUITE_END();
