#include <cerrno>
#include <chrono>
#include <netinet/in.h>
#include <optional>
#include <string>

#include <doctest/doctest.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "base/io/netlink.hpp"
#include "tests/scenarios/lb_fixture.hpp"

/// Rules that a table has only while the node's tasks or settings call for them.
namespace muster::lb {
namespace {

#define MUSTER_NEEDS_NFT_RULES()                           \
  do {                                                     \
    MUSTER_NEEDS_NETNS();                                  \
    MUSTER_EXCEPT_IPVS("its guard has no optional rules"); \
  } while (false)

/// The addresses of one family in Topology.
struct Addresses {
  std::string table = "ip muster";
  std::string vip = "11.0.0.1";
  std::string node = "10.2.0.254";
  std::string container = "10.1.0.2:8080";
  std::string backend = "10.2.0.1:8080";
  std::string other_backend = "10.2.0.2:8080";

  static Addresses v6() {
    return {"ip6 muster",       "fd01:c::1",        "fd00:2::fe",
            "[fd00:1::2]:8080", "[fd00:2::1]:8080", "[fd00:2::2]:8080"};
  }
  Endpoint endpoint() const { return {ip(vip), port(80)}; }
  Task task_on(const std::string& address) const {
    return task(address, {literal(vip, 80)}, {address});
  }
};

BalancerOptions with_frequent_reconciliation() {
  BalancerOptions options;
  options.reconcile_interval = std::chrono::milliseconds{100};
  return options;
}

bool has_chain(const Netns& netns, const std::string& table, const std::string& chain) {
  return netns.shell("nft list table " + table).contains("chain " + chain + " {");
}

void check_no_repairs(const Node& node) {
  const double reconciliations = node.metric("muster_lb_reconciles_total");
  REQUIRE(node.wait_for_metric_at_least("muster_lb_reconciles_total", reconciliations + 2));
  CHECK(node.metric("muster_lb_reconcile_repairs_total") == 0);
  CHECK(node.metric("muster_lb_foreign_changes_total") == 0);
}

TEST_CASE("optional rules: the masquerading hook arrives with the first local container") {
  MUSTER_NEEDS_NFT_RULES();
  Addresses family;
  SUBCASE("IPv4") {}
  SUBCASE("IPv6") {
    family = Addresses::v6();
  }
  const Topology net;
  const auto server = net.client.run([&] { return Socket::tcp_listener(at(family.container)); });
  std::optional<Node> node{std::in_place, net.node, with_frequent_reconciliation()};
  node->add(family.task_on(family.backend));
  CHECK_FALSE(has_chain(net.node, family.table, "postrouting"));
  node->remove(family.task_on(family.backend));

  Task local = family.task_on(family.container);
  local.agent_addresses = {ip(family.node)};
  node->add(local);
  const Attempt to_itself = net.client.run([&] { return connect_tcp(family.endpoint()); });
  REQUIRE(to_itself.error == 0);
  const Socket accepted = server.accept();
  check_no_repairs(*node);

  net.node.shell("nft 'flush chain " + family.table + " postrouting; delete chain " + family.table +
                 " postrouting'");
  CHECK(eventually([&] { return has_chain(net.node, family.table, "postrouting"); }));

  // The hook outlives its last element, also across a restart.
  node->remove(local);
  node.emplace(net.node, with_frequent_reconciliation());
  node->add(family.task_on(family.backend));
  check_no_repairs(*node);
  CHECK(has_chain(net.node, family.table, "postrouting"));
  accepted.send("open");
  CHECK(to_itself.socket->receive(std::chrono::seconds{20}) == "open");
}

TEST_CASE("optional rules: the masquerading hook arrives with the first bridge") {
  MUSTER_NEEDS_NFT_RULES();
  const Topology net;
  net.node.shell("sysctl -qw net.bridge.bridge-nf-call-iptables=0 2>/dev/null || true");
  Node node{net.node};  // a frequent reconciliation would add a missing hook
  node.add(Addresses{}.task_on("10.2.0.1:8080"));
  CHECK_FALSE(has_chain(net.node, "ip muster", "postrouting"));
  net.node.shell("ip link add br0 type bridge; ip addr add 172.17.0.1/16 dev br0");
  std::string listing;
  REQUIRE(eventually([&] {
    listing = net.node.shell("nft list table ip muster");
    return listing.contains(R"("br0" . "br0")");
  }));
  CHECK(listing.contains("chain postrouting {"));
  CHECK(node.metric("muster_lb_foreign_changes_total") == 0);
}

/// Sets the sysctl, and waits until the daemon has adapted its rules.
void set_conntrack_events(const Netns& netns, const Addresses& family, bool enabled) {
  netns.sysctl("net/netfilter/nf_conntrack_events", enabled ? "1" : "0");
  REQUIRE(eventually([&] { return has_chain(netns, family.table, "first_response") != enabled; }));
}

/// Returns true if another subscriber receives an event for the end of an answered connection.
bool reports_end_of_connection(const Topology& net, const Netns& client, const Endpoint& to) {
  net.node.shell("conntrack -F 2>&1");
  auto subscriber = net.node.run([] { return netlink::Socket::open(NETLINK_NETFILTER); });
  REQUIRE(subscriber.has_value());
  REQUIRE(subscriber->join(NFNLGRP_CONNTRACK_DESTROY).has_value());
  const Attempt attempt = client.run([&] { return connect_tcp(to, std::chrono::seconds{20}); });
  REQUIRE(attempt.error == 0);
  net.node.shell(std::string{"conntrack -D -p tcp --state ESTABLISHED 2>&1 -f "} +
                 (to.address.is_v4() ? "ipv4" : "ipv6"));  // the events are queued before it exits
  for (auto got = subscriber->receive_ready(); got && !got->empty();
       got = subscriber->receive_ready()) {
    netlink::Messages messages{*got};
    while (const auto message = messages.next()) {
      const auto status = netlink::find(message->attributes(sizeof(nfgenmsg)), CTA_STATUS).u32_be();
      if ((status.value_or(0) & IPS_ASSURED) != 0 && (*status & IPS_DST_NAT) != 0) return true;
    }
  }
  return false;
}

TEST_CASE("optional rules: answered flows cause no event while nf_conntrack_events is 0") {
  MUSTER_NEEDS_NFT_RULES();
  Addresses family;
  SUBCASE("IPv4") {}
  SUBCASE("IPv6") {
    family = Addresses::v6();
  }
  const Topology net;
  const auto server = net.backends.run([&] { return Socket::tcp_listener(at(family.backend)); });
  Node node{net.node, with_frequent_reconciliation()};
  node.add(family.task_on(family.backend));
  for (const bool enabled : {true, false, true}) {
    CAPTURE(enabled);
    set_conntrack_events(net.node, family, enabled);
    CHECK(reports_end_of_connection(net, net.client, family.endpoint()) == enabled);
    if (!on_bpf()) CHECK(reports_end_of_connection(net, net.node, family.endpoint()) == enabled);
    const std::string listing = net.node.shell("nft -s -t list ruleset");
    CHECK(Netns{}.shell("nft -f - <<'END'\n" + listing + "END\nnft -s -t list ruleset") == listing);
  }
  check_no_repairs(node);
}

TEST_CASE("optional rules: flows that another program translates keep their events") {
  MUSTER_NEEDS_NFT_RULES();
  const Topology net;
  const auto server = net.backends.run([] { return Socket::tcp_listener(at("10.2.0.1:8080")); });
  net.node.shell(
      "nft 'table ip other { chain c { type nat hook prerouting priority -100; "
      "tcp dport 31000 ct event set destroy dnat to 10.2.0.1:8080; }; }'");
  Node node{net.node, with_frequent_reconciliation()};
  node.add(Addresses{}.task_on("10.2.0.1:8080"));
  set_conntrack_events(net.node, {}, false);
  CHECK(reports_end_of_connection(net, net.client, at("10.1.0.1:31000")));
}

TEST_CASE(
    "optional rules: backends are ejected with minimal events, also after the sysctl changes") {
  MUSTER_NEEDS_NFT_RULES();
  for (const Addresses& family : {Addresses{}, Addresses::v6()}) {
    for (const bool is_silent : {true, false}) {
      CAPTURE(family.vip);
      CAPTURE(is_silent);
      const Topology net;
      const auto server = net.serve(family.backend);
      if (is_silent) {
        net.backends.shell(
            "nft 'table inet dead { chain in { type filter hook input priority 0; "
            "ip daddr 10.2.0.2 drop; ip6 daddr fd00:2::2 tcp dport 8080 drop; }; }'");
      }
      net.node.shell("nft 'table ip load_conntrack { chain c { ct state new; }; }'");
      net.node.sysctl("net/netfilter/nf_conntrack_events", "0");
      BalancerOptions options;
      options.reconcile_interval = std::chrono::hours{1};
      Node node{net.node, options};
      node.add(family.task_on(family.backend));
      node.add(family.task_on(family.other_backend));
      REQUIRE(has_chain(net.node, family.table, "first_response"));
      // Half of the cases run with rules that were written for the other value.
      if (is_silent == family.endpoint().address.is_v4()) {
        net.node.sysctl("net/netfilter/nf_conntrack_events", "1");
      }
      CHECK(eventually(
          [&] {
            const Attempt attempt = net.client.run(
                [&] { return connect_tcp(family.endpoint(), std::chrono::milliseconds{1500}); });
            CHECK(attempt.error != ECONNREFUSED);
            return node.metric("muster_lb_ejected_backends") == 1;
          },
          kHangLimit));
    }
  }
}

}  // namespace
}  // namespace muster::lb
