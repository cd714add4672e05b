// What concerns the guard of ipset and iptables around IPVS alone.

#include <chrono>
#include <cstdlib>

#include <doctest/doctest.h>

#include "lb/io/ipset/sets.hpp"
#include "tests/scenarios/lb_fixture.hpp"
#include "tests/scenarios/lb_foreign.hpp"
#include "tests/support/skip.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::lb {
namespace {

using std::chrono::seconds;

BalancerOptions by_iptables() {
  BalancerOptions options;
  options.guard = "iptables";
  return options;
}

/// Why this kernel cannot; empty if it can.
std::string iptables_missing() {
  if (!on_iptables()) return "requires MUSTER_LB_DRIVER=ipvs and MUSTER_LB_GUARD=iptables";
  return ipvs_missing();
}
#define MUSTER_NEEDS_IPTABLES()                                      \
  do {                                                               \
    MUSTER_NEEDS_NETNS();                                            \
    if (const auto missing = iptables_missing(); !missing.empty()) { \
      ::muster::testing::skip(missing);                              \
      return;                                                        \
    }                                                                \
  } while (false)

Task web(int i) {
  return task(std::to_string(i), {literal("11.0.0.1", 80)},
              {"10.2.0." + std::to_string(i) + ":8080"});
}

template <class Done>
bool within(seconds limit, Done done) {
  const auto until = std::chrono::steady_clock::now() + limit;
  while (!done()) {
    if (std::chrono::steady_clock::now() > until) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds{20});
  }
  return true;
}

/// Of each set of ours how many rules look into it, and its size: quicker than to list the rules,
/// which in an emulated machine takes longer than to mend them.
std::string looked_into(const Netns& netns) {
  return netns.run([] {
    auto socket = netlink::Socket::open(NETLINK_NETFILTER);
    REQUIRE(socket.has_value());
    std::string all;
    for (const auto& [name, set] : ipset::headers(*socket).value()) {
      all += name + " " + std::to_string(set.references) + " " +
             std::to_string(set.elements.value_or(0)) + "\n";
    }
    return all;
  });
}

TEST_CASE("by iptables: what somebody flushes is put back, and VIPs work meanwhile") {
  MUSTER_NEEDS_IPTABLES();
  Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  Node node{net.node, by_iptables()};
  node.add(web(1));
  REQUIRE(eventually([&] { return !net.node.shell(our_routes()).empty(); }));
  const std::string right = net.node.shell(list_rules());
  const std::string whole = looked_into(net.node);
  // The last command fails if a repair has already restored the rule that uses the set.
  constexpr const char* kAll =
      "iptables-legacy -F; iptables-legacy -X; iptables-legacy -t nat -F; "
      "iptables-legacy -t nat -X; ipset flush muster-vips; ipset destroy muster-hairpin || true";
  for (const std::string harm :
       {"iptables-legacy -F", "iptables-legacy -t nat -F", "ip6tables-legacy -t nat -F",
        "iptables-legacy -F MUSTER-REFUSE", "iptables-legacy -t nat -D PREROUTING 1", kAll,
        "ipset flush muster-addresses", "ipset del muster-vips 11.0.0.1,tcp:80",
        "ipset add muster-refused 11.0.0.9,tcp:80"}) {
    CAPTURE(harm);
    net.node.shell(harm);
    const auto began = std::chrono::steady_clock::now();
    CHECK(eventually([&] { return looked_into(net.node) == whole; }));
    const auto took = std::chrono::steady_clock::now() - began;
    CHECK(net.node.shell(list_rules()) == right);
    MESSAGE(harm << ": mended in "
                 << std::chrono::duration_cast<std::chrono::milliseconds>(took).count() << " ms");
    net.client.run([] { CHECK(ask_tcp(at("11.0.0.1:80")) == "10.2.0.1:8080"); });
  }
  CHECK(node.status().healthy);
}

TEST_CASE("by iptables: ours are first again when another program has put its own there") {
  MUSTER_NEEDS_IPTABLES();
  Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  Node node{net.node, by_iptables()};
  node.add(web(1));
  // As Docker has a host port, which takes the VIP's.
  net.node.shell(
      "iptables-legacy -t nat -I PREROUTING -p tcp --dport 80 -j DNAT --to-destination "
      "10.2.0.9:9999");
  const std::string first = "iptables-legacy -t nat -S PREROUTING | sed -n 2p";
  CHECK(net.node.shell(first).find("muster") == std::string::npos);
  const bool mended = within(
      seconds{30}, [&] { return net.node.shell(first).find("muster") != std::string::npos; });
  CHECK(mended);
  net.client.run([] { CHECK(ask_tcp(at("11.0.0.1:80")) == "10.2.0.1:8080"); });
  CHECK(net.node.shell("iptables-legacy -t nat -S PREROUTING").find("10.2.0.9:9999") !=
        std::string::npos);
}

