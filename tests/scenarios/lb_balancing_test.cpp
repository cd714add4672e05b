#include <list>
#include <map>
#include <string>

#include <doctest/doctest.h>

#include "lb/io/nft/counted_vips.hpp"
#include "tests/scenarios/lb_firewall_commands.hpp"
#include "tests/scenarios/lb_namespace_fixture.hpp"
#include "tests/scenarios/lb_policy_fixture.hpp"

/// The policy least_connections and canaries in the real kernel.
namespace muster::lb {
namespace {

constexpr VipPolicy kLeast{.spread = VipPolicy::Spread::least_connections};
constexpr const char* kVip4 = "11.0.0.1:80";
constexpr const char* kVip6 = "[fd01:c::1]:80";
constexpr std::uint64_t kHeld = 40;

VipStatus status_of(const Node& node, const char* vip) {
  const auto is_wanted = [vip](const VipStatus& one) { return one.vip.endpoint == at(vip); };
  return node.call([&](Balancer& balancer) { return balancer.vips(is_wanted); }).at(0);
}

/// Returns how many of `count` requests the backend with this name has answered.
int answered_by(const std::string& name, const Netns& from, const char* vip, int count) {
  return from.run([&] {
    int found = 0;
    for (int i = 0; i < count; ++i) found += backend_name(ask_tcp(at(vip))) == name ? 1 : 0;
    return found;
  });
}

/// Two backends. The first one gets kHeld open connections before the second one joins.
struct BusyAndIdle {
  BusyAndIdle(const Netns& backends, Node& node, const Netns& client, const char* vip,
              const VipPolicy& policy = kLeast)
      : idle_name{at(vip).address.is_v4() ? "10.2.0.2:8080" : "[fd00:2::2]:8080"} {
    const Endpoint first = at(at(vip).address.is_v4() ? "10.2.0.1:8080" : "[fd00:2::1]:8080");
    node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
    node.add(with_policy(1, policy));
    {
      const Socket listener = backends.run([&] { return Socket::tcp_listener(first); });
      REQUIRE(eventually([&] {
        while (held.size() < kHeld) {
          Attempt attempt = client.run([vip] { return connect_tcp(at(vip)); });
          if (!attempt.socket) return false;  // a namespace gets its VIPs a moment later
          Socket server = listener.accept_from(*attempt.socket);
          held.emplace_back(std::move(*attempt.socket), std::move(server));
        }
        return true;
      }));
    }
    busy = backends.run([&] { return std::make_unique<NameServer>(first, "busy"); });
    idle = backends.run([&] { return std::make_unique<NameServer>(at(idle_name), idle_name); });
    node.add(with_policy(2, policy));
  }

  void check_held_connections() const {
    for (const auto& [client, server] : held) {
      client.send("ping");
      REQUIRE(server.receive() == "ping");
    }
  }

