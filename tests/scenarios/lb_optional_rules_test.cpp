#include <chrono>
#include <optional>
#include <string>

#include <doctest/doctest.h>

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
  return netns.shell("nft list table " + table).find("chain " + chain + " {") != std::string::npos;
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
  Node node{net.node, with_frequent_reconciliation()};
  node.add(Addresses{}.task_on("10.2.0.1:8080"));
  CHECK_FALSE(has_chain(net.node, "ip muster", "postrouting"));
  net.node.shell("ip link add br0 type bridge; ip addr add 172.17.0.1/16 dev br0");
  std::string listing;
  REQUIRE(eventually([&] {
    listing = net.node.shell("nft list table ip muster");
    return listing.find(R"("br0" . "br0")") != std::string::npos;
  }));
  CHECK(listing.find("chain postrouting {") != std::string::npos);
  CHECK(node.metric("muster_lb_foreign_changes_total") == 0);
}

}  // namespace
}  // namespace muster::lb
