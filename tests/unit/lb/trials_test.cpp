#include "lb/core/trials.hpp"

#include <doctest/doctest.h>

#include "lb/core/vip_table.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;
using std::chrono::milliseconds;
using std::chrono::seconds;
using Outcome = Trials::Outcome;
using Due = std::vector<std::pair<Vip, Endpoint>>;

const Vip kVip = tcp("11.0.0.1:80");
const Endpoint kOne = at("10.0.0.1:80");
const Endpoint kTwo = at("10.0.0.2:80");
const Endpoint kThree = at("10.0.0.3:80");
const TimePoint kStart{std::chrono::hours{1}};

TEST_CASE("a backend that refuses is out until it answers, and is tried less and less often") {
  Trials trials;
  CHECK(trials.want(kVip, kOne));
  CHECK_FALSE(trials.want(kVip, kOne));
  CHECK_FALSE(trials.next());  // not by the clock
  REQUIRE(trials.take(kStart) == Due{{kVip, kOne}});
  CHECK(trials.take(kStart).empty());
  CHECK(trials.tried(kVip, kOne, Answer::refused, kStart) == Outcome::refuses);
  CHECK(trials.out() == 1);
  CHECK(trials.out(kVip).at(kOne).refuses);
  TimePoint now = kStart;
  int times = 0;
  while (now < kStart + std::chrono::hours{1}) {
    REQUIRE(trials.next());
    CHECK(*trials.next() - now >= Trials::kFirstPause);
    CHECK(*trials.next() - now <= Trials::kLongestPause);
    // What it misses is an eighth of the time that it has been out, or next to nothing.
    CHECK(*trials.next() - now <=
          std::max<Duration>(Trials::kFirstPause,
                             seconds{1} + std::chrono::duration_cast<Duration>(now - kStart) / 8));
    now = *trials.next();
    REQUIRE(trials.take(now) == Due{{kVip, kOne}});
    CHECK(trials.tried(kVip, kOne, times % 2 == 0 ? Answer::refused : Answer::none, now) ==
          Outcome::no_news);
    ++times;
  }
  CHECK(times < 200);
  now = *trials.next();
  trials.take(now);
  CHECK(trials.tried(kVip, kOne, Answer::yes, now) == Outcome::is_back);
  CHECK(trials.out() == 0);
  CHECK_FALSE(trials.knows(kVip));
  CHECK_FALSE(trials.next());
}

TEST_CASE("a backend that was silent is out until it answers, or has been silent for long") {
  for (const Answer answer : {Answer::none, Answer::unreachable}) {
    CAPTURE(static_cast<int>(answer));
    Trials trials;
    CHECK(trials.hold(kVip, kOne, kStart));
    CHECK_FALSE(trials.out(kVip).at(kOne).refuses);
    TimePoint now = kStart + seconds{10};
    Outcome outcome = Outcome::no_news;
    while (outcome == Outcome::no_news && now < kStart + 2 * Trials::kLongestSilence) {
      REQUIRE(trials.take(now).size() == 1);
      outcome = trials.tried(kVip, kOne, answer, now);
      if (outcome == Outcome::no_news) now = trials.next().value();
    }
    // A firewall may drop what we send; "no route to host" is the truth.
    CHECK((outcome == Outcome::is_back) == (answer == Answer::none));
    CHECK(now >= kStart + Trials::kLongestSilence);
  }
}

TEST_CASE("when one backend is back the others are tried at once") {
  Trials trials;
  for (const Endpoint& one : {kOne, kTwo, kThree}) trials.want(kVip, one);
  trials.take(kStart);
  for (const Endpoint& one : {kOne, kTwo, kThree}) {
    trials.tried(kVip, one, Answer::refused, kStart);
  }
  const TimePoint later = *trials.next();
  REQUIRE(trials.take(later).size() == 3);
  trials.tried(kVip, kOne, Answer::refused, later);
  CHECK(trials.tried(kVip, kTwo, Answer::yes, later) == Outcome::is_back);
  CHECK(trials.take(later) == Due{{kVip, kOne}});  // the third one still is
}

TEST_CASE("trials are bounded, and what comes of those of backends that left is ignored") {
  Trials trials;
  std::vector<Endpoint> all;
  for (std::uint32_t i = 0; i < Trials::kMaxKnown + 10; ++i) {
    const IpAddress::V4 octets{10, 0, static_cast<std::uint8_t>(i >> 8),
                               static_cast<std::uint8_t>(i)};
    all.push_back({IpAddress{octets}, port(80)});
    CHECK(trials.want(kVip, all.back()) == (i < Trials::kMaxKnown));
  }
  CHECK_FALSE(trials.hold(kVip, all.back(), kStart));
  const Due first = trials.take(kStart);
  CHECK(first.size() == Trials::kMaxUnderWay);
  CHECK(trials.take(kStart).empty());
  CHECK(trials.tried(kVip, first[0].second, Answer::refused, kStart) == Outcome::refuses);
  CHECK(trials.take(kStart).size() == 1);
  trials.retain(kVip, std::span{all}.subspan(1000));
  CHECK(trials.tried(kVip, first[1].second, Answer::refused, kStart) == Outcome::no_news);
  CHECK(trials.out() == 0);
  CHECK(trials.take(kStart).size() == Trials::kMaxUnderWay);
  trials.retain(kVip, {});
  CHECK_FALSE(trials.knows(kVip));
  CHECK(trials.want(kVip, kOne));
}