  std::string idle_name;
  std::list<std::pair<Socket, Socket>> held;
  std::unique_ptr<NameServer> busy;
  std::unique_ptr<NameServer> idle;
};

bool prefers_idle_backend(const Node& node, const char* vip) {
  return eventually([&] {
    const VipStatus::B busy = status_of(node, vip).backends.at(0);
    return busy.open_connections == kHeld && (on_ipvs() || busy.share < 0.1);
  });
}

/// Returns the driver of the cases that need weights, which the bpf driver does not compute.
std::string weighing_driver() {
  return on_bpf() ? "nft" : driver_name();
}

TEST_CASE("least_connections: new connections avoid a busy backend") {
  MUSTER_NEEDS_NETNS();
  for (const char* vip : {kVip4, kVip6}) {
    for (const bool is_local : {true, false}) {
      CAPTURE(vip);
      CAPTURE(is_local);
      const Topology net;
      const Netns& client = is_local ? net.node : net.client;
      BalancerOptions options;
      options.ipvs_scheduler = is_local ? "wlc" : "wrr";
      Node node{net.node, options};
      BusyAndIdle app{net.backends, node, client, vip};
      if (on_bpf()) {
        CHECK(status_of(node, vip).policy == Policy::random);
        CHECK_FALSE(status_of(node, vip).policy_note.empty());
        CHECK(answers(client, vip, 60).size() == 2);
        return;
      }
      REQUIRE(prefers_idle_backend(node, vip));
      CHECK(answered_by(app.idle_name, client, vip, 60) >= 45);
      app.check_held_connections();
      app.held.clear();
      CHECK(eventually([&] { return status_of(node, vip).backends.at(0).open_connections == 0U; }));
      if (!on_ipvs())
        CHECK(eventually([&] { return status_of(node, vip).connections >= kHeld + 60; }));
      const double reconciles = node.metric("muster_lb_reconciles_total");
      node.call([](Balancer& balancer) { balancer.repair(); });
      CHECK(node.wait_for_metric_at_least("muster_lb_reconciles_total", reconciles + 1));
      CHECK(node.metric("muster_lb_reconcile_repairs_total") == 0);
      CHECK(node.metric("muster_lb_errors_total") == 0);
      CHECK(std::ranges::none_of(status_of(node, vip).backends, &VipStatus::B::pending));
    }
  }
}

TEST_CASE("least_connections: a connection counts once although its first SYN is lost") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("counting rules");
  const Topology net;
  net.backends.shell(
      "nft 'table inet lossy { chain in { type filter hook input priority 0; "
      "tcp dport 8080 numgen inc mod 1000000 0 counter drop; }; }'");
  Node node{net.node, {}, weighing_driver()};
  const BusyAndIdle app{net.backends, node, net.client, kVip6};
  REQUIRE(net.backends.shell("nft list table inet lossy").contains("packets 1 "));
  CHECK(prefers_idle_backend(node, kVip6));
  app.check_held_connections();
}

TEST_CASE("least_connections: a container that bypasses the node has its own weights") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("container namespaces require driver nft");
  const Bypass net;
  const Netns container;
  MUSTER_ATTACH(net, container);
  const Folder folder;
  folder.name("c1", container.path());
  Node node{net.node, folder.options()};
  const BusyAndIdle app{net.backends, node, container, kVip4};
  CHECK(eventually([&] {
    return std::stoi(
               container.shell("nft list map ip muster slots_tcp | grep -c 10.2.0.2 || true")) > 56;
  }));
  CHECK(answered_by(app.idle_name, container, kVip4, 60) >= 45);
  CHECK(status_of(node, kVip4).backends.at(0).share == doctest::Approx(0.5));
}

TEST_CASE("least_connections: clients fail over from the backend with the largest weight") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("SYN failover");
  const Topology net;
  Node node{net.node, {}, weighing_driver()};
  BusyAndIdle app{net.backends, node, net.client, kVip4};
  REQUIRE(prefers_idle_backend(node, kVip4));
  SUBCASE("it refuses") {
    app.idle.reset();
  }
  SUBCASE("it is silent") {
    net.backends.shell(drop_packets_to("10.2.0.2"));
  }
  CHECK(eventually([&] {
    CHECK(net.client.run([] { return ask_tcp(at(kVip4), std::chrono::seconds{20}); }) == "busy");
    return status_of(node, kVip4).backends.at(1).rests;
  }));
}

TEST_CASE("least_connections: a sticky client stays with its busy backend") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  Node node{net.node, {}, weighing_driver()};
  const BusyAndIdle app{
      net.backends, node, net.client, kVip4, {.spread = kLeast.spread, .affinity_seconds = 600}};
  REQUIRE(prefers_idle_backend(node, kVip4));
  CHECK(answered_by("busy", net.client, kVip4, 30) == 30);
  node.remove(with_policy(1, {.spread = kLeast.spread, .affinity_seconds = 600}));
  CHECK(eventually([&] { return answered_by("busy", net.client, kVip4, 5) == 0; }));
}

