// A queueing model of one VIP. Each client node runs the real rule and the real slot table.

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <map>
#include <vector>

#include <doctest/doctest.h>

#include "lb/core/least_connections.hpp"
#include "tests/support/lb_samples.hpp"
#include "tests/support/seeds.hpp"

namespace muster::lb {
namespace {

using namespace testing;

constexpr std::size_t kWorkers = 4;
constexpr double kWorkSeconds = 0.04;
constexpr double kTimeoutSeconds = 2;

enum class Algorithm : std::uint8_t { random, exact, sampled };

struct Scenario {
  std::vector<double> slowness = {1, 1, 1, 1, 1};
  std::size_t nodes = 1;
  double load = 0;              // of the capacity of healthy backends
  std::size_t clients = 0;      // instead of `load`: each reconnects when its connection ends
  double lifetime_seconds = 0;  // of pooled connections, which start on the first two backends
};

struct Totals {
  double connections = 0;
  double seconds = 0;
  double timeouts = 0;
  double to_last_backend = 0;
  double updates = 0;
  double mean() const { return seconds / connections; }
  double failed() const { return timeouts / connections; }
};

class Model {
 public:
  Model(Scenario initial, Algorithm algorithm, std::uint64_t seed)
      : scenario{std::move(initial)},
        algorithm_{algorithm},
        rng_{seed},
        workers_(scenario.slowness.size()) {
    for (std::size_t i = 0; i < workers_.size(); ++i) {
      service_.backends.push_back({{ip("10.0.0.1"), port(i + 1)}, 1});
    }
    nodes_.assign(scenario.nodes, {LeastConnections{service_}, fit_slots({}, service_.backends),
                                   std::vector<std::vector<double>>(workers_.size())});
    for (ClientNode& node : nodes_) schedule(uniform(), [this, &node] { sample(node); });
    for (std::size_t i = 0; i < scenario.clients; ++i) connect(nodes_[i % nodes_.size()]);
    if (scenario.clients == 0) arrive();
  }

  Totals run(double seconds) {
    totals_ = {};
    for (const double end = now_ + seconds; now_ < end;) {
      const auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
    }
    return totals_;
  }

  double busiest_to_mean() const {
    std::vector<std::size_t> open(workers_.size());
    for (const ClientNode& node : nodes_) {
      for (std::size_t i = 0; i < open.size(); ++i) open[i] += node.starts[i].size();
    }
    return static_cast<double>(std::ranges::max(open) * open.size()) /
           static_cast<double>(scenario.clients);
  }

  Scenario scenario;

 private:
  struct ClientNode {
    LeastConnections rule;
    Slots slots;
    std::vector<std::vector<double>> starts;  // of the open connections, by backend
    std::uint64_t attempts = 0;
  };

  double uniform() { return std::ldexp(static_cast<double>(rng_.next() >> 11U), -53); }
  double exponential(double mean) { return -mean * std::log(1 - uniform()); }
  void schedule(double delay, std::function<void()> action) {
    events_.emplace(now_ + delay, std::move(action));
  }

  void arrive() {
    connect(nodes_[rng_.below(nodes_.size())]);
    const double capacity = static_cast<double>(workers_.size() * kWorkers) / kWorkSeconds;
    schedule(exponential(1 / (scenario.load * capacity)), [this] { arrive(); });
  }

  std::size_t choose(const ClientNode& node) {
    if (scenario.lifetime_seconds > 0 && now_ == 0) return rng_.below(2);
    if (algorithm_ != Algorithm::exact)
      return node.slots[rng_.below(node.slots.size())].port.number() - 1U;
    std::size_t best = node.attempts % workers_.size();
    for (std::size_t i = 1; i < workers_.size(); ++i) {
      const std::size_t other = (node.attempts + i) % workers_.size();
      if (node.starts[other].size() < node.starts[best].size()) best = other;
    }
    return best;
  }

  double serve(std::size_t backend) {
    if (scenario.lifetime_seconds > 0) return exponential(scenario.lifetime_seconds);
    double& free_at = *std::ranges::min_element(workers_[backend]);
    if (free_at < now_ + kTimeoutSeconds) {
      free_at = std::max(free_at, now_) + exponential(kWorkSeconds * scenario.slowness[backend]);
    }
    return std::min(free_at - now_, kTimeoutSeconds);
  }

  void connect(ClientNode& node) {
    const std::size_t backend = choose(node);
    const double duration = serve(backend);
    ++node.attempts;
    node.starts[backend].push_back(now_);
    totals_.connections += 1;
    totals_.seconds += duration;
    totals_.timeouts += duration >= kTimeoutSeconds ? 1 : 0;
    totals_.to_last_backend += backend + 1 == workers_.size() ? 1 : 0;
    schedule(duration, [this, &node, backend, start = now_] {
      node.starts[backend].erase(std::ranges::find(node.starts[backend], start));
      if (scenario.clients > 0) connect(node);
    });
  }

