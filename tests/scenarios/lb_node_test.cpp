#include <cerrno>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_firewall_commands.hpp"
#include "tests/scenarios/lb_fixture.hpp"

/// The addresses of nodes: that no VIP takes them away, and that they may change.
namespace muster::lb {
namespace {

Agent agent(const std::string& address) {
  return {.id = AgentId{address}, .hostname = address, .addresses = {ip(address)}, .port = {}};
}

TEST_CASE("a VIP at the address of a node takes nothing away from that node") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto backend = net.serve("10.2.0.1:8080");
  const auto other = net.serve("10.2.0.3:22");
  const auto here =
      net.node.run([] { return std::make_unique<NameServer>(at("10.2.0.254:22"), "this node"); });
  BalancerOptions options;
  options.node_v4 = ip("10.2.0.254");
  Node node{net.node, options};
  ClusterDelta delta = Node::delta_of({added(
      task("1", {literal("10.2.0.3", 80), literal("10.2.0.254", 80), literal("10.2.0.254", 22)},
           {"10.2.0.1:8080"}))});
  delta.agents = {added(agent("10.2.0.3")), added(agent("10.2.0.254"))};
  node.apply(delta);
  for (const Netns* from : {&net.client, &net.node}) {
    CAPTURE((from == &net.client ? "forwarded" : "local"));
    from->run([] {
      CHECK(ask_tcp(at("10.2.0.3:22")) == "10.2.0.3:22");
      CHECK(ask_tcp(at("10.2.0.254:22")) == "this node");
      CHECK(connect_tcp(at("10.2.0.3:80")).error == ECONNREFUSED);
    });
  }
}

TEST_CASE("DNS at an address that the node has for itself is not an app's to take") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  net.node.shell("ip link set lo up; ip address add 198.51.100.1/32 dev lo scope host");
  Node node{net.node};
  node.add(task("1", {literal("198.51.100.1", 53, Protocol::udp), literal("198.51.100.9", 80)},
                {"10.2.0.1:8080"}));
  const auto vips = node.call([](Balancer& balancer) { return balancer.vips(); });
  REQUIRE(vips.size() == 1);
  CHECK(vips[0].vip == tcp("198.51.100.9:80"));
}

TEST_CASE("a node that changes its addresses reaches VIPs from the new ones") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto four = net.serve("10.2.0.1:8080");
  const auto six = net.serve("[fd00:2::1]:8080");
  net.node.shell("ip addr flush dev c0");
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  node.add(task("1", {named("web.marathon", 80)}, {"10.2.0.1:8080", "[fd00:2::1]:8080"}));
  const auto works = [&] {
    return net.node.run([] {
      return ask_tcp(at("11.0.0.1:80"), std::chrono::milliseconds{300}) == "10.2.0.1:8080" &&
             ask_tcp(at("[fd01:c::1]:80"), std::chrono::milliseconds{300}) == "[fd00:2::1]:8080";
    });
  };
  CHECK(eventually(works));
  for (const std::string number : {"253", "252"}) {
    net.node.shell("ip addr flush dev b0; ip addr add 10.2.0." + number +
                   "/24 dev b0; ip addr add fd00:2::" + number + "/64 dev b0 nodad");
    CHECK(eventually(works));
    CHECK(four->last_client()->address == ip("10.2.0." + number));
    CHECK(six->last_client()->address == ip("fd00:2::" + number));
  }
}

/// A new bridge, which answers may pass the rules by on, is noted.
bool notes_bridges(const Netns& node) {
  node.shell(
      "sysctl -qw net.bridge.bridge-nf-call-iptables=0 2>/dev/null || true; "
      "ip link add br9 type bridge; ip link set br9 up; ip addr add 10.9.0.1/24 dev br9");
  return eventually([&] { return node.shell(list_our_sets()).find("br9") != std::string::npos; });
}

TEST_CASE("an IPv6 address that cannot be used yet is no source, and keeps nothing waiting") {
  MUSTER_NEEDS_NETNS();
  const Netns net;
  // As Docker's bridge when its last container is gone: it has no carrier, and so the address is
  // never tried for duplicates.
  net.shell(
      "sysctl -qw net.ipv6.conf.all.accept_dad=1 net.ipv6.conf.default.accept_dad=1; "
      "ip link add eth0 type bridge; ip addr add 10.2.0.254/24 dev eth0; ip link set eth0 up; "
      "ip link add c0 type veth peer name c1; ip link set c0 up; ip addr add fd00:9::1/64 dev c0");
  REQUIRE(net.shell("ip -6 addr show dev c0").find("tentative") != std::string::npos);
  Node node{net};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  CHECK(notes_bridges(net));
  CHECK(node.metric("muster_lb_errors_total") == 0);
  CHECK(net.shell(our_routes("-6")).empty());
}

TEST_CASE("a route that the kernel refuses keeps nothing else from being kept up") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  BalancerOptions options;
  options.node_v4 = ip("10.2.0.77");  // which this node does not have
  Node node{net.node, options};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  CHECK(notes_bridges(net.node));
  CHECK_FALSE(net.node.shell(our_routes("-6")).empty());
  CHECK(node.wait_for_metric_at_least("muster_lb_errors_total", 1));
}

TEST_CASE("a container of this node reaches itself though the node got its address later") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto server =
      net.client.run([] { return std::make_unique<NameServer>(at("10.1.0.2:8080"), "itself"); });
  net.node.shell("ip addr flush dev b0; ip addr flush dev c0");
  Node node{net.node};
  Task local = task("1", {literal("11.0.0.1", 80)}, {"10.2.0.254:31000"});
  local.agent_addresses = {ip("10.2.0.254")};
  local.addresses = {ip("10.1.0.2")};
  local.ports[0].container_port = port(8080);
  node.add(local);
  net.node.shell("ip addr add 10.2.0.254/24 dev b0");
  CHECK(eventually([&] { return !net.node.shell(our_routes()).empty(); }));
  net.node.shell("ip addr add 10.1.0.1/24 dev c0");
  net.client.shell("ip route replace default via 10.1.0.1");
  CHECK(eventually([&] {
    return net.client.run(
        [] { return ask_tcp(at("11.0.0.1:80"), std::chrono::milliseconds{300}) == "itself"; });
  }));
}

}  // namespace
}  // namespace muster::lb
