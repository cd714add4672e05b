#include <algorithm>
#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_policy_fixture.hpp"

/// Backends that refuse connections.
namespace muster::lb {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

/// Starts a concurrent client every 10 ms, each of which makes one connection.
class ClientStream {
 public:
  ClientStream(const Netns& from, const Endpoint& to)
      : thread_{[this, &from, to] {
          while (!stop_) {
            clients_.emplace_back([this, &from, to] {
              from.enter();
              const Attempt attempt = connect_tcp(to, seconds{20});
              ++(attempt.error == 0 ? succeeded : failed);
              if (attempt.repeats > 1) ++retransmitted_twice;
            });
            std::this_thread::sleep_for(milliseconds{10});
          }
        }} {}
  ~ClientStream() { stop(); }
  void stop() {
    stop_ = true;
    if (!thread_.joinable()) return;
    thread_.join();
    for (std::thread& client : clients_) client.join();
  }
  std::atomic<long> succeeded = 0;
  std::atomic<long> failed = 0;
  std::atomic<long> retransmitted_twice = 0;  ///< Clients that sent three or more SYNs.

 private:
  std::atomic<bool> stop_ = false;
  std::vector<std::thread> clients_;
  std::thread thread_;
};

TEST_CASE("no client is refused during a rolling restart of backends that are slow to listen") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("no SYN failover");
  Topology net;
  std::unique_ptr<NameServer> one = net.serve("10.2.0.1:8080");
  std::unique_ptr<NameServer> two = net.serve("10.2.0.2:8080");
  std::vector<std::string> events;
  BalancerOptions options;
  options.on_verdict = [&events](const std::string& what, const std::string& text) {
    events.push_back(what + ": " + text);
  };
  Node node{net.node, options};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  node.add(task("2", {literal("11.0.0.1", 80)}, {"10.2.0.2:8080"}));
  const auto restart = [&](std::unique_ptr<NameServer>& server, const std::string& endpoint) {
    CAPTURE(endpoint);
    // No client connects while the listener closes. The backend's kernel would reset a connection
    // that is established but not yet accepted, which no load balancer can prevent.
    server.reset();
    ClientStream clients{net.client, at("11.0.0.1:80")};
    std::this_thread::sleep_for(milliseconds{1500});  // simulates the startup time
    server = net.serve(endpoint);
    std::this_thread::sleep_for(milliseconds{600});
    clients.stop();
    CHECK(clients.failed.load() == 0);
    CHECK(clients.succeeded > 100);
    // The ejection takes effect before a refused client retransmits its SYN.
    CHECK(clients.retransmitted_twice.load() == 0);
  };
  restart(one, "10.2.0.1:8080");
  restart(two, "10.2.0.2:8080");
  CHECK(answers(net.client, "11.0.0.1:80", 20).size() == 2);
  CHECK(node.metric("muster_lb_ejected_backends") == 0);
  const auto lines = node.call([&events](Balancer&) { return events; });
  for (const std::string backend : {"10.2.0.1:8080", "10.2.0.2:8080"}) {
    CAPTURE(backend);
    const auto count_reports = [&](const char* kind, const char* text) {
      return std::ranges::count_if(lines, [&](const std::string& line) {
        return line.starts_with(kind) && contains_all(line, {"11.0.0.1:80/tcp", backend, text});
      });
    };
    CHECK(count_reports("ejected: ", "refused") == 1);
    CHECK(count_reports("back: ", "restored") == 1);
    // If two clients are refused before the probe runs, the daemon first reports a timeout.
    CHECK(count_reports("ejected: ", "timed out") <= 1);
  }
}

TEST_CASE("a backend that refuses one client is reported as refusing, not as timing out") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("no SYN failover");
  Topology net;
  const auto two = net.serve("10.2.0.2:8080");
  std::vector<std::string> events;
  BalancerOptions options;
  options.on_verdict = [&events](const std::string& what, const std::string& text) {
    events.push_back(what + ": " + text);
  };
  Node node{net.node, options};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  node.add(task("2", {literal("11.0.0.1", 80)}, {"10.2.0.2:8080"}));
  // These clients connect one at a time, so the probe has a second before the next SYN.
  CHECK(outcomes(net.client, "11.0.0.1:80", 20) == std::set<std::string>{"10.2.0.2:8080"});
  CHECK(node.wait_for_metric("muster_lb_ejected_backends", 1));
  const auto lines = node.call([&events](Balancer&) { return events; });
  REQUIRE(lines.size() == 1);
  CHECK(lines[0].starts_with("ejected: "));
  CHECK(contains_all(lines[0], {"11.0.0.1:80/tcp", "10.2.0.1:8080", "refused"}));
}

TEST_CASE("an unreachable backend host delays clients but fails no connection") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("no SYN failover");
  Topology net;
  const auto servers = serve_all(net);
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  for (int i = 1; i <= 2; ++i) node.add(with_policy(i, {}));
  // No host has these addresses.
  node.add(task("3", {named("web.marathon", 80)}, {"10.2.0.77:8080", "[fd00:2::77]:8080"}));
  // With bpf, host processes connect to the backend directly and get EHOSTUNREACH, so use a
  // forwarded client.
  const Netns& from = on_bpf() ? net.client : net.node;
  ClientStream clients{from, at("11.0.0.1:80")};
  ClientStream clients6{from, at("[fd01:c::1]:80")};
  CHECK(node.wait_for_metric("muster_lb_ejected_backends", 2));
  clients.stop();
  clients6.stop();
  CHECK(clients.failed == 0);
  CHECK(clients6.failed == 0);
}

TEST_CASE("if no backend of one family listens, its clients are refused immediately") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  const auto two = net.serve("10.2.0.2:8080");
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  for (int i = 1; i <= 2; ++i) node.add(with_policy(i, {}));
  const auto dial = [&] { return connect_tcp(at("[fd01:c::1]:80"), seconds{8}); };
  net.client.run([&] {
    CHECK(dial().error == ECONNREFUSED);  // before all backends have been probed
    for (int i = 0; i < 6; ++i) {
      const Attempt attempt = dial();
      CHECK(attempt.error == ECONNREFUSED);
      CHECK(attempt.repeats == 0);
    }
  });
  CHECK(answers(net.client, "11.0.0.1:80", 20).size() == 2);
  // A backend that starts listening is restored.
  const auto six = net.serve("[fd00:2::1]:8080");
  CHECK(eventually([&] {
    return outcomes(net.client, "[fd01:c::1]:80", 1) == std::set<std::string>{"[fd00:2::1]:8080"};
  }));
}

}  // namespace
}  // namespace muster::lb
