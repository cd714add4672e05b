#include <netinet/in.h>
#include <sys/socket.h>

#include <doctest/doctest.h>
#include <linux/rtnetlink.h>

#include "lb/io/kernel/routes.hpp"
#include "tests/scenarios/lb_firewall_commands.hpp"
#include "tests/scenarios/lb_fixture.hpp"

/// The routes from a node to its VIPs: their MTU and source address.
namespace muster::lb {
namespace {

const std::string kVip4 = "11.0.0.1:80";
const std::string kVip6 = "[fd01:c::1]:80";

BalancerOptions options_with_node_addresses() {
  BalancerOptions options;
  options.node_v4 = ip("10.2.0.254");
  options.node_v6 = ip("fd00:2::fe");
  return options;
}

/// A node with a dual-stack VIP and its backends.
struct Scene {
  explicit Scene(const std::string& prepare = "true", const BalancerOptions& options = {})
      : prepared{net.node.shell(prepare)}, node{net.node, options} {
    node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
    node.add(task("1", {named("web.marathon", 80)}, {"10.2.0.1:8080", "[fd00:2::1]:8080"}));
  }

  /// Connects to `vip` and returns the client address that the backend sees.
  std::string source_address(const std::string& vip) const {
    const auto& server = vip == kVip4 ? server_v4 : server_v6;
    const std::string response = net.node.run([&] { return ask_tcp(at(vip)); });
    return response.starts_with("error") ? response : server->last_client()->address.to_string();
  }

  Topology net;
  std::unique_ptr<NameServer> server_v4 = net.serve("10.2.0.1:8080");
  std::unique_ptr<NameServer> server_v6 = net.serve("[fd00:2::1]:8080");
  std::string prepared;
  Node node;
};

/// Returns the path MTU that a UDP socket on `node` reports for `where`.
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

TEST_CASE("the MTU to a VIP follows the MTU of the node's interface") {
  MUSTER_NEEDS_NETNS();
  BalancerOptions options = options_with_node_addresses();
  options.reconcile_interval = std::chrono::hours{1};
  const Scene scene{"true", options};
  const Netns& node = scene.net.node;
  CHECK(mtu_to(node, kVip4) == mtu_to(node, "10.2.0.1:80"));
  CHECK(mtu_to(node, kVip6) == mtu_to(node, "[fd00:2::1]:80"));
  node.shell("ip link set b0 mtu 1400");
  CHECK(eventually([&] { return mtu_to(node, kVip4) == 1400 && mtu_to(node, kVip6) == 1400; }));
  CHECK(node.shell(our_routes()).contains("advmss 1360"));
  CHECK(scene.node.metric("muster_lb_foreign_changes_total") == 0);
}

TEST_CASE("the MTU to a VIP respects the MTU of the default route") {
  MUSTER_NEEDS_NETNS();
  const Scene scene{"ip route add default via 10.2.0.1 mtu 1300"};
  CHECK(mtu_to(scene.net.node, kVip4) == 1300);
}

/// The VIP routes and interface addresses that DC/OS leaves behind.
const std::string kDcosLeftovers =
    "ip route add local 11.0.0.1 dev lo table local; "
    "ip -6 route add local fd01:c::1 dev lo table local; "
    "ip link add spartan type bridge; ip link set spartan up; "
    "ip addr add fd01:d::c633:6401/128 dev spartan nodad; "
    "ip link add minuteman type bridge; ip link set minuteman up; "
    "ip addr add 11.0.0.2/32 dev minuteman";

/// Returns all programs' routes to VIPs, sorted.
std::string routes_to_vips(const Netns& node) {
  return node.shell(
      "(ip route show table all; ip -6 route show table all) | grep -e 11.0.0 -e fd01:c | sort -u");
}

TEST_CASE("another program's local route does not make a VIP the source address") {
  MUSTER_NEEDS_NETNS();
  BalancerOptions options = options_with_node_addresses();
  SUBCASE("the route exists at startup") {
    Scene scene{kDcosLeftovers, options};
    CHECK(scene.source_address(kVip4) == "10.2.0.254");
    CHECK(scene.source_address(kVip6) == "fd00:2::fe");
    scene.node.add(task("2", {literal("11.0.0.2", 80)}, {"10.2.0.1:8080"}));
    scene.net.node.run([] { CHECK(ask_tcp(at("11.0.0.2:80")) == "10.2.0.1:8080"); });
    CHECK(scene.server_v4->last_client()->address == ip("10.2.0.254"));
  }
  SUBCASE("the route is added later and removed again") {
    options.reconcile_interval = Duration{50};
    const Scene scene{"true", options};
    REQUIRE(eventually([&] { return scene.source_address(kVip6) == "fd00:2::fe"; }));
    const std::string before = routes_to_vips(scene.net.node);
    scene.net.node.shell(kDcosLeftovers);
    CHECK(eventually([&] {
      return scene.source_address(kVip4) == "10.2.0.254" &&
             scene.source_address(kVip6) == "fd00:2::fe";
    }));
    scene.net.node.shell(
        // The extra selectors prevent deleting muster's own routes.
        "ip route del local 11.0.0.1 dev lo proto boot table local; "
        "ip -6 route del local fd01:c::1 dev lo metric 1024 table local; "
        "ip link del spartan; ip link del minuteman");
    const bool restored = eventually([&] { return routes_to_vips(scene.net.node) == before; });
    INFO("before:\n", before, "after:\n", routes_to_vips(scene.net.node));
    CHECK(restored);
  }
}

TEST_CASE("cleanup preserves other programs' routes to VIPs") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  net.node.shell(kDcosLeftovers);
  const std::string before = routes_to_vips(net.node);
  {
    Node node{net.node, options_with_node_addresses()};
    node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
    CHECK(routes_to_vips(net.node) != before);
  }
  net.node.run([] { REQUIRE(clean_up().has_value()); });
  CHECK(routes_to_vips(net.node) == before);
}

TEST_CASE("an address that other nodes also have is not used as the source address") {
  MUSTER_NEEDS_NETNS();
  // The kernel lists these addresses first, because c0 is older than b0.
  std::string first;
  SUBCASE("a DC/OS DNS address") {
    first = "198.51.100.1/32 fd01:d::c633:6401/128";
  }
  SUBCASE("a /32 or /128 address") {
    first = "10.96.0.1/32 fd00:96::1/128";
  }
  const Scene scene{"ip addr flush dev c0; for a in " + first +
                    "; do ip addr add $a dev c0 nodad; done"};
  CHECK(scene.source_address(kVip4) == "10.2.0.254");
  CHECK(scene.source_address(kVip6) == "fd00:2::fe");
}

TEST_CASE("a node without a usable source address reports an error") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  BalancerOptions options;
  std::string named;
  SUBCASE("node.address belongs to another host") {
    options.node_v4 = ip("10.2.0.77");
    named = "10.2.0.77";
  }
  SUBCASE("only link-local addresses") {
    net.node.shell("ip addr flush dev b0 scope global; ip addr flush dev c0 scope global");
    named = "link-local";
  }
  Node node{net.node, options};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  CHECK_FALSE(node.status().healthy);
  CHECK(node.status().last_error.contains(named));
  net.node.shell("ip addr add 10.2.0.77/24 dev b0");
  CHECK(eventually([&] { return node.status().healthy; }));
  CHECK(node.status().last_error.empty());
}

