#include <netinet/in.h>
#include <string>
#include <sys/socket.h>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_fixture.hpp"

/// Routes to VIPs follow the routes of other programs without waiting for a reconciliation.
namespace muster::lb {
namespace {

BalancerOptions without_reconciliation() {
  BalancerOptions options;
  options.node_v4 = ip("10.2.0.254");
  options.node_v6 = ip("fd00:2::fe");
  options.reconcile_interval = std::chrono::hours{1};
  return options;
}

struct RoutedNode {
  RoutedNode() {
    node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
    node.add(web_task("1", named("web.marathon", 80)));
  }
  static Task web_task(const std::string& id, const VipLabel& label) {
    return task(id, {label}, {"10.2.0.1:8080", "[fd00:2::1]:8080"});
  }
  std::string request(const std::string& endpoint) const {
    return net.node.run([&] { return ask_tcp(at(endpoint)); });
  }
  bool reaches_backend(const std::string& vip) const { return request(vip).ends_with(":8080"); }
  int mtu(const std::string& endpoint) const {
    return net.node.run([&] {
      const Socket socket = connect_udp(at(endpoint));
      const bool v4 = at(endpoint).address.is_v4();
      int value = 0;
      socklen_t size = sizeof value;
      getsockopt(socket.fd(), v4 ? IPPROTO_IP : IPPROTO_IPV6, v4 ? IP_MTU : IPV6_MTU, &value,
                 &size);
      return value;
    });
  }

  Topology net;
  std::unique_ptr<NameServer> server_v4 = net.serve("10.2.0.1:8080");
  std::unique_ptr<NameServer> server_v6 = net.serve("[fd00:2::1]:8080");
  Node node{net.node, without_reconciliation()};
};

TEST_CASE("a foreign route that covers a VIP is overridden immediately") {
  MUSTER_NEEDS_NETNS();
  const RoutedNode scene;
  const std::vector<std::pair<std::string, std::string>> cases{
      {"ip route add local 11.0.0.0/24 dev lo table local", "11.0.0.1:80"},
      {"ip route add blackhole 11.0.0.0/25", "11.0.0.1:80"},
      {"ip route add unreachable 11.0.0.1/32", "11.0.0.1:80"},
      {"ip -6 route add prohibit fd01:c::/96", "[fd01:c::1]:80"},
      {"ip -6 route add local fd01:c::/112 dev lo table local", "[fd01:c::1]:80"},
  };
  for (const auto& row : cases) {
    CAPTURE(row.first);
    scene.net.node.shell(row.first);
    CHECK(eventually([&] { return scene.reaches_backend(row.second); }));
  }
  CHECK(scene.node.metric("muster_lb_foreign_changes_total") == 0);
}

TEST_CASE("packets to a VIP fit through the overlay tunnel") {
  MUSTER_NEEDS_NETNS();
  const RoutedNode scene;
  const auto has_mtu = [&scene](int v4, int v6) {
    return eventually(
        [&] { return scene.mtu("11.0.0.1:80") == v4 && scene.mtu("[fd01:c::1]:80") == v6; });
  };
  scene.net.node.shell(
      "ip link add tunnel mtu 1450 up type veth peer name tunnel-peer; "
      "ip route add 9.0.1.0/24 dev tunnel proto 111; "
      "ip -6 route add fd00:9::/64 dev tunnel proto 111");
  CHECK(has_mtu(1450, 1450));
  scene.net.node.shell("ip route add 9.0.2.0/24 dev tunnel proto 111 mtu 1300");
  CHECK(has_mtu(1300, 1450));
  scene.net.node.shell("ip link del tunnel");
  CHECK(has_mtu(1500, 1500));
}

TEST_CASE("an address VIP is reachable without a default route and captures no other port") {
  MUSTER_NEEDS_NETNS();
  std::string address = "172.31.9.2";
  std::string host = address;
  std::string any = "0.0.0.0";
  std::string route = "172.31.0.0/16 via 10.2.0.1";
  SUBCASE("IPv4") {}
  SUBCASE("IPv6") {
    address = "fd00:31::2";
    host = "[" + address + "]";
    any = "[::]";
    route = "fd00:31::/32 via fd00:2::1";
  }
  RoutedNode scene;
  const Netns& node = scene.net.node;
  const auto local =
      node.run([&] { return std::make_unique<NameServer>(at(any + ":22"), "local"); });
  const Task declared = RoutedNode::web_task("2", literal(address, 80));
  scene.node.add(declared);
  CHECK(eventually([&] { return scene.reaches_backend(host + ":80"); }));
  CHECK(scene.request(host + ":22") != "local");
  if (on_ipvs()) return;  // it captures the whole address

  const auto has_route = [&] {
    return node.shell(our_routes() + "; " + our_routes("-6")).contains(address);
  };
  // Without nodad, bind() fails until a kernel worker has cleared the tentative flag.
  scene.net.backends.shell("ip addr add " + address + " dev lo nodad");
  const auto real_host = scene.net.serve(host + ":22");
  node.shell("ip route add " + route);
  CHECK(eventually([&] { return !has_route(); }));
  CHECK(eventually([&] { return scene.request(host + ":22") == host + ":22"; }));
  CHECK(eventually([&] { return scene.reaches_backend(host + ":80"); }));
  node.shell("ip route del " + route);
  CHECK(eventually(has_route));
  scene.node.remove(declared);
  CHECK(eventually([&] { return !has_route(); }));
  CHECK(scene.node.status().healthy);
}

}  // namespace
}  // namespace muster::lb
