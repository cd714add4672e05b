// The metrics that come from conntrack: open connections, bytes and the time to connect.
#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <doctest/doctest.h>
#include <prometheus/collectable.h>
#include <prometheus/metric_family.h>

#include "tests/scenarios/lb_fixture.hpp"

namespace muster::lb {
namespace {

/// Returns the VIP's metrics and those without labels. A key is the metric's name, followed by its
/// direction if it has one.
std::map<std::string, double> traffic_metrics(Node& node, const std::string& vip) {
  std::map<std::string, double> values;
  const auto connections = node.call([](Balancer& balancer) { return balancer.connections(); });
  for (const auto& family : connections->Collect()) {
    for (const auto& metric : family.metric) {
      const auto is_vip = [&](const auto& label) {
        return label.name == "vip" && label.value == vip;
      };
      if (!metric.label.empty() && std::ranges::none_of(metric.label, is_vip)) continue;
      const bool is_counter = family.type == prometheus::MetricType::Counter;
      const std::string direction = metric.label.size() == 3 ? ' ' + metric.label[2].value : "";
      values[family.name + direction] = is_counter ? metric.counter.value : metric.gauge.value;
    }
  }
  return values;
}

/// The traffic metrics pause for 100 times the CPU time of their last update. An update walks the
/// kernel's hash tables, which can take a tenth of a second even if they are empty.
constexpr std::chrono::seconds kTrafficUpdateLimit{60};

TEST_CASE("a VIP's open connections, their bytes and the time to connect are shown") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto server = net.backends.run([] { return Socket::tcp_listener(at("10.2.0.1:8080")); });
  net.node.shell("sysctl -qw net.netfilter.nf_conntrack_acct=1");
  BalancerOptions options;
  options.reconcile_interval = std::chrono::milliseconds{300};
  Node node{net.node, options};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  const auto metrics_show = [&](const std::function<bool(std::map<std::string, double>)>& holds) {
    return eventually([&] { return holds(traffic_metrics(node, "tcp/11.0.0.1:80")); },
                      kTrafficUpdateLimit);
  };
  REQUIRE(metrics_show([](auto now) { return now["muster_lb_bytes_counted"] == 1; }));
  CHECK_FALSE(traffic_metrics(node, "tcp/11.0.0.1:80").contains("muster_lb_vip_open_connections"));

  std::vector<Socket> open;
  for (const Netns* from : {&net.client, &net.node}) {
    Attempt client = from->run([] { return connect_tcp(at("11.0.0.1:80")); });
    REQUIRE(client.error == 0);
    open.push_back(std::move(*client.socket));
    open.push_back(server.accept());
    open.back().send(std::string(1000, 'x'));
  }
  // With bpf, the node's own connections go directly to the backend.
  const double through_vip = on_bpf() ? 1 : 2;
  CHECK(metrics_show([&](auto now) {
    return now["muster_lb_vip_open_connections"] == through_vip &&
           now["muster_lb_vip_bytes_total received"] >= through_vip * 1000;
  }));
  auto now = traffic_metrics(node, "tcp/11.0.0.1:80");
  CHECK(now["muster_lb_vip_bytes_total sent"] >= through_vip * 80);  // two packets without data
  CHECK(now["muster_lb_vip_bytes_total received"] < through_vip * 1500);
  CHECK(now.contains("muster_lb_vip_connect_seconds") == !on_bpf());
  CHECK(now["muster_lb_vip_connect_seconds"] < 0.1);

  net.node.shell("sysctl -qw net.netfilter.nf_conntrack_acct=0");
  CHECK(metrics_show([](auto then) {
    return then["muster_lb_bytes_counted"] == 0 && !then.contains("muster_lb_vip_bytes_total sent");
  }));
}

/// Returns the gauge of open connections to 11.0.0.1:80.
double open_connections(Node& node) {
  return traffic_metrics(node, "tcp/11.0.0.1:80")["muster_lb_vip_open_connections"];
}

/// Scrapes the node until it has updated its traffic metrics twice. Each update also reports the
/// accounting setting.
void wait_for_traffic_updates(const Topology& net, Node& node) {
  for (const int setting : {1, 0}) {
    net.node.sysctl("net/netfilter/nf_conntrack_acct", std::to_string(setting));
    REQUIRE(
        eventually([&] { return traffic_metrics(node, "")["muster_lb_bytes_counted"] == setting; },
                   kTrafficUpdateLimit));
  }
}

Socket connect_from_client(const Topology& net) {
  Attempt attempt = net.client.run([] { return connect_tcp(at("11.0.0.1:80")); });
  REQUIRE(attempt.error == 0);
  return std::move(*attempt.socket);
}

TEST_CASE("scrapes: conntrack is not dumped until a connection passes the load balancer") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("the test's NAT rule requires nf_tables");
  const Topology net;
  const auto server = net.backends.run([] { return Socket::tcp_listener(at("10.2.0.1:8080")); });
  net.node.shell("nft 'table ip bypass { chain c { type nat hook prerouting priority -150; }; }'");
  BalancerOptions options;
  options.reconcile_interval = std::chrono::milliseconds{300};
  Node node{net.node, options};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  wait_for_traffic_updates(net, node);

  // This connection bypasses muster's rules, so only a dump would reveal it.
  net.node.shell("nft add rule ip bypass c ip daddr 11.0.0.1 tcp dport 80 dnat to 10.2.0.1:8080");
  const Socket bypassing = connect_from_client(net);
  net.node.shell("nft flush chain ip bypass c");
  wait_for_traffic_updates(net, node);
  CHECK(open_connections(node) == 0);
  const Socket balanced = connect_from_client(net);
  CHECK(eventually([&] { return open_connections(node) == 2; }, kTrafficUpdateLimit));
}

TEST_CASE("scrapes: connections that no counter reveals are still counted") {
  MUSTER_NEEDS_NETNS();
  const Topology net;
  const auto server = net.backends.run([] { return Socket::tcp_listener(at("10.2.0.1:8080")); });
  BalancerOptions options;
  options.reconcile_interval = std::chrono::milliseconds{300};
  VipLabel label = literal("11.0.0.1", 80);
  label.policy.affinity_seconds = 600;
  const Task web = task("1", {label}, {"10.2.0.1:8080"});
  std::optional<Node> node{std::in_place, net.node, options};
  node->add(web);
  std::optional<Socket> connection = connect_from_client(net);
  REQUIRE(eventually([&] { return open_connections(*node) == 1; }, kTrafficUpdateLimit));

  SUBCASE("after a restart") {
    node.reset();
    if (!on_ipvs()) net.node.shell("nft flush set ip muster used_tcp");  // as after an hour
    node.emplace(net.node, options);
    node->add(web);
  }
  SUBCASE("after the VIP was missing") {
    node->remove(web);
    if (!on_ipvs()) net.node.shell("nft flush set ip muster used_tcp");
    wait_for_traffic_updates(net, *node);
    node->add(web);
  }
  SUBCASE("from a client that affinity remembers") {
    connection.reset();
    server.accept();
    REQUIRE(eventually([&] { return open_connections(*node) == 0; }, kTrafficUpdateLimit));
    wait_for_traffic_updates(net, *node);
    connection.emplace(connect_from_client(net));
  }
  CHECK(eventually([&] { return open_connections(*node) == 1; }, kTrafficUpdateLimit));
  wait_for_traffic_updates(net, *node);
  CHECK(open_connections(*node) == 1);
}

}  // namespace
}  // namespace muster::lb
