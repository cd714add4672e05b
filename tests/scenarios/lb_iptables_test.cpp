// Scenarios specific to the IPVS guard that uses ipsets and iptables.

#include <chrono>
#include <cstdlib>

#include <doctest/doctest.h>

#include "lb/io/ipset/sets.hpp"
#include "tests/scenarios/lb_firewall_commands.hpp"
#include "tests/scenarios/lb_fixture.hpp"
#include "tests/support/skip.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::lb {
namespace {

using std::chrono::seconds;

BalancerOptions iptables_options() {
  BalancerOptions options;
  options.guard = "iptables";
  return options;
}

/// Returns why these tests cannot run, or an empty string.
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

/// Lists the reference count and size of each of muster's sets. In an emulated machine, listing the
/// rules would take longer than repairing them.
std::string set_summary(const Netns& netns) {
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

TEST_CASE("iptables guard: flushed rules and sets are restored") {
  MUSTER_NEEDS_IPTABLES();
  Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  Node node{net.node, iptables_options()};
  node.add(web(1));
  REQUIRE(eventually([&] { return !net.node.shell(our_routes()).empty(); }));
  const std::string expected_rules = net.node.shell(list_rules());
  const std::string expected_sets = set_summary(net.node);
  // The last command fails if a repair has already restored the rule that uses the set.
  constexpr const char* kFlushEverything =
      "iptables-legacy -F; iptables-legacy -X; iptables-legacy -t nat -F; "
      "iptables-legacy -t nat -X; ipset flush muster-vips; ipset destroy muster-hairpin || true";
  for (const std::string damage :
       {"iptables-legacy -F", "iptables-legacy -t nat -F", "ip6tables-legacy -t nat -F",
        "iptables-legacy -F MUSTER-REFUSE", "iptables-legacy -t nat -D PREROUTING 1",
        kFlushEverything, "ipset flush muster-addresses", "ipset del muster-vips 11.0.0.1,tcp:80",
        "ipset add muster-refused 11.0.0.9,tcp:80"}) {
    CAPTURE(damage);
    net.node.shell(damage);
    const auto began = std::chrono::steady_clock::now();
    CHECK(eventually([&] { return set_summary(net.node) == expected_sets; }));
    const auto took = std::chrono::steady_clock::now() - began;
    // Not every rule refers to a set, so the sets can be complete before the rules are.
    CHECK(eventually([&] { return net.node.shell(list_rules()) == expected_rules; }));
    MESSAGE(damage << ": restored in "
                   << std::chrono::duration_cast<std::chrono::milliseconds>(took).count() << " ms");
    net.client.run([] { CHECK(ask_tcp(at("11.0.0.1:80")) == "10.2.0.1:8080"); });
  }
  CHECK(node.status().healthy);
}

TEST_CASE(
    "iptables guard: muster's rules return to the front after another program inserts a rule") {
  MUSTER_NEEDS_IPTABLES();
  Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  Node node{net.node, iptables_options()};
  node.add(web(1));
  // Imitates a Docker host port that captures the VIP's port.
  net.node.shell(
      "iptables-legacy -t nat -I PREROUTING -p tcp --dport 80 -j DNAT --to-destination "
      "10.2.0.9:9999");
  const std::string first = "iptables-legacy -t nat -S PREROUTING | sed -n 2p";
  const bool restored =
      within(seconds{30}, [&] { return net.node.shell(first).contains("muster"); });
  CHECK(restored);
  net.client.run([] { CHECK(ask_tcp(at("11.0.0.1:80")) == "10.2.0.1:8080"); });
  CHECK(net.node.shell("iptables-legacy -t nat -S PREROUTING").contains("10.2.0.9:9999"));
}

TEST_CASE(
    "iptables guard: no connection fails while rules, VIPs and the helper change under load") {
  MUSTER_NEEDS_IPTABLES();
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  const auto two = net.serve("10.2.0.2:8080");
  Node node{net.node, iptables_options()};
  node.apply(Node::delta_of({added(web(1)), added(web(2))}));
  // The kernel tracks connections only while a rule needs that; see lb/README.md.
  net.node.shell("iptables-legacy -t mangle -A INPUT -m conntrack --ctstate NEW");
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

TEST_CASE("iptables guard: forward_accept lets containers reach VIPs despite DROP policies") {
  MUSTER_NEEDS_IPTABLES();
  Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  const auto server6 = net.serve("[fd00:2::1]:8080");
  net.node.shell(
      "for p in iptables ip6tables; do $p-legacy -P INPUT DROP; $p-legacy -P FORWARD DROP; "
      "$p-legacy -A INPUT -p ipv6-icmp -j ACCEPT 2>/dev/null || true; done");
  const auto reaches = [&](const char* to) {
    return !net.client.run([to] { return ask_tcp(at(to), std::chrono::milliseconds{1500}); })
                .contains("error");
  };
  const auto apply = [](Node& node) {
    node.allocate({VipName{"web.marathon"}, ip("11.0.0.1"), ip("fd01:c::1")});
    node.add(task("1", {named("web.marathon", 80)}, {"10.2.0.1:8080", "[fd00:2::1]:8080"}));
    node.add(task("2", {literal("10.99.0.1", 80)}, {"10.2.0.1:8080"}));
  };
  {
    Node node{net.node, iptables_options()};
    apply(node);
    CHECK(eventually([&] { return node.status().dropping.size() == 4; }));
    CHECK_FALSE(reaches("11.0.0.1:80"));
  }
  BalancerOptions options = iptables_options();
  options.forward_accept = true;
  Node node{net.node, options};
  apply(node);
  CHECK(eventually([&] { return reaches("11.0.0.1:80"); }));
  CHECK(eventually([&] { return reaches("[fd01:c::1]:80"); }));
  CHECK(eventually([&] { return reaches("10.99.0.1:80"); }));
  CHECK(node.status().dropping.empty());
  CHECK_FALSE(reaches("10.2.0.1:8080"));
}

TEST_CASE("iptables guard: auto selects it without nf_tables, and check reports that") {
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
    CHECK(findings[0].level == PreflightResult::Level::good);
    CHECK(findings[0].what.contains("ipvs"));
    CHECK(findings[0].what.contains("iptables"));
    const auto without = check_driver("auto", config, "/nowhere/muster-ipset.sock");
    REQUIRE(without.size() == 1);
    CHECK(without[0].level == PreflightResult::Level::missing);
    CHECK(without[0].what.contains("/nowhere/muster-ipset.sock: No such file"));
    CHECK(without[0].remedy.contains("systemctl enable --now muster-ipset.socket"));
  });
  const auto server = net.serve("10.2.0.1:8080");
  Node node{net.node, iptables_options(), "auto"};
  node.add(web(1));
  net.client.run([] { CHECK(ask_tcp(at("11.0.0.1:80")) == "10.2.0.1:8080"); });
  CHECK(node.status().driver == "ipvs");
  CHECK(node.status().guard == "iptables");
}

/// Prepends a directory to $PATH, so that muster-ipset runs substitute programs.
class SubstitutePrograms {
 public:
  SubstitutePrograms() { ::setenv("PATH", (folder_.path().string() + ":" + path_).c_str(), 1); }
  SubstitutePrograms(const SubstitutePrograms&) = delete;
  SubstitutePrograms& operator=(const SubstitutePrograms&) = delete;
  ~SubstitutePrograms() { ::setenv("PATH", path_.c_str(), 1); }

