#include <algorithm>
#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_policy_fixture.hpp"

/// Backends whose machine says that nobody listens.
namespace muster::lb {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

/// A new client every 10 ms, each with one connection. None waits for another.
class Stream {
 public:
  Stream(const Netns& from, const Endpoint& to)
      : thread_{[this, &from, to] {
          while (!stop_) {
            clients_.emplace_back([this, &from, to] {
              from.enter();
              ++(connect_tcp(to, seconds{20}).error == 0 ? good : bad);
            });
            std::this_thread::sleep_for(milliseconds{10});
          }
        }} {}
  ~Stream() { end(); }
  void end() {
    stop_ = true;
    if (!thread_.joinable()) return;
    thread_.join();
    for (std::thread& client : clients_) client.join();
  }
  std::atomic<long> good = 0;
  std::atomic<long> bad = 0;

 private:
  std::atomic<bool> stop_ = false;
  std::vector<std::thread> clients_;
  std::thread thread_;
};

TEST_CASE("backends that restart one after another refuse nobody, though they are slow to listen") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("no SYN failover");
  Topology net;
  std::unique_ptr<NameServer> one = net.serve("10.2.0.1:8080");
  std::unique_ptr<NameServer> two = net.serve("10.2.0.2:8080");
  std::vector<std::string> told;
  BalancerOptions options;
  options.on_verdict = [&told](const std::string& what, const std::string& text) {
    told.push_back(what + ": " + text);
  };
  Node node{net.node, options};
  node.add(task("1", {literal("11.0.0.1", 80)}, {"10.2.0.1:8080"}));
  node.add(task("2", {literal("11.0.0.1", 80)}, {"10.2.0.2:8080"}));
  Stream clients{net.client, at("11.0.0.1:80")};
  const auto restart = [&](std::unique_ptr<NameServer>& server, const std::string& endpoint) {
    server.reset();
    std::this_thread::sleep_for(milliseconds{1500});  // it loads what it needs
    server = net.serve(endpoint);
    std::this_thread::sleep_for(milliseconds{600});
  };
  restart(one, "10.2.0.1:8080");
  restart(two, "10.2.0.2:8080");
  clients.end();
  CHECK(clients.bad == 0);
  CHECK(clients.good > 200);
  CHECK(answers(net.client, "11.0.0.1:80", 20).size() == 2);
  CHECK(node.metric("muster_lb_ejected_backends") == 0);
  const auto lines = node.call([&told](Balancer&) { return told; });
  for (const char* kind : {"ejected: ", "back: "}) {
    for (const char* backend : {"10.2.0.1:8080", "10.2.0.2:8080"}) {
      CAPTURE(kind);
      CAPTURE(backend);
      CHECK(std::ranges::count_if(lines, [&](const std::string& line) {
              return line.starts_with(kind) && contains_all(line, {"11.0.0.1:80/tcp", backend});
            }) == 1);
    }
  }
  for (const std::string& line : lines) {
    if (line.starts_with("ejected: ")) CHECK(contains_all(line, {"refused"}));  // not a timeout
  }
}

TEST_CASE("a machine that is not there costs clients time, and none its connection") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPVS("no SYN failover");
  Topology net;
  const auto servers = serve_all(net);
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  for (int i = 1; i <= 2; ++i) node.add(with_policy(i, {}));
  // Nobody has these addresses: no machine answers for them.
  node.add(task("3", {named("web.marathon", 80)}, {"10.2.0.77:8080", "[fd00:2::77]:8080"}));
  // The kernel tells its own sockets at once that there is no way; with bpf it has them dial the
  // backend itself.
  const Netns& from = on_bpf() ? net.client : net.node;
  Stream clients{from, at("11.0.0.1:80")};
  Stream clients6{from, at("[fd01:c::1]:80")};
  CHECK(eventually([&] { return node.metric("muster_lb_ejected_backends") == 2; }));
  clients.end();
  clients6.end();
  CHECK(clients.bad == 0);
  CHECK(clients6.bad == 0);
}

TEST_CASE("where no backend of a family listens, clients hear so at once and take the other one") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto one = net.serve("10.2.0.1:8080");
  const auto two = net.serve("10.2.0.2:8080");
  Node node{net.node};
  node.allocate(allocation("web.marathon", "11.0.0.1", "fd01:c::1"));
  for (int i = 1; i <= 2; ++i) node.add(with_policy(i, {}));
  const auto dial = [&] { return connect_tcp(at("[fd01:c::1]:80"), seconds{8}); };
  net.client.run([&] {
    CHECK(dial().error == ECONNREFUSED);  // before it is known of all
    for (int i = 0; i < 6; ++i) {
      const Attempt attempt = dial();
      CHECK(attempt.error == ECONNREFUSED);
      CHECK(attempt.repeats == 0);
    }
  });
  CHECK(answers(net.client, "11.0.0.1:80", 20).size() == 2);
  // One that begins to listen is found.
  const auto six = net.serve("[fd00:2::1]:8080");
  CHECK(eventually([&] {
    return answers(net.client, "[fd01:c::1]:80", 1) == std::set<std::string>{"[fd00:2::1]:8080"};
  }));
}

}  // namespace
}  // namespace muster::lb