TEST_CASE("by iptables: rules, VIPs and the helper change under load, and no connect fails") {
  MUSTER_NEEDS_IPTABLES();
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  const auto two = net.serve("10.2.0.2:8080");
  Node node{net.node, by_iptables()};
  node.apply(Node::delta_of({added(web(1)), added(web(2))}));
  const char* wanted = std::getenv("MUSTER_CONNECTS");
  const long connects = wanted != nullptr ? std::atol(wanted) : 500;
  Load forwarded{net.client, at("11.0.0.1:80")};
  Load local{net.node, at("11.0.0.1:80")};
  int changes = 0;
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes{20};
  while (forwarded.good() + forwarded.bad() + local.good() + local.bad() < connects) {
    REQUIRE(std::chrono::steady_clock::now() < deadline);
    ++changes;
    node.remove(web(1 + changes % 2));
    const Task other = task("o", {literal("11.0.0.7", 80)}, {"10.2.0.1:8080"});
    node.add(other);
    net.node.shell(changes % 2 == 0 ? "iptables-legacy -F" : "iptables-legacy -t nat -F");
    if (changes % 4 == 0) net.node.run([] { kill_ipset_helper(); });
    node.add(web(1 + changes % 2));
    node.remove(other);
  }
  forwarded.stop();
  local.stop();
  MESSAGE((forwarded.good() + local.good()) << " connections, " << changes << " flushes");
  CAPTURE(forwarded.error());
  CAPTURE(local.error());
  CHECK(forwarded.bad() == 0);
  CHECK(local.bad() == 0);
}

TEST_CASE(
    "by iptables: containers reach VIPs though INPUT and FORWARD drop, if muster may accept") {
  MUSTER_NEEDS_IPTABLES();
  Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  const auto server6 = net.serve("[fd00:2::1]:8080");
  net.node.shell(
      "for p in iptables ip6tables; do $p-legacy -P INPUT DROP; $p-legacy -P FORWARD DROP; "
      "$p-legacy -A INPUT -p ipv6-icmp -j ACCEPT 2>/dev/null || true; done");
  const auto reaches = [&](const char* to) {
    return net.client.run([to] { return ask_tcp(at(to), std::chrono::milliseconds{1500}); })
               .find("error") == std::string::npos;
  };
  const auto apply = [](Node& node) {
    node.allocate({VipName{"web.marathon"}, ip("11.0.0.1"), ip("fd01:c::1")});
    node.add(task("1", {named("web.marathon", 80)}, {"10.2.0.1:8080", "[fd00:2::1]:8080"}));
    node.add(task("2", {literal("10.99.0.1", 80)}, {"10.2.0.1:8080"}));
  };
  {
    Node node{net.node, by_iptables()};
    apply(node);
    CHECK(eventually([&] { return node.status().dropping.size() == 4; }));
    CHECK_FALSE(reaches("11.0.0.1:80"));
  }
  BalancerOptions options = by_iptables();
  options.forward_accept = true;
  Node node{net.node, options};
  apply(node);
  CHECK(eventually([&] { return reaches("11.0.0.1:80"); }));
  CHECK(eventually([&] { return reaches("[fd01:c::1]:80"); }));
  CHECK(eventually([&] { return reaches("10.99.0.1:80"); }));
  CHECK(node.status().dropping.empty());
  CHECK_FALSE(reaches("10.2.0.1:8080"));
}

