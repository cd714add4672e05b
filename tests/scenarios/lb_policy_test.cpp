#include <algorithm>
#include <atomic>
#include <map>
#include <mutex>
#include <set>
#include <thread>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_firewall_commands.hpp"
#include "tests/scenarios/lb_policy_fixture.hpp"

/// Shares and preferences of VIPs, and backends that do not answer.
namespace muster::lb {
namespace {

/// `count` clients that dial at once, and again as soon as they have an answer.
struct Crowd {
  Crowd(const Netns& from, const Endpoint& to, int count) {
    for (int i = 0; i < count; ++i) {
      threads.emplace_back([this, &from, to] {
        from.enter();
        while (!stop) {
          const Attempt attempt = connect_tcp(to, std::chrono::seconds{20});
          ++(attempt.error == 0 ? good : bad);
          if (attempt.repeats == 0) continue;
          const std::scoped_lock lock{mutex};
          unlucky.push_back(attempt.repeats);
        }
      });
    }
  }
  ~Crowd() { end(); }
  void end() {
    stop = true;
    for (auto& thread : threads) {
      if (thread.joinable()) thread.join();
    }
  }
  std::atomic<bool> stop = false;
  std::atomic<long> good = 0;
  std::atomic<long> bad = 0;
  std::mutex mutex;
  std::vector<int> unlucky;  // SYNs they had to repeat
  std::vector<std::thread> threads;
};

TEST_CASE("a backend that does not answer is taken out, and comes back") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  const auto two = net.serve("10.2.0.2:8080");
  // Without a rule that says so to conntrack.
  if (on_iptables()) net.node.shell("sysctl -qw net.netfilter.nf_conntrack_tcp_timeout_syn_sent=1");
  Node node{net.node};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  node.add(task("2", {literal("11.0.0.1", 80)}, {"10.2.0.2:8080"}));
  const auto rests = [&] {
    const auto vips = node.call([](Balancer& balancer) { return balancer.vips(); });
    return vips.at(0).backends.at(1).rests;
  };
  net.backends.shell(drop_packets_to("10.2.0.2"));
  Crowd crowd{net.client, at("11.0.0.1:80"), 8};
  CHECK(eventually(rests));
  crowd.end();
  CHECK(crowd.bad == 0);
  REQUIRE_FALSE(crowd.unlucky.empty());
  // The first repeated SYN, or the second where the first came before the kernel had forgotten
  // the flow: both last a second. By then it is out.
  for (const int repeats : crowd.unlucky) CHECK(repeats <= 3);
  // Nobody meets it while it rests.
  CHECK(answers(net.client, "11.0.0.1:80", 20) == std::set<std::string>{"10.2.0.1:8080"});
  CHECK(node.wait_for_metric("muster_lb_ejections_total", 1));
  CHECK(node.wait_for_metric("muster_lb_ejected_backends", 1));
  net.backends.shell(stop_dropping());
  CHECK(eventually([&] { return !rests(); }));
  CHECK(eventually([&] { return answers(net.client, "11.0.0.1:80", 20).size() == 2; }));
}

TEST_CASE("a VIP keeps its only backend, and one whose policy says so, though they do not answer") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  net.backends.shell(drop_packets_to("10.2.0.2"));
  const auto one = net.serve("10.2.0.1:8080");
  Node node{net.node};
  // Somebody else's translation, as Docker has it for published ports.
  net.node.shell(
      "sysctl -qw net.netfilter.nf_conntrack_tcp_timeout_syn_sent=1; " +
      firewall_command("table ip published { chain in { type nat hook prerouting priority dstnat; "
                       "ip daddr 10.1.0.1 tcp dport 8080 dnat to 10.2.0.2:8080; }; }",
                       "iptables-legacy -t nat -A PREROUTING -d 10.1.0.1 -p tcp --dport 8080 "
                       "-j DNAT --to-destination 10.2.0.2:8080"));
  VipLabel patient = literal("11.0.0.2", 80);
  patient.policy.eject = false;
  node.add(task("1", {literal("11.0.0.1", 80), patient}, {"10.2.0.2:8080"}));
  node.add(task("2", {patient}, {"10.2.0.1:8080"}));
  const auto dial = [&](const char* to, int count) {
    net.client.run([&] {
      for (int i = 0; i < count; ++i) connect_tcp(at(to), std::chrono::milliseconds{1500});
    });
  };
  dial("10.1.0.1:8080", 3);
  const int repeats = net.client.run(
      [] { return connect_tcp(at("11.0.0.1:80"), std::chrono::milliseconds{1500}).repeats; });
  const auto unanswered = [&] { return node.metric("muster_lb_unanswered_connections_total"); };
  CHECK(eventually([&] { return unanswered() >= 1; }));
  CHECK(unanswered() <= 1 + repeats);  // only the SYNs of the connection to the VIP
  dial("11.0.0.1:80", 2);
  Crowd crowd{net.client, at("11.0.0.2:80"), 4};
  CHECK(eventually([&] { return unanswered() >= 5; }));
  crowd.end();
  CHECK(node.metric("muster_lb_ejections_total") == 0);
}