TEST_CASE("disabled conntrack events are reported only by the guard that needs them") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  for (const bool enabled : {true, false}) {
    net.node.sysctl("net/netfilter/nf_conntrack_events", enabled ? "1" : "0");
    const auto opened = net.node.run([] {
      return new_driver()->open({.range_v4 = Prefix::parse("11.0.0.0/8"),
                                 .range_v6 = {},
                                 .guard = guard_name(),
                                 .bpf_cgroup = bpf_cgroup(),
                                 .check_only = true});
    });
    REQUIRE(opened.has_value());
    CHECK(opened->ejection_missing.empty() == (enabled || !on_iptables()));
  }
}

TEST_CASE("unresponsive backends are detected even if conntrack events are disabled") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  net.node.shell("sysctl -qw net.netfilter.nf_conntrack_events=0");
  // The iptables guard has no short timeout for unanswered flows, so its backend refuses instead.
  if (!on_iptables()) net.backends.shell(drop_packets_to("10.2.0.2"));
  BalancerOptions options;
  options.ipvs_scheduler = "wrr";  // wlc avoids the backend after one attempt, too few to eject it
  Node node{net.node, options};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  node.add(task("2", {literal("11.0.0.1", 80)}, {"10.2.0.2:8080"}));
  // This guard cannot request events. The operator enables them without restarting the daemon.
  if (on_iptables()) net.node.sysctl("net/netfilter/nf_conntrack_events", "1");
  CHECK(eventually([&] {
    net.client.run([] { connect_tcp(at("11.0.0.1:80"), std::chrono::milliseconds{1500}); });
    return node.metric("muster_lb_ejected_backends") == 1;
  }));
}

TEST_CASE("the route to a new VIP range is added before the old one is removed") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  net.node.run([] {
    auto socket = netlink::Socket::open(NETLINK_ROUTE).value();
    const auto put = [&socket](const char* range) {
      const routes::Route route{.destination = Prefix::parse(range).value(),
                                .source = {},
                                .table = RT_TABLE_MAIN,
                                .interface = routes::kLoopback};
      REQUIRE(routes::put(socket, routes::kNft, {route}).has_value());
    };
    put("11.0.0.0/16");
    auto monitor = netlink::Socket::open(NETLINK_ROUTE).value();
    REQUIRE(monitor.join(RTNLGRP_IPV4_ROUTE).has_value());
    put("11.0.0.0/8");
    for (const int expected : {RTM_NEWROUTE, RTM_DELROUTE}) {
      netlink::Messages messages{monitor.receive_ready().value()};
      CHECK(messages.next().value().header.nlmsg_type == expected);
    }
  });
}

}  // namespace
}  // namespace muster::lb
