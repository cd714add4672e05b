#include <arpa/inet.h>
#include <fstream>
#include <map>
#include <netinet/in.h>
#include <set>
#include <string>
#include <sys/socket.h>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_policy_fixture.hpp"
#include "tests/support/test_folder.hpp"

/// Clients that stay with their backend.
namespace muster::lb {
namespace {

/// Clients by the dozen: the source address is what counts.
void add_clients(const Topology& net) {
  for (int i = 3; i <= 30; ++i) {
    net.client.shell("ip addr add 10.1.0." + std::to_string(i) + "/24 dev eth0");
  }
}

TEST_CASE("by source hash a client stays with its backend, and only who must moves") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto servers = serve_all(net);
  add_clients(net);
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  const VipPolicy policy{.spread = VipPolicy::Spread::source_hash};
  for (int i = 1; i <= 4; ++i) node.add(with_policy(i, policy));
  const auto choices = [&] {
    std::map<int, std::string> found;
    for (int i = 2; i <= 30; ++i) {
      net.client.shell("ip route replace default via 10.1.0.1 src 10.1.0." + std::to_string(i));
      const auto names = answers(net.client, "11.0.0.1:80", 3);
      CHECK(names.size() == 1);
      found[i] = *names.begin();
    }
    return found;
  };
  const auto before = choices();
  std::set<std::string> used;
  for (const auto& [client, name] : before) used.insert(name);
  CHECK(used.size() >= 3);
  CHECK(answers(net.client, "[fd01:c::1]:80", 6).size() == 1);
  node.remove(with_policy(2, policy));
  CHECK(
      eventually([&] { return !answers(net.client, "11.0.0.1:80", 1).contains("10.2.0.2:8080"); }));
  const auto after = choices();
  int moved = 0;
  for (const auto& [client, name] : before) {
    CHECK(after.at(client) != "10.2.0.2:8080");
    if (name != "10.2.0.2:8080" && after.at(client) != name) ++moved;
  }
  MESSAGE(moved << " of " << before.size() << " clients moved needlessly");
  CHECK(moved <= 10);
}

TEST_CASE("with affinity a client stays, and moves when its backend takes no more connections") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto servers = serve_all(net);
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  const VipPolicy policy{.affinity_seconds = 60};
  std::map<std::string, Task> tasks;
  for (int i = 1; i <= 4; ++i) {
    tasks.emplace("10.2.0." + std::to_string(i) + ":8080", with_policy(i, policy));
    node.add(with_policy(i, policy));
  }
  for (const Netns* from : {&net.client, &net.node}) {
    CHECK(answers(*from, "11.0.0.1:80", 12).size() == 1);
    CHECK(answers(*from, "[fd01:c::1]:80", 12).size() == 1);
  }
  for (int round = 0; round < 3; ++round) {
    const std::string mine = *answers(net.client, "11.0.0.1:80", 1).begin();
    node.remove(tasks.at(mine));
    tasks.erase(mine);
    std::string next;
    CHECK(eventually([&] {
      next = *answers(net.client, "11.0.0.1:80", 1).begin();
      return next != mine;
    }));
    CHECK(answers(net.client, "11.0.0.1:80", 12) == std::set{next});
  }
  if (!on_ipvs()) CHECK(node.wait_for_metric_at_least("muster_lb_affinity_clients_moved_total", 3));
}

TEST_CASE("with affinity a container stays with one of its own node's tasks, too") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  Node node{net.node};
  std::vector<std::unique_ptr<NameServer>> servers;
  for (const std::string number : {"1", "2", "3", "4"}) {
    const std::string endpoint = "10.2.0.254:808" + number;
    servers.push_back(
        net.node.run([&] { return std::make_unique<NameServer>(at(endpoint), number); }));
    for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
      VipLabel label = literal("11.0.0.1", 80, protocol);
      label.policy.affinity_seconds = 60;
      node.add(task(number + std::string{to_string(protocol)}, {label}, {endpoint}));
    }
  }
  for (const Netns* from : {&net.client, &net.node}) {
    CAPTURE((from == &net.client ? "container" : "node"));
    CHECK(answers(*from, "11.0.0.1:80", 12).size() == 1);
    CHECK(from->run([] {
      std::set<std::string> names;
      for (int i = 0; i < 12; ++i) names.insert(backend_name(ask_udp(at("11.0.0.1:80"))));
      return names.size();
    }) == 1);
  }
}