  /// Returns a command that installs an iptables-restore without the ipvs match.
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

TEST_CASE("iptables guard: the status reports a failed repair until it succeeds") {
  MUSTER_NEEDS_IPTABLES();
  const SubstitutePrograms programs;
  const Netns netns;
  Node node{netns, iptables_options()};
  const std::string expected_rules = netns.shell(list_rules());
  netns.shell(programs.install());
  netns.shell("iptables-legacy -F");
  CHECK(eventually([&] { return node.status().last_error.contains("Could not load match ipvs"); }));
  netns.shell(programs.uninstall());
  CHECK(eventually([&] { return netns.shell(list_rules()) == expected_rules; }));
  CHECK(eventually([&] { return node.status().healthy; }));
}

/// A condition that prevents the guard's setup.
struct Obstacle {
  const char* what;
  const char* setup_command;
  const char* expected_error;
  const char* fix_command;
};

TEST_CASE("iptables guard: a failed setup reports its cause, leaves no rules, and can be retried") {
  MUSTER_NEEDS_IPTABLES();
  DriverConfig config;
  config.range_v4 = Prefix::parse("11.0.0.0/8");
  config.range_v6 = Prefix::parse("fd01:c::/64");
  config.guard = "iptables";
  const SubstitutePrograms programs;
  const std::string install = programs.install();
  const std::string uninstall = programs.uninstall();
  for (const Obstacle& obstacle :
       {Obstacle{"a foreign set of our name", "ipset create muster-vips hash:net",
                 "ipset destroy muster-vips", "ipset destroy muster-vips"},
        Obstacle{
            "a lock that is held for ever",
            "flock -F /run/xtables.lock sleep 600 >/dev/null 2>&1 & echo $! >/tmp/holder; sleep 1",
            "xtables lock", "kill $(cat /tmp/holder)"},
        Obstacle{"an iptables without a match that is needed", install.c_str(),
                 "Could not load match ipvs", uninstall.c_str()}}) {
    CAPTURE(obstacle.what);
    const Netns netns;
    netns.shell(obstacle.setup_command);
    netns.run([&] {
      const auto driver = new_driver("ipvs");
      const auto opened = driver->open(config);
      REQUIRE_FALSE(opened.has_value());
      MESSAGE(opened.error().message() << ": " << driver->detail());
      CHECK(driver->detail().contains(obstacle.expected_error));
    });
    CHECK(!netns.shell(list_rules()).contains("MUSTER"));
    netns.shell(obstacle.fix_command);
    netns.run([&] { CHECK(new_driver("ipvs")->open(config).has_value()); });
  }
}

}  // namespace
}  // namespace muster::lb