std::map<std::string, int> hits(const Netns& from, const char* to, int count) {
  return from.run([&] {
    std::map<std::string, int> found;
    for (int i = 0; i < count; ++i) ++found[ask_tcp(at(to))];
    return found;
  });
}

TEST_CASE(
    "a backend that starts slowly gets an eighth of its share, and the whole one in the end") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto servers = serve_all(net);
  // In turn: shares are exact. Two turns of 8 + 8 + 1.
  VipPolicy policy{.spread = VipPolicy::Spread::round_robin, .slow_start_seconds = 3600};
  using Hits = std::map<std::string, int>;
  const Hits alike{{"10.2.0.1:8080", 10}, {"10.2.0.2:8080", 10}, {"10.2.0.3:8080", 10}};
  {
    Node node{net.node};
    node.allocate(allocation("web.marathon", "11.0.0.1"));
    node.apply(Node::delta_of({added(with_policy(1, policy)), added(with_policy(2, policy))}));
    // All are new, and alike.
    CHECK(hits(net.client, "11.0.0.1:80", 20) ==
          Hits{{"10.2.0.1:8080", 10}, {"10.2.0.2:8080", 10}});
  }
  // To who has known nothing else they are old.
  {
    Node node{net.node};
    ClusterDelta all =
        Node::delta_of({added(with_policy(1, policy)), added(with_policy(2, policy))});
    all.vips.push_back(added(allocation("web.marathon", "11.0.0.1")));
    node.apply(all);
    CHECK(node.wait_for_metric("muster_lb_starting_backends", 0));
    node.add(with_policy(3, policy));
    CHECK(node.wait_for_metric("muster_lb_starting_backends", 1));
    CHECK(hits(net.client, "11.0.0.1:80", 34) ==
          Hits{{"10.2.0.1:8080", 16}, {"10.2.0.2:8080", 16}, {"10.2.0.3:8080", 2}});
    const auto vips = node.call([](Balancer& balancer) { return balancer.vips(); });
    CHECK(vips.at(0).backends.at(2).starts);
    CHECK(vips.at(0).backends.at(0).weight == vips.at(0).backends.at(2).weight);
  }
  // A restart does not begin anew.
  Node node{net.node};
  ClusterDelta all;
  all.complete = true;
  all.vips.push_back(added(allocation("web.marathon", "11.0.0.1")));
  for (int i = 1; i <= 3; ++i) all.tasks.push_back(added(with_policy(i, policy)));
  node.apply(all);
  CHECK(hits(net.client, "11.0.0.1:80", 30) == alike);
  // One that takes 3 s, to its end.
  node.remove(with_policy(3, policy));
  for (int i = 1; i <= 2; ++i) node.remove(with_policy(i, policy));
  policy.slow_start_seconds = 3;
  for (int i = 1; i <= 2; ++i) node.add(with_policy(i, policy));
  CHECK(node.wait_for_metric("muster_lb_starting_backends", 0));
  const double changes = node.metric("muster_lb_applied_changes_total");
  node.add(with_policy(3, policy));
  CHECK(node.wait_for_metric("muster_lb_starting_backends", 1));
  CHECK(node.wait_for_metric("muster_lb_starting_backends", 0));
  CHECK(eventually([&] { return hits(net.client, "11.0.0.1:80", 30) == alike; }));
  CHECK(node.wait_for_metric("muster_lb_applied_changes_total", changes + 4));
}

TEST_CASE("by the driver's own choice, too, a lighter backend gets a smaller share") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto servers = serve_all(net);
  Node node{net.node};
  // What is there with the first whole state has its share at once.
  const VipPolicy policy{.slow_start_seconds = 3600};
  ClusterDelta all = Node::delta_of({added(with_policy(1, policy)), added(with_policy(2, policy))});
  all.vips.push_back(added(allocation("web.marathon", "11.0.0.1")));
  node.apply(all);
  node.add(with_policy(3, policy));
  REQUIRE(node.wait_for_metric("muster_lb_starting_backends", 1));
  for (const Netns* from : {&net.client, &net.node}) {
    auto found = hits(*from, "11.0.0.1:80", 340);
    CAPTURE(found["10.2.0.1:8080"]);
    CAPTURE(found["10.2.0.2:8080"]);
    CAPTURE(found["10.2.0.3:8080"]);
    // 160, 160 and 20; at random each is above or below these once in some 50,000 runs.
    CHECK(found["10.2.0.1:8080"] > 120);
    CHECK(found["10.2.0.2:8080"] > 120);
    CHECK(found["10.2.0.3:8080"] > 3);
    CHECK(found["10.2.0.3:8080"] < 45);
  }
}