TEST_CASE(
    "least_connections: the rules are repaired, survive a saved ruleset, and leave with the last "
    "VIP") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("counting rules");
  const Topology net;
  Node node{net.node, {}, weighing_driver()};
  const auto counts = [&] { return net.node.shell(list_rules()).contains("@open_connections"); };
  node.add(with_policy(3, kLeast, Protocol::udp));
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  CHECK_FALSE(counts());
  node.remove(with_policy(3, kLeast, Protocol::udp));
  const BusyAndIdle app{net.backends, node, net.client, kVip6};
  net.node.shell(
      "nft 'flush chain ip muster count_connections; flush chain ip6 muster count_connections'");
  CHECK(eventually(counts));
  REQUIRE(prefers_idle_backend(node, kVip6));
  CHECK(net.node.shell("nft list ruleset | unshare --net nft -f - 2>&1 || true") == "");
  // nft 1.1.3 would corrupt the masks of this chain if it listed them as raw bytes.
  for (const std::string family : {"ip", "ip6"}) {
    const auto rules = net.node.shell("nft list chain " + family + " muster count_connections");
    CHECK_MESSAGE(!rules.contains("@th"), rules);
  }
  for (const int task : {1, 2}) {
    node.apply(Node::delta_of({changed(with_policy(task, kLeast), with_policy(task, {}))}));
  }
  CHECK(eventually([&] { return !counts(); }));
  CHECK(status_of(node, kVip6).backends.at(0).share == doctest::Approx(0.5));
  app.check_held_connections();
}

TEST_CASE("least_connections: a full set drops no connection") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("counting rules");
  const Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  {
    Node node{net.node, {}, weighing_driver()};
    node.allocate(allocation("web.marathon", "11.0.0.1"));
    node.add(with_policy(1, kLeast));
  }
  net.node.shell(
      "{ echo 'add element ip muster open_connections {'; seq -f '11.0.0.9 . 80 . 10.2.0.9 . 80 . "
      "%g,' 0 " +
      std::to_string(lb::nft::kMaxCountedElements - 1) + "; echo '}'; } | nft -f -");
  CHECK(answered_by("10.2.0.1:8080", net.client, kVip4, 10) == 10);
}

TEST_CASE("canary: three tasks receive their percentage, although the main app is busy") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  Node node{net.node};
  const BusyAndIdle app{net.backends, node, net.client, kVip4, {}};
  node.remove(with_policy(2, {}));
  const auto third = net.serve("10.2.0.3:8080");
  const auto fourth = net.serve("10.2.0.4:8080");
  for (const int task : {2, 3, 4}) node.add(as_canary(with_policy(task, {}), 24));
  for (const Netns* client : {&net.node, &net.client}) {
    // The tolerance is five standard deviations.
    CHECK(std::abs(answered_by("busy", *client, kVip4, 300) - 228) <= 37);
  }
}

TEST_CASE("canary: no connection fails when a split starts or ends") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  const auto servers = serve_all(net);
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  node.add(with_policy(1, {}));
  const Task canary = as_canary(with_policy(2, {}), 50);
  for (const Netns* client : {&net.node, &net.client}) {
    for (const char* vip : {kVip4, kVip6}) {
      Load load{*client, at(vip)};
      // IPVS changes its scheduler at each step, and a client that waits misses the next step.
      for (const bool is_split : {true, false, true, false}) {
        const long connected = load.good();
        REQUIRE(eventually([&] { return load.good() > connected; }));
        is_split ? node.add(canary) : node.remove(canary);
      }
      load.stop();
      CHECK_MESSAGE(load.bad() == 0, std::string{vip} << ": error " << load.error());
    }
  }
}

TEST_CASE("canary: a standby takes over from the only task without a failed connection") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("SYN failover");
  const Topology net;
  auto primary = net.serve("10.2.0.1:8080");
  const auto standby = net.serve("10.2.0.2:8080");
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1"));
  node.add(with_policy(1, {}));
  node.add(as_canary(with_policy(2, {}), 0));
  CHECK(answered_by("10.2.0.1:8080", net.client, kVip4, 30) == 30);
  primary.reset();
  CHECK(answered_by("10.2.0.2:8080", net.client, kVip4, 30) == 30);
  primary = net.serve("10.2.0.1:8080");
  CHECK(eventually([&] { return answered_by("10.2.0.1:8080", net.client, kVip4, 10) == 10; }));
}

}  // namespace
}  // namespace muster::lb