ClusterDelta tasks(std::vector<Change<Task>> changes) {
  ClusterDelta delta;
  delta.complete = true;
  delta.tasks = std::move(changes);
  return delta;
}
Task backend(const std::string& id, const Endpoint& where, VipPolicy policy = {}) {
  VipLabel label = literal("11.0.0.1", 80);
  label.policy = policy;
  return task(id, {label}, {to_string(where)});
}

/// Tries whatever is due; `listens` says who would answer.
struct Node {
  void settle(TimePoint now) {
    for (Due due = table.take_trials(now); !due.empty(); due = table.take_trials(now)) {
      for (const auto& [vip, one] : due) {
        tried.push_back(one);
        table.tried(vip, one, listens.contains(one) ? Answer::yes : Answer::refused, now);
      }
    }
  }
  std::set<Endpoint> taking() const {
    std::set<Endpoint> found;
    const auto service = table.desired(kVip);
    for (const Backend& one : service->backends) {
      if (one.weight > 0) found.insert(one.endpoint);
    }
    return found;
  }
  VipTable table;
  std::set<Endpoint> listens;
  std::vector<Endpoint> tried;
};

TEST_CASE("while one backend answers, those that refuse get nothing: a deploy without checks") {
  for (const bool eject : {true, false}) {
    CAPTURE(eject);
    Node node;
    const VipPolicy policy{.eject = eject};
    node.table.apply(tasks({added(backend("1", kOne, policy)), added(backend("2", kTwo, policy))}));
    node.listens = {kTwo};
    // One refusal is enough, and as many as there are do not make it rest.
    for (int i = 0; i < 20; ++i) node.table.failed(kVip, kOne, kStart);
    node.settle(kStart);
    CHECK(node.taking() == std::set{kTwo});
    // It needs 2 s to listen; then the other one restarts.
    TimePoint now = kStart;
    for (int steps = 0; node.taking() != std::set{kOne, kTwo}; ++steps) {
      REQUIRE(steps < 1000);
      if (now >= kStart + seconds{2}) node.listens.insert(kOne);
      REQUIRE(node.table.next());
      now = *node.table.next();
      node.table.advance(now);
      node.settle(now);
    }
    CHECK(now < kStart + milliseconds{2500});
    node.listens.erase(kTwo);
    node.table.failed(kVip, kTwo, now);
    node.settle(now);
    CHECK(node.taking() == std::set{kOne});
  }
}

TEST_CASE("where all refuse, one is left to say so, and one that comes anew takes its place") {
  Node node;
  std::vector<Change<Task>> all;
  std::vector<Endpoint> endpoints;
  for (int i = 1; i <= 40; ++i) {
    endpoints.push_back(at("10.0.0." + std::to_string(i) + ":80"));
    all.push_back(added(backend(std::to_string(i), endpoints.back())));
  }
  node.table.apply(tasks(std::move(all)));
  // The first client's refusal is enough to find out about all.
  node.table.failed(kVip, endpoints[20], kStart);
  node.settle(kStart);
  CHECK(node.tried.size() == 40);
  CHECK(node.taking().size() == 1);
  const Endpoint fresh = at("10.0.1.1:80");
  node.table.apply(tasks({added(backend("41", fresh))}));
  CHECK(node.taking() == std::set{fresh});
  // Where the others answer, only a few are troubled.
  Node healthy;
  healthy.table.apply(tasks({added(backend("1", kOne))}));
  for (const Endpoint& one : endpoints) {
    healthy.table.apply(tasks({added(backend("t" + to_string(one), one))}));
    healthy.listens.insert(one);
  }
  healthy.listens.erase(endpoints[20]);
  healthy.table.failed(kVip, endpoints[20], kStart);
  healthy.settle(kStart);
  CHECK(healthy.tried.size() == 1 + VipTable::kNeighbours);
  CHECK(healthy.taking().size() == 39);
}

TEST_CASE("a backend that refuses clients, and not us, rests as one that does not answer") {
  Node node;
  node.table.apply(tasks({added(backend("1", kOne)), added(backend("2", kTwo))}));
  node.listens = {kOne, kTwo};
  CHECK_FALSE(node.table.failed(kVip, kOne, kStart));
  node.settle(kStart);
  CHECK(node.taking() == std::set{kOne, kTwo});
  CHECK(node.table.failed(kVip, kOne, kStart));
  node.settle(kStart);
  CHECK(node.taking() == std::set{kTwo});
}

TEST_CASE("a backend that did not answer clients has to answer us before it gets others") {
  VipTable table;
  table.apply(tasks({added(backend("1", kOne)), added(backend("2", kTwo))}));
  const auto serves = [&] { return table.desired(kVip)->backends[0].weight > 0; };
  table.failed(kVip, kOne, kStart);
  REQUIRE(table.failed(kVip, kOne, kStart));
  for (const auto& [vip, one] : table.take_trials(kStart)) {
    table.tried(vip, one, Answer::unreachable, kStart + seconds{3});
  }
  REQUIRE(table.next() == kStart + Outliers::kFirstRest);
  TimePoint now = *table.next();
  CHECK(table.advance(now).empty());
  CHECK_FALSE(serves());
  for (int i = 0; i < 100; ++i) {
    REQUIRE(table.take_trials(now) == Due{{kVip, kOne}});
    CHECK(table.tried(kVip, kOne, Answer::unreachable, now) == Outcome::no_news);
    CHECK_FALSE(serves());
    now = table.next().value();
  }
  REQUIRE(table.take_trials(now).size() == 1);
  CHECK(table.tried(kVip, kOne, Answer::yes, now) == Outcome::is_back);
  CHECK(serves());
}

}  // namespace
}  // namespace muster::lb
