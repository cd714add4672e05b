// Participant::try_skip() must change nothing. Two participants receive the same random events, and
// only one of them skips elections. The pauses between the events outlast every timer.

#include <array>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "cluster/core/participant.hpp"

namespace muster::cluster {
namespace {

constexpr Duration kTick{500};
constexpr std::array kTicksBetweenEvents{0, 1, 1, 2, 4, 9, 25, 25, 70, 260, 1'100};

Endpoint endpoint_of(std::size_t peer) {
  return *Endpoint::parse("10.0.0." + std::to_string(peer + 1) + ":61420");
}

struct Candidate {
  Candidate(const std::string& observer, const LeaderOptions& options, TimePoint now)
      : participant{cluster, NodeId{"self"}, observer, false, {}, now, options} {}

  Cluster cluster{[] {
    ClusterOptions options;
    options.replicated = true;
    return options;
  }()};
  Participant participant;
};

class Comparison {
 public:
  Comparison(std::uint64_t seed, bool observes) : rng_{seed}, observer_{observes ? "auto" : "no"} {}

  void run_random_event() {
    switch (rng_.below(8)) {
      case 0:
        reach_ = !reach_;
        break;
      case 1:
        silent_peers_ = pick({0U, 0U, 1U, 2U});
        break;
      case 2:
        apply([this](Participant& one) {
          return one.superseded(members_, reach_, silent_peers_, now_);
        });
        break;
      case 3:
        apply([seed = endpoint_of(rng_.below(4))](Participant& one) {
          one.set_seeds({seed});
          return Steps{};
        });
        break;
      case 4:
        own_leader_ = random_leader();
        masters_respond_ = rng_.chance(70);
        break;
      default:
        change_member();
    }
    for (int i = kTicksBetweenEvents.at(rng_.below(kTicksBetweenEvents.size())); i > 0; --i) tick();
  }

  /// Replaces the members by live followers with these replica tags, which cannot be elected.
  void set_followers(const std::vector<std::string>& replicas) {
    members_.resize(replicas.size());
    for (std::size_t i = 0; i < replicas.size(); ++i) {
      members_[i].id = NodeId{"peer" + std::to_string(i)};
      members_[i].metadata = {{std::string{kObserverKey}, "no"},
                              {std::string{kReplicaKey}, replicas[i]}};
    }
    skipping_.participant.note_change();
  }
  void connect_master() {
    own_leader_ = {"one", "one:5050"};
    masters_respond_ = reach_ = true;
  }
  void set_silent_peers(unsigned count) { silent_peers_ = count; }
  void run_for(Duration time) {
    for (const TimePoint end = now_ + time; now_ < end;) tick();
  }
  ReplicaState replica_state() const {
    return parse_provenance(skipping_.participant.metadata().at(std::string{kReplicaKey}))->state;
  }

  std::size_t ticks = 0;
  std::size_t skipped = 0;

 private:
  template <class T>
  T pick(std::initializer_list<T> choices) {
    return std::data(choices)[rng_.below(choices.size())];
  }

  MesosLeader random_leader() {
    const std::string id = pick({"one", "one", "two", ""});
    return {id, id.empty() ? "" : id + ":5050"};
  }

  void change_member() {
    const std::size_t index = rng_.below(std::min<std::size_t>(members_.size() + 1, 4));
    if (index == members_.size()) members_.emplace_back();
    Member& member = members_[index];
    member.id = NodeId{"peer" + std::to_string(index)};
    member.endpoints = {endpoint_of(index)};
    member.epoch += rng_.chance(20) ? 1U : 0U;
    member.status = rng_.chance(75) ? MemberStatus::alive : MemberStatus::host_down;
    const auto state = static_cast<ReplicaState>(rng_.below(3));
    member.metadata = {{std::string{kRoleKey}, pick({"follower", "standby", "publisher"})},
                       {std::string{kReachKey}, pick({"yes", "yes", "no"})},
                       {std::string{kObserverKey}, pick({"auto", "auto", "no"})},
                       {std::string{kReplicaKey}, to_string(Provenance{state, random_leader()})}};
    skipping_.participant.note_change();
  }

  void tick() {
    now_ += kTick + Duration{pick({0, 0, 1})};
    ++ticks;
    const Steps steps = apply([this](Participant& one) {
      if (&one == &skipping_.participant && one.try_skip(reach_, silent_peers_, now_)) {
        ++skipped;
        return Steps{};
      }
      return one.decide(members_, reach_, silent_peers_, now_);
    });
    is_querying_ = is_querying_ || steps.query_leader;
    if (masters_respond_ && std::exchange(is_querying_, false)) {
      apply([this](Participant& one) { return one.leader_queried(own_leader_); });
    }
    const bool awaits_snapshot =
        reference_.participant.role() == Role::publisher && !reference_.cluster.leading();
    if (awaits_snapshot && reach_) send_snapshot();
  }

  void send_snapshot() {
    Observation snapshot;
    snapshot.snapshot = true;
    apply([&](Participant& one) {
      Steps steps;
      Cluster& cluster = &one == &skipping_.participant ? skipping_.cluster : reference_.cluster;
      if (one.admit(snapshot, own_leader_, now_, steps)) cluster.observe(snapshot, now_, {});
      while (cluster.busy()) cluster.advance(1, now_, {});
      return steps;
    });
  }

  /// Passes an event to both participants, and requires the same reaction.
  template <class Event>
  Steps apply(Event event) {
    Steps expected = event(reference_.participant);
    Steps actual = event(skipping_.participant);
    expected.former = actual.former = nullptr;
    const LeaderChoice& reference = reference_.participant.choice();
    const LeaderChoice& skipping = skipping_.participant.choice();
    if (actual != expected || skipping.state() != reference.state() ||
        skipping.conflicts() != reference.conflicts() || skipping.rivals() != reference.rivals()) {
      FAIL("the participants differ at tick ", ticks);
    }
    return expected;
  }

  Rng rng_;
  TimePoint now_{std::chrono::hours{1}};
  std::string observer_;
  LeaderOptions options_{.has_masters = observer_ == "auto", .has_seed_names = rng_.chance(50)};
  Candidate reference_{observer_, options_, now_};
  Candidate skipping_{observer_, options_, now_};
  std::vector<Member> members_;
  MesosLeader own_leader_ = random_leader();
  bool masters_respond_ = rng_.chance(70);
  bool is_querying_ = false;
  bool reach_ = false;
  unsigned silent_peers_ = 0;
};

TEST_CASE("skipped elections change no decision and delay no timer") {
  std::size_t ticks = 0;
  std::size_t skipped = 0;
  for (std::uint64_t seed = 0; seed < 60; ++seed) {
    CAPTURE(seed);
    Comparison comparison{seed, seed % 3 != 0};
    for (int event = 0; event < 20; ++event) comparison.run_random_event();
    ticks += comparison.ticks;
    skipped += comparison.skipped;
  }
  CHECK(skipped > ticks / 2);
}

TEST_CASE("a publisher's probation ends on time after its peers were silent") {
  Comparison comparison{1, true};
  comparison.set_followers(std::vector<std::string>(6, "outdated one one:5050"));
  comparison.connect_master();
  comparison.set_silent_peers(2);
  comparison.run_for(Duration{20'000});
  REQUIRE(comparison.replica_state() == ReplicaState::provisional);
  comparison.set_silent_peers(0);
  comparison.run_for(Duration{20'000});
  CHECK(comparison.replica_state() == ReplicaState::established);
}

TEST_CASE("the first election does not repeat the broadcast of a join") {
  const TimePoint now{std::chrono::hours{1}};
  Candidate node{"auto", {.has_masters = true}, now};
  CHECK_FALSE(node.participant.decide({}, false, 0, now).metadata.has_value());
}

}  // namespace
}  // namespace muster::cluster
