#include <algorithm>
#include <numeric>

#include <doctest/doctest.h>

#include "tests/sim/cluster.hpp"

// Cluster-wide queries.
using namespace muster;
using namespace muster::gossip;
using namespace std::chrono_literals;
using sim::Cluster;
using sim::NetworkOptions;

namespace {

std::vector<Cluster::Index> all_except(const Cluster& cluster, Cluster::Index self) {
  std::vector<Cluster::Index> all(cluster.size());
  std::iota(all.begin(), all.end(), Cluster::Index{0});
  std::erase(all, self);
  return all;
}

/// Returns a response of the given size that repeats the node's number.
std::string response_text(Cluster::Index node, std::size_t bytes) {
  std::string text;
  while (text.size() < bytes) text += std::to_string(node) + ' ';
  text.resize(bytes);
  return text;
}

std::size_t count_results(const Cluster& cluster, Heard result) {
  const auto& outcomes = cluster.node(0).outcomes;
  REQUIRE(outcomes.size() == 1);
  return static_cast<std::size_t>(
      std::ranges::count(outcomes.front().answers, result, &NodeAnswer::heard));
}

}  // namespace

TEST_SUITE_BEGIN("gossip/sim");

TEST_CASE("short and long query responses arrive from all nodes despite 10% packet loss") {
  for (const std::size_t bytes : {std::size_t{0}, std::size_t{40}, std::size_t{60'000}}) {
    CAPTURE(bytes);
    NetworkOptions network;
    network.loss_percent = 10;
    network.duplicate_percent = 5;
    network.late_percent = 5;
    Cluster cluster{60, 5, network};
    std::size_t computed = 0;
    cluster.answer = [&](Cluster::Index node, const std::string& query) {
      CHECK(query == "which");
      ++computed;
      return std::optional{response_text(node, bytes)};
    };
    cluster.start_warm();
    cluster.run_for(1s);
    REQUIRE(cluster.ask(0, all_except(cluster, 0), {"which", 64'000, 20s}));
    const auto elapsed =
        cluster.run_until([&] { return !cluster.node(0).outcomes.empty(); }, Duration{20'000});
    REQUIRE(elapsed);
    MESSAGE(bytes, " bytes from each of 59 nodes: ", elapsed->count(), " ms");
    CHECK(count_results(cluster, Heard::answer) == 59);
    for (const NodeAnswer& answer : cluster.node(0).outcomes.front().answers) {
      CHECK(answer.text == response_text(*cluster.find(answer.node), bytes));
    }
    CHECK(computed == 59);  // computed once per node, despite retries
    CHECK(cluster.false_deaths() == 0);
    CHECK(cluster.largest_datagram() <= kMaxDatagram);
  }
}

TEST_CASE(
    "a query distinguishes silent nodes, unknown queries and oversized responses within its "
    "timeout") {
  Cluster cluster{12, 6};
  cluster.answer = [](Cluster::Index node, const std::string&) -> std::optional<std::string> {
    if (node == 3) return std::nullopt;
    return response_text(node, node == 4 ? 101 : 100);
  };
  cluster.start_warm();
  cluster.run_for(1s);
  cluster.unhealthy = {5, 6};
  cluster.cut([](Cluster::Index from, Cluster::Index to) { return from == 0 && to == 5; });
  cluster.pause(6, 1h);
  REQUIRE(cluster.ask(0, all_except(cluster, 0), {"which", 100, 300ms}));
  CHECK(cluster.run_until([&] { return !cluster.node(0).outcomes.empty(); }, 400ms));
  CHECK(count_results(cluster, Heard::answer) == 7);
  CHECK(count_results(cluster, Heard::silence) == 2);
  CHECK(count_results(cluster, Heard::unknown) == 1);
  CHECK(count_results(cluster, Heard::too_long) == 1);
}

TEST_CASE("a query above the concurrency limit is refused") {
  Cluster cluster{3, 7};
  cluster.start_warm();
  cluster.run_for(1s);
  cluster.pause(1, 1h);
  for (std::size_t i = 0; i < kMaxAsked; ++i) CHECK(cluster.ask(0, {1}, {"which", 100, 200ms}));
  CHECK_FALSE(cluster.ask(0, {1}, {"which", 100, 200ms}));
  cluster.run_for(250ms);
  CHECK(cluster.node(0).outcomes.size() == kMaxAsked);
  CHECK(cluster.ask(0, {2}, {"which", 100, 200ms}));
  cluster.run_for(10ms);
  CHECK(cluster.node(0).outcomes.size() == kMaxAsked + 1);
}

TEST_CASE("a node that switches to another response midway is not queried again") {
  const NodeUid other{1, 2};
  const TimePoint now{1h};
  Asker asker{7};
  Outbox out;
  const auto number =
      asker.ask({"which", 64'000, 5s}, {{other, *Endpoint::parse("10.0.0.2:1")}}, now);
  REQUIRE(number);
  asker.work(now, out);
  CHECK(out.messages.size() == 1);
  asker.on_tell(other, Tell{.number = *number, .edition = 1, .part = 0, .parts = 30, .text = "a"});
  asker.work(now, out);
  CHECK(out.messages.size() == 30);
  asker.on_tell(other, Tell{.number = *number, .edition = 2, .part = 0, .parts = 50, .text = "b"});
  asker.work(now, out);
  CHECK(out.messages.size() == 30);
  const auto outcomes = asker.take_outcomes();
  REQUIRE(outcomes.size() == 1);
  CHECK(outcomes.front().answers.front().heard == Heard::silence);
  CHECK_FALSE(asker.next_deadline());
}
