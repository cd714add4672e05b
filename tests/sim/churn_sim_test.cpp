#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/sim/seeds.hpp"
#include "tests/sim/streamed_master.hpp"

// Whole nodes and a master that only says what a real one says, while everything comes and goes.
using namespace muster;
using namespace std::chrono_literals;
using namespace muster::testing;

namespace {

/// What a busy day brings, at random, and after each bout everybody agrees with the master again.
class Churn {
 public:
  explicit Churn(std::uint64_t seed)
      : rng_{seed},
        whole_{kNodes, seed, seed % 3 == 1 ? agents() : nullptr},
        master_{kNodes, seed, seed % 4 == 0, whole_.net.now()} {
    whole_.net.check_false_deaths = false;
    if (seed % 2 == 0) whole_.records_a_turn = 3;
    for (int i = 0; i < 12; ++i) add();
    whole_.reach_of = [this](std::size_t i) {
      return master_.leads() && cut_ != i ? &master_ : nullptr;
    };
    whole_.after_turn = [this] { master_.on_timer(whole_.net.now()); };
    run(6s);
    REQUIRE(first().speakers().size() == (whole_.agent_of == nullptr ? 0 : 2));
  }

  void bout() {
    for (std::uint64_t deeds = 1 + rng_.below(8); deeds > 0; --deeds) {
      deed();
      run(Duration{rng_.below(1'500)});
    }
    come_back();
    wait(kAgreement, [this] { return agreed(); });
    CHECK_MESSAGE(agreed(), said_);
    // What is in doubt after a failover is settled soon after all agents are back. (One seed of
    // some 20,000 has an end that only a master knew which died before a node that polls asked it:
    // held for ten minutes, as it should be.)
    wait(kRecovery, [this] { return is_true(); });
    CHECK_MESSAGE(is_true(), said_, difference());
  }

 private:
  static constexpr unsigned kNodes = 4;
  /// After a burst of elections, the next one waits for the pause. The new publisher then keeps the
  /// record of a termination for up to 20 s.
  static constexpr Duration kAgreement = cluster::Election::kPause + Duration{20'000};
  static constexpr Duration kRecovery{60'000};
  static constexpr std::uint64_t kStorm = 10'000;  // packets in half a second, of all nodes

  /// Two of the nodes ask the agents beside them.
  Whole::AgentOf agents() {
    return [this](std::size_t i) -> std::optional<Observation> {
      if (i >= 2) return std::nullopt;
      return master_.of_agent(static_cast<unsigned>(i));
    };
  }
  template <class Condition>
  void wait(Duration limit, Condition condition) {
    for (Duration waited{0}; waited < limit && !condition(); waited += 500ms) run(500ms);
  }
  const cluster::Table& first() const { return whole_.seats.begin()->second->cluster.view(); }
  /// All views are one.
  bool agreed() const {
    return std::all_of(whole_.seats.begin(), whole_.seats.end(), [&](const auto& seat) {
      const auto& view = seat.second->cluster.view();
      return view.vip_records() == first().vip_records() && view.waiting() == 0 &&
             std::equal(view.tasks().begin(), view.tasks().end(), first().tasks().begin(),
                        first().tasks().end(), [](const auto& a, const auto& b) {
                          return a.first == b.first && *a.second == *b.second;
                        });
    });
  }
  bool is_true() const {
    std::set<TaskKey> seen;
    for (const auto& [key, task] : first().tasks()) seen.insert(key);
    return agreed() && seen == master_.tasks();
  }
  std::string difference() const {
    std::string out;
    const auto truth = master_.tasks();
    for (const auto& [key, task] : first().tasks()) {
      if (!truth.contains(key)) out += " too many: " + key.task.str();
    }
    for (const TaskKey& key : truth) {
      if (!first().tasks().contains(key)) out += " missing: " + key.task.str();
    }
    return out;
  }

  std::uint64_t packets() const {
    std::uint64_t sum = 0;
    for (unsigned i = 0; i < kNodes; ++i) sum += whole_.net.node(i).packets;
    return sum;
  }

  void run(Duration time) {
    // The state is written some seconds after it changed.
    for (; time > Duration{0}; time -= 500ms) {
      const std::uint64_t before = packets();
      whole_.run_for(std::min<Duration>(time, 500ms));
      REQUIRE_MESSAGE(packets() - before < kStorm, said_);
      for (auto& [i, seat] : whole_.seats) {
        if (rng_.chance(25)) disk_[i] = seat->cluster.save();
      }
      if (back_at_ && whole_.net.now() >= *back_at_) come_back();
    }
  }
  void say(const std::string& what) { said_ += what + "; "; }

  void deed() {
    const auto node = static_cast<unsigned>(rng_.below(kNodes));
    switch (rng_.below(10)) {
      case 0:
      case 1:
      case 2:
        return scale();
      case 3:
        say("kill " + std::to_string(node));
        whole_.kill(node);
        if (rng_.chance(50)) whole_.run_for(Duration{rng_.below(1'000)});
        return whole_.restart(node, disk_[node]);
      case 4:
        if (cut_) return;
        say("cut " + std::to_string(node));
        cut_ = node;
        whole_.net.cut([node](std::size_t a, std::size_t b) { return a == node || b == node; });
        return away();
      case 5:
      case 6:
        say("pause " + std::to_string(node));
        return whole_.net.pause(node, Duration{100 + rng_.below(4'000)});
      case 7:
        say("lose agent " + std::to_string(node));
        master_.lose_agent(node);
        return away();
      default:
        say("failover");
        return master_.fail_over(Duration{rng_.chance(50) ? 200 : rng_.below(5'000)});
    }
  }
  void away() { back_at_ = whole_.net.now() + Duration{100 + rng_.below(5'000)}; }
  void come_back() {
    back_at_.reset();
    cut_.reset();
    whole_.net.heal();
    for (unsigned agent = 0; agent < kNodes; ++agent) master_.find_agent(agent);
  }
  void add() {
    master_.add("n" + std::to_string(next_++), "app" + std::to_string(rng_.below(6)),
                static_cast<unsigned>(rng_.below(kNodes)));
  }
  void scale() {
    say("scale");
    for (std::uint64_t n = 1 + rng_.below(3); n > 0; --n) {
      const auto names = master_.names();
      if (rng_.chance(50) && names.size() > 4) {
        master_.remove(names[rng_.below(names.size())]);
      } else if (names.size() < 20) {
        add();
      }
    }
  }

  Rng rng_;
  Whole whole_;
  StreamedMaster master_;
  std::map<std::size_t, std::vector<std::byte>> disk_;
  std::optional<std::size_t> cut_;
  std::optional<TimePoint> back_at_;
  std::uint64_t next_ = 0;
  std::string said_;
};

}  // namespace

TEST_SUITE_BEGIN("cluster and gossip");

TEST_CASE("whatever comes and goes at random, everybody agrees with the master again") {
  gossip::sim::for_seeds(1, 20, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Churn churn{seed};
    for (int i = 0; i < 6; ++i) churn.bout();
  });
}

TEST_SUITE_END();