TEST_CASE("by iptables: where the kernel has no nf_tables, auto comes to it, and check says so") {
  MUSTER_NEEDS_IPTABLES();
  if (!Netns{}.shell("nft add table ip probe >/dev/null 2>&1 && echo yes || true").empty()) {
    testing::skip("requires a kernel without nf_tables");
    return;
  }
  Topology net;
  net.node.run([] {
    DriverConfig config;
    config.range_v4 = Prefix::parse("11.0.0.0/8");
    config.check_only = true;
    CHECK_FALSE(new_driver("nft")->open(config).has_value());
    const auto opened = new_driver("auto")->open(config);
    REQUIRE(opened.has_value());
    CHECK(opened->driver == "ipvs");
    CHECK(opened->guard == "iptables");
    CHECK(opened->passed_over.starts_with("nft: "));
    const auto findings = check_driver("auto", config, helper());
    REQUIRE_FALSE(findings.empty());
    CHECK(findings[0].level == Finding::Level::good);
    CHECK(findings[0].what.find("ipvs") != std::string::npos);
    CHECK(findings[0].what.find("iptables") != std::string::npos);
    const auto without = check_driver("auto", config, "/nowhere/muster-ipset.sock");
    REQUIRE(without.size() == 1);
    CHECK(without[0].level == Finding::Level::missing);
    CHECK(without[0].what.find("/nowhere/muster-ipset.sock: No such file") != std::string::npos);
    CHECK(without[0].remedy.find("systemctl enable --now muster-ipset.socket") !=
          std::string::npos);
  });
  const auto server = net.serve("10.2.0.1:8080");
  Node node{net.node, by_iptables(), "auto"};
  node.add(web(1));
  net.client.run([] { CHECK(ask_tcp(at("11.0.0.1:80")) == "10.2.0.1:8080"); });
  CHECK(node.status().driver == "ipvs");
  CHECK(node.status().guard == "iptables");
}

/// Programs that muster-ipset finds before the node's own.
class OtherPrograms {
 public:
  OtherPrograms() { ::setenv("PATH", (folder_.path().string() + ":" + path_).c_str(), 1); }
  OtherPrograms(const OtherPrograms&) = delete;
  OtherPrograms& operator=(const OtherPrograms&) = delete;
  ~OtherPrograms() { ::setenv("PATH", path_.c_str(), 1); }

  /// An iptables that lacks a match.
  std::string install() const {
    const std::string folder = folder_.path().string();
    return "for p in iptables ip6tables iptables-legacy ip6tables-legacy; do printf "
           "'#!/bin/sh\\necho "
           "\"iptables-restore v1.4.21: Could not load match ipvs\" >&2; exit 2' >" +
           folder + "/$p-restore; chmod 755 " + folder + "/$p-restore; done";
  }
  std::string uninstall() const { return "rm " + folder_.path().string() + "/*"; }

 private:
  TestFolder folder_;
  std::string path_ = std::getenv("PATH");
};

TEST_CASE("by iptables: status says why rules cannot be put back, until they can") {
  MUSTER_NEEDS_IPTABLES();
  const OtherPrograms programs;
  const Netns netns;
  Node node{netns, by_iptables()};
  const std::string right = netns.shell(list_rules());
  netns.shell(programs.install());
  netns.shell("iptables-legacy -F");
  CHECK(eventually([&] {
    return node.status().last_error.find("Could not load match ipvs") != std::string::npos;
  }));
  netns.shell(programs.uninstall());
  CHECK(eventually([&] { return netns.shell(list_rules()) == right; }));
  CHECK(eventually([&] { return node.status().healthy; }));
}

/// What keeps the guard from being set up, how that is said, and what heals it.
struct Trouble {
  const char* what;
  const char* begins;
  const char* said;
  const char* ends;
};

TEST_CASE(
    "by iptables: what is in the way is named, nothing is left half done, and the next try heals "
    "it") {
  MUSTER_NEEDS_IPTABLES();
  DriverConfig config;
  config.range_v4 = Prefix::parse("11.0.0.0/8");
  config.range_v6 = Prefix::parse("fd01:c::/64");
  config.guard = "iptables";
  const OtherPrograms programs;
  const std::string install = programs.install();
  const std::string uninstall = programs.uninstall();
  for (const Trouble& trouble :
       {Trouble{"a foreign set of our name", "ipset create muster-vips hash:net",
                "ipset destroy muster-vips", "ipset destroy muster-vips"},
        Trouble{
            "a lock that is held for ever",
            "flock -F /run/xtables.lock sleep 600 >/dev/null 2>&1 & echo $! >/tmp/holder; sleep 1",
            "xtables lock", "kill $(cat /tmp/holder)"},
        Trouble{"an iptables without a match that is needed", install.c_str(),
                "Could not load match ipvs", uninstall.c_str()}}) {
    CAPTURE(trouble.what);
    const Netns netns;
    netns.shell(trouble.begins);
    netns.run([&] {
      const auto driver = new_driver("ipvs");
      const auto opened = driver->open(config);
      REQUIRE_FALSE(opened.has_value());
      MESSAGE(opened.error().message() << ": " << driver->detail());
      CHECK(driver->detail().find(trouble.said) != std::string::npos);
    });
    CHECK(netns.shell(list_rules()).find("MUSTER") == std::string::npos);
    netns.shell(trouble.ends);
    netns.run([&] { CHECK(new_driver("ipvs")->open(config).has_value()); });
  }
}

}  // namespace
}  // namespace muster::lb