TEST_CASE("65,536 clients with affinity are remembered, and more are balanced as without") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("only memory limits the number of clients");
  Topology net;
  const auto servers = serve_all(net);
  add_clients(net);
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1"));
  for (int i = 1; i <= 4; ++i) node.add(with_policy(i, {.affinity_seconds = 600}));
  const testing::TestFolder folder;
  const std::string file = (folder.path() / "clients").string();
  {
    std::ofstream out{file};
    out << "flush map ip muster affinity_tcp\nadd element ip muster affinity_tcp {\n";
    for (int i = 0; i < 65'535; ++i) {
      out << "10.9." << i / 256 << '.' << i % 256
          << " . 11.0.0.9 . 80 timeout 10m : 10.2.0.1 . 8080,\n";
    }
    out << "}\n";
  }
  REQUIRE(net.node.shell("nft -f " + file + " 2>&1 || true") == "");
  const auto backends = [&](const char* client) {
    net.client.shell("ip route replace default via 10.1.0.1 src 10.1.0." + std::string{client});
    return answers(net.client, "11.0.0.1:80", 40).size();
  };
  CHECK(backends("3") == 1);
  CHECK(backends("4") == 4);
  CHECK(backends("3") == 1);
}

/// What the kernel still knows of clients of VIPs with affinity: nft's elements, IPVS's templates.
std::string remembered(const Topology& net) {
  return net.node.shell(on_ipvs()
                            ? "tail -n +2 /proc/net/ip_vs_conn"
                            : "nft list map ip muster affinity_udp | grep -F expires || true");
}

std::string ask_udp_from(const Endpoint& client) {
  const Socket socket = Socket::udp_bound(client);
  sockaddr_in vip{};
  vip.sin_family = AF_INET;
  vip.sin_port = htons(80);
  REQUIRE(::inet_pton(AF_INET, "11.0.0.1", &vip.sin_addr) == 1);
  REQUIRE(::connect(socket.fd(), reinterpret_cast<const sockaddr*>(&vip), sizeof vip) == 0);
  return backend_name(ask(socket));
}

TEST_CASE("affinity holds for udp, and a client that was away for longer is balanced anew") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto servers = serve_all(net);
  add_clients(net);
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1"));
  const VipPolicy policy{.affinity_seconds = 10};
  for (int i = 1; i <= 4; ++i) node.add(with_policy(i, policy, Protocol::udp));
  // There the time begins anew while any of the client's flows is known, by default for 5 minutes.
  if (on_ipvs()) net.node.shell("ipvsadm --set 0 0 1");
  // All of them twice within those 10 s, also on a slow machine.
  int port = 20'000;
  const auto ask_as = [&](int client) {
    const std::string address = "10.1.0." + std::to_string(client) + ":";
    std::set<std::string> names;
    net.client.run([&] {
      for (int i = 0; i < 4; ++i) {
        const Endpoint from = at((address + std::to_string(++port)).c_str());
        names.insert(ask_udp_from(from));
      }
    });
    CHECK(names.size() == 1);
    return *names.begin();
  };
  std::map<int, std::string> before;
  for (int i = 2; i <= 30; ++i) before[i] = ask_as(i);
  CHECK(remembered(net) != "");
  for (const auto& [client, name] : before) CHECK(ask_as(client) == name);
  CHECK(eventually([&] { return remembered(net).empty(); }));
  // A source port that comes again is the same flow, as long as conntrack knows it.
  net.node.shell("conntrack -F 2>/dev/null || true");
  // The other way round: IPVS has no chance in it.
  int moved = 0;
  for (int i = 30; i >= 2; --i) moved += ask_as(i) == before.at(i) ? 0 : 1;
  CHECK(moved > 0);
}

}  // namespace
}  // namespace muster::lb
