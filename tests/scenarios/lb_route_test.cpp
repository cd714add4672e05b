#include <netinet/in.h>
#include <sys/socket.h>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_fixture.hpp"
#include "tests/scenarios/lb_foreign.hpp"

/// A node's own way to VIPs: what fits in its packets, and from which address they come.
namespace muster::lb {
namespace {

const std::string kVip4 = "11.0.0.1:80";
const std::string kVip6 = "[fd01:c::1]:80";

BalancerOptions at_b0() {
  BalancerOptions options;
  options.node_v4 = ip("10.2.0.254");
  options.node_v6 = ip("fd00:2::fe");
  return options;
}

/// A VIP of both families, its servers, and the node that balances.
struct Scene {
  explicit Scene(const std::string& prepare = "true", const BalancerOptions& options = {})
      : prepared{net.node.shell(prepare)}, node{net.node, options} {
    node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
    node.add(task("1", {named("web.marathon", 80)}, {"10.2.0.1:8080", "[fd00:2::1]:8080"}));
  }

  /// Who calls, as the backend sees it.
  std::string caller(const std::string& vip) const {
    const auto& server = vip == kVip4 ? four : six;
    const std::string answer = net.node.run([&] { return ask_tcp(at(vip)); });
    return answer.starts_with("error") ? answer : server->last_client()->address.to_string();
  }

