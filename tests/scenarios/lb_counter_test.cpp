#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_fixture.hpp"

/// Connection counters while backends change.
namespace muster::lb {
namespace {

std::uint64_t counted_connections(Node& node) {
  const auto vips = node.call([](Balancer& balancer) { return balancer.vips(); });
  return vips.empty() ? 0 : vips.front().connections;
}

TEST_CASE("a rolling deployment loses no connection counts") {
  MUSTER_NEEDS_NETNS();
  std::string vip = "11.0.0.1:80";
  std::string host = "10.2.0.1:";
  SUBCASE("IPv4") {}
  SUBCASE("IPv6") {
    vip = "[fd01:c::1]:80";
    host = "[fd00:2::1]:";
  }
  constexpr int kInstances = 3;
  constexpr int kReplacements = 6;
  constexpr std::uint64_t kConnectionsPerStep = 20;
  const Topology net;
  std::vector<std::unique_ptr<NameServer>> servers;
  std::vector<Task> tasks;
  for (int i = 0; i < kInstances + kReplacements; ++i) {
    const std::string endpoint = host + std::to_string(8000 + i);
    servers.push_back(net.serve(endpoint));
    tasks.push_back(
        task(std::to_string(i), {literal(at(vip).address.to_string(), 80)}, {endpoint}));
  }
  Node node{net.node};
  for (std::size_t i = 0; i < kInstances; ++i) node.add(tasks[i]);
  for (std::size_t i = 0; i < kReplacements; ++i) {
    // With the bpf driver, the node's connections and the client's have separate counters.
    for (const Netns* caller : {&net.node, &net.client}) {
      caller->run([&] {
        for (std::uint64_t n = 0; n < kConnectionsPerStep / 2; ++n) {
          REQUIRE(ask_tcp(at(vip)).starts_with(host));
        }
      });
    }
    if (i == 2) counted_connections(node);  // some slots are read before they are removed
    node.add(tasks[i + kInstances]);
    node.remove(tasks[i]);
  }
  constexpr std::uint64_t kTotal = kReplacements * kConnectionsPerStep;
  CHECK(eventually([&] { return counted_connections(node) >= kTotal; }));
  // On an overloaded machine, a SYN is retransmitted, and the daemon may be too late to see that.
  const auto retransmitted = node.metric("muster_lb_unanswered_connections_total");
  CHECK(counted_connections(node) <= kTotal + static_cast<std::uint64_t>(retransmitted));
}

}  // namespace
}  // namespace muster::lb