  void sample(ClientNode& node) {
    if (algorithm_ != Algorithm::sampled) return;
    schedule(0.5, [this, &node] { sample(node); });
    ConnectionSample seen{node.attempts};
    for (std::size_t i = 0; i < workers_.size(); ++i) {
      auto& ages = seen.ages_seconds[service_.backends[i].endpoint];
      for (const double start : node.starts[i])
        ages.push_back(static_cast<std::uint16_t>(now_ - start));
    }
    if (!node.rule.update(seen, Duration{500})) return;
    Service weighted = service_;
    node.rule.weigh(weighted);
    node.slots =
        fit_slots({node.slots.begin(), node.slots.end()}, weighted.backends, weighted.slot_count);
    totals_.updates += 1;
  }

  Algorithm algorithm_;
  Rng rng_;
  Service service_{.vip = tcp("11.0.0.1:80")};
  std::vector<std::array<double, kWorkers>> workers_;  // when each is free
  std::vector<ClientNode> nodes_;
  std::multimap<double, std::function<void()>> events_;
  double now_ = 0;
  Totals totals_;
};

/// The totals include the start, at which the rule knows nothing.
void compare(const Scenario& scenario, Algorithm peer,
             const std::function<void(const Totals&, const Totals&)>& check) {
  for_each_seed(2, [&](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    check(Model{scenario, Algorithm::sampled, seed}.run(60), Model{scenario, peer, seed}.run(60));
  });
}

TEST_CASE("least_connections simulation: clients avoid a slow backend") {
  Scenario scenario{.slowness = {1, 1, 1, 1, 6}, .load = 0.45};
  CHECK(Model{scenario, Algorithm::random, 1}.run(20).failed() > 0.15);
  double limit = 1.5;
  SUBCASE("one client node") {}
  SUBCASE("ten client nodes") {
    scenario.nodes = 10;
    limit = 1;
  }
  compare(scenario, Algorithm::exact, [limit](const Totals& rule, const Totals& exact) {
    CHECK(rule.failed() < 0.01);
    CHECK(rule.mean() / exact.mean() <= limit);
  });
}

TEST_CASE("least_connections simulation: waiting clients on many nodes avoid a slow backend") {
  compare({.slowness = {1, 1, 1, 5}, .nodes = 20, .clients = 20}, Algorithm::exact,
          [](const Totals& rule, const Totals& exact) {
            CHECK(rule.connections / exact.connections > 2);
          });
}

TEST_CASE("least_connections simulation: few connections reach a backend that hangs") {
  for (const std::size_t nodes : {1U, 20U}) {
    compare({.slowness = {1, 1, 1, 1, 1e5}, .nodes = nodes, .load = 0.45}, Algorithm::exact,
            [](const Totals& rule, const Totals&) { CHECK(rule.failed() < 0.03); });
  }
}

TEST_CASE("least_connections simulation: equal backends do not oscillate") {
  for (const Scenario& scenario :
       {Scenario{.load = 0.8}, {.nodes = 20, .load = 0.8}, {.load = 0.95}}) {
    compare(scenario, Algorithm::random, [](const Totals& rule, const Totals& random) {
      CHECK(rule.failed() < 0.001);
      CHECK(rule.mean() / random.mean() <= 1.1);
    });
  }
}

TEST_CASE("least_connections simulation: a backend that fails quickly does not take over") {
  compare({.slowness = {1, 1, 1, 0.02}, .load = 0.5}, Algorithm::exact,
          [](const Totals& rule, const Totals& exact) {
            CHECK(rule.to_last_backend / rule.connections < 0.4);
            CHECK(rule.to_last_backend < exact.to_last_backend);
          });
}

TEST_CASE("least_connections simulation: a recovered backend takes its part of a rising load") {
  for_each_seed(2, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Model model{{.slowness = {1, 1, 1, 1, 6}, .load = 0.45}, Algorithm::sampled, seed};
    model.run(30);
    model.scenario = {.load = 0.85};
    const Totals totals = model.run(30);
    CHECK(totals.failed() < 0.01);
    CHECK(totals.to_last_backend / totals.connections > 0.12);
  });
}

TEST_CASE("least_connections simulation: connection pools even out after a scale-up") {
  for_each_seed(2, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    for (const std::size_t nodes : {1U, 20U}) {
      Model model{
          {.slowness = {1, 1, 1, 1}, .nodes = nodes, .clients = 400, .lifetime_seconds = 60},
          Algorithm::sampled,
          seed};
      model.run(60);
      CHECK(model.busiest_to_mean() < 1.25);  // it starts at 2, and `random` reaches 1.4
      model.run(60);
      CHECK(model.busiest_to_mean() < 1.15);
    }
  });
}

TEST_CASE(
    "least_connections simulation: light traffic to equal backends rarely changes the kernel") {
  compare({.load = 0.02}, Algorithm::random,
          [](const Totals& rule, const Totals&) { CHECK(rule.updates <= 20); });
}

}  // namespace
}  // namespace muster::lb