TEST_CASE("clients with affinity stay where they are while another backend starts slowly") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto servers = serve_all(net);
  Node node{net.node};
  const VipPolicy policy{.affinity_seconds = 60, .slow_start_seconds = 3};
  node.apply(Node::delta_of({}));
  node.allocate(allocation("web.marathon", "11.0.0.1"));
  node.add(with_policy(1, policy));
  CHECK(answers(net.client, "11.0.0.1:80", 3) == std::set<std::string>{"10.2.0.1:8080"});
  for (int i = 2; i <= 4; ++i) node.add(with_policy(i, policy));
  CHECK(node.wait_for_metric_at_least("muster_lb_starting_backends", 3));
  const auto slow_start_has_ended = [&] {
    CHECK(answers(net.client, "11.0.0.1:80", 3) == std::set<std::string>{"10.2.0.1:8080"});
    return node.metric("muster_lb_starting_backends") == 0;
  };
  CHECK(eventually(slow_start_has_ended, std::chrono::seconds{20}, std::chrono::milliseconds{5}));
  CHECK(answers(net.client, "11.0.0.1:80", 3) == std::set<std::string>{"10.2.0.1:8080"});
}

TEST_CASE("near backends are preferred, and others serve when there are none") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto servers = serve_all(net);
  BalancerOptions options;
  options.node_v4 = ip("10.2.0.254");
  Node node{net.node, options};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  const VipPolicy policy{.locality = VipPolicy::Locality::node};
  Task near = with_policy(1, policy);
  near.agent_addresses = {ip("10.2.0.254")};
  Task same_zone = with_policy(2, policy);
  same_zone.agent_zone = "r/z";
  const Task far = with_policy(3, policy);
  ClusterDelta delta;
  delta.complete = true;
  Agent here{
      .id = AgentId{"here"}, .hostname = "here", .addresses = {ip("10.2.0.254")}, .port = {}};
  here.zone = "r/z";
  delta.agents.push_back(added(here));
  node.apply(delta);
  for (const Task& one : {near, same_zone, far}) node.add(one);
  CHECK(answers(net.client, "11.0.0.1:80", 12) == std::set<std::string>{"10.2.0.1:8080"});
  node.remove(near);
  CHECK(eventually([&] {
    return answers(net.client, "11.0.0.1:80", 4) == std::set<std::string>{"10.2.0.2:8080"};
  }));
  node.remove(same_zone);
  CHECK(eventually([&] {
    return answers(net.client, "11.0.0.1:80", 4) == std::set<std::string>{"10.2.0.3:8080"};
  }));
}

TEST_CASE("strict rp_filter, wiped addresses and a flushed firewall take nobody's VIPs away") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  net.node.shell("for f in all c0 b0 lo; do sysctl -qw net.ipv4.conf.$f.rp_filter=1; done");
  const auto server = net.serve("10.2.0.1:8080");
  // A listener of the node's own at the port that the VIP has.
  const auto own =
      net.node.run([] { return std::make_unique<NameServer>(at("0.0.0.0:80"), "the node"); });
  const auto inside =
      net.client.run([] { return std::make_unique<NameServer>(at("10.1.0.2:8080"), "inside"); });
  BalancerOptions options;
  options.node_v4 = ip("10.2.0.254");
  Node node{net.node, options};
  Task local = task("2", {literal("11.0.0.2", 80)}, {"10.1.0.2:8080"});
  local.agent_addresses = {ip("10.2.0.254")};
  node.add(local);
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  const auto works = [&] {
    for (const Netns* from : {&net.client, &net.node}) {
      if (outcomes(*from, "11.0.0.1:80", 2) != std::set<std::string>{"10.2.0.1:8080"}) return false;
      if (outcomes(*from, "11.0.0.2:80", 2) != std::set<std::string>{"inside"}) return false;
    }
    return true;
  };
  CHECK(works());
  net.client.run([] { CHECK(ask_tcp(at("10.1.0.1:80")) == "the node"); });
  for (const std::string harm :
       {"for p in iptables iptables-legacy; do $p -F; $p -t nat -F; $p -X; done 2>/dev/null || "
        "true",
        "ip addr flush dev b0; ip addr add 10.2.0.254/24 dev b0; ip addr add fd00:2::fe/64 dev b0",
        "for d in b0 c0; do ip addr flush dev $d; done; ip addr add 10.1.0.1/24 dev c0; "
        "ip addr add 10.2.0.254/24 dev b0"}) {
    CAPTURE(harm);
    net.node.shell(harm);
    const auto began = std::chrono::steady_clock::now();
    CHECK(eventually(works));
    MESSAGE(harm.substr(0, 20) << "…: good after "
                               << std::chrono::duration_cast<std::chrono::milliseconds>(
                                      std::chrono::steady_clock::now() - began)
                                      .count()
                               << " ms");
  }
}

}  // namespace
}  // namespace muster::lb