  Topology net;
  std::unique_ptr<NameServer> four = net.serve("10.2.0.1:8080");
  std::unique_ptr<NameServer> six = net.serve("[fd00:2::1]:8080");
  std::string prepared;
  Node node;
};

/// What a udp socket of the node is told to put into one packet.
int mtu_to(const Netns& node, const std::string& where) {
  return node.run([&] {
    const Endpoint to = at(where);
    const Socket socket = connect_udp(to);
    int mtu = 0;
    socklen_t size = sizeof mtu;
    const bool v4 = to.address.is_v4();
    REQUIRE(getsockopt(socket.fd(), v4 ? IPPROTO_IP : IPPROTO_IPV6, v4 ? IP_MTU : IPV6_MTU, &mtu,
                       &size) == 0);
    return mtu;
  });
}

TEST_CASE("a packet to a VIP holds what the node's network takes, also once that has changed") {
  MUSTER_NEEDS_NETNS();
  BalancerOptions options = at_b0();
  options.reconcile_interval = std::chrono::hours{1};
  const Scene scene{"true", options};
  const Netns& node = scene.net.node;
  CHECK(mtu_to(node, kVip4) == mtu_to(node, "10.2.0.1:80"));
  CHECK(mtu_to(node, kVip6) == mtu_to(node, "[fd00:2::1]:80"));
  node.shell("ip link set b0 mtu 1400");
  CHECK(eventually([&] { return mtu_to(node, kVip4) == 1400 && mtu_to(node, kVip6) == 1400; }));
  CHECK(node.shell(our_routes()).find("advmss 1360") != std::string::npos);
  CHECK(scene.node.metric("muster_lb_foreign_changes_total") == 0);
}

TEST_CASE("where the default route has an MTU of its own, packets to VIPs keep to it") {
  MUSTER_NEEDS_NETNS();
  const Scene scene{"ip route add default via 10.2.0.1 mtu 1300"};
  CHECK(mtu_to(scene.net.node, kVip4) == 1300);
}

/// What DC/OS leaves behind: routes of its VIPs, and addresses on an interface.
const std::string kLeftOvers =
    "ip route add local 11.0.0.1 dev lo table local; "
    "ip -6 route add local fd01:c::1 dev lo table local; "
    "ip link add spartan type bridge; ip link set spartan up; "
    "ip addr add fd01:d::c633:6401/128 dev spartan nodad; "
    "ip link add minuteman type bridge; ip link set minuteman up; "
    "ip addr add 11.0.0.2/32 dev minuteman";

/// Everybody's routes to VIPs; the kernel lists them in any order.
std::string routes_to_vips(const Netns& node) {
  return node.shell(
      "(ip route show table all; ip -6 route show table all) | grep -e 11.0.0 -e fd01:c | sort -u");
}

TEST_CASE("routes that others have to VIPs make no VIP the caller") {
  MUSTER_NEEDS_NETNS();
  BalancerOptions options = at_b0();
  SUBCASE("there before") {
    Scene scene{kLeftOvers, options};
    CHECK(scene.caller(kVip4) == "10.2.0.254");
    CHECK(scene.caller(kVip6) == "fd00:2::fe");
    scene.node.add(task("2", {literal("11.0.0.2", 80)}, {"10.2.0.1:8080"}));
    scene.net.node.run([] { CHECK(ask_tcp(at("11.0.0.2:80")) == "10.2.0.1:8080"); });
    CHECK(scene.four->last_client()->address == ip("10.2.0.254"));
  }
  SUBCASE("made later, and gone again") {
    options.reconcile_interval = Duration{50};
    const Scene scene{"true", options};
    REQUIRE(eventually([&] { return scene.caller(kVip6) == "fd00:2::fe"; }));
    const std::string before = routes_to_vips(scene.net.node);
    scene.net.node.shell(kLeftOvers);
    CHECK(eventually([&] {
      return scene.caller(kVip4) == "10.2.0.254" && scene.caller(kVip6) == "fd00:2::fe";
    }));
    scene.net.node.shell(
        // Said so that it is not ours that goes.
        "ip route del local 11.0.0.1 dev lo proto boot table local; "
        "ip -6 route del local fd01:c::1 dev lo metric 1024 table local; "
        "ip link del spartan; ip link del minuteman");
    const bool restored = eventually([&] { return routes_to_vips(scene.net.node) == before; });
    INFO("before:\n", before, "after:\n", routes_to_vips(scene.net.node));
    CHECK(restored);
  }
}

TEST_CASE("cleaning up leaves others' routes to VIPs as they were") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  net.node.shell(kLeftOvers);
  const std::string before = routes_to_vips(net.node);
  {
    Node node{net.node, at_b0()};
    node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
    CHECK(routes_to_vips(net.node) != before);
  }
  net.node.run([] { REQUIRE(clean_up().has_value()); });
  CHECK(routes_to_vips(net.node) == before);
}

TEST_CASE("an address that other nodes have, too, is not the node's own") {
  MUSTER_NEEDS_NETNS();
  // Found first, as c0 is older than b0.
  std::string first;
  SUBCASE("DC/OS's for DNS") {
    first = "198.51.100.1/32 fd01:d::c633:6401/128";
  }
  SUBCASE("one without a network") {
    first = "10.96.0.1/32 fd00:96::1/128";
  }
  const Scene scene{"ip addr flush dev c0; for a in " + first + "; do ip addr add $a dev c0; done"};
  CHECK(scene.caller(kVip4) == "10.2.0.254");
  CHECK(scene.caller(kVip6) == "fd00:2::fe");
}

TEST_CASE("a node whose network cannot carry VIPs says so") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  BalancerOptions options;
  std::string named;
  SUBCASE("node.address is another machine's") {
    options.node_v4 = ip("10.2.0.77");
    named = "10.2.0.77";
  }
  SUBCASE("link-local addresses alone") {
    net.node.shell("ip addr flush dev b0 scope global; ip addr flush dev c0 scope global");
    named = "link-local";
  }
  Node node{net.node, options};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  CHECK_FALSE(node.status().healthy);
  CHECK(node.status().last_error.find(named) != std::string::npos);
  net.node.shell("ip addr add 10.2.0.77/24 dev b0");
  CHECK(eventually([&] { return node.status().healthy; }));
  CHECK(node.status().last_error.empty());
}

TEST_CASE("backends that do not answer are noticed where conntrack's events are switched off") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("enabling conntrack events requires nf_tables");
  const Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  net.node.shell("sysctl -qw net.netfilter.nf_conntrack_events=0");
  net.backends.shell(dead("10.2.0.2"));
  Node node{net.node};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  node.add(task("2", {literal("11.0.0.1", 80)}, {"10.2.0.2:8080"}));
  CHECK(eventually([&] {
    net.client.run([] { connect_tcp(at("11.0.0.1:80"), std::chrono::milliseconds{1500}); });
    return node.metric("muster_lb_ejected_backends") == 1;
  }));
}

}  // namespace
}  // namespace muster::lb
