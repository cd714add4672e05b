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
/// An election follows each change anyway. At this pace, it cannot hide a missing short deadline.
constexpr Duration kFastTick{100};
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
  /// For tests of a single timer. The nodes have no masters, whose queries would cause elections.
  Comparison(std::string observer, bool expects_seeds)
      : rng_{1},
        tick_{kFastTick},
        observer_{std::move(observer)},
        options_{.has_seed_names = expects_seeds} {}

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
  /// Adds or replaces a live observer that has an established replica of `leader`.
  void set_observer(std::size_t index, Role role, const std::string& leader) {
    members_.resize(std::max(members_.size(), index + 1));
    members_[index].id = NodeId{"peer" + std::to_string(index)};
    members_[index].endpoints = {endpoint_of(index)};
    const Provenance replica{ReplicaState::established, {leader, leader + ":5050"}};
    members_[index].metadata = {{std::string{kRoleKey}, std::string{to_string(role)}},
                                {std::string{kReachKey}, "yes"},
                                {std::string{kObserverKey}, "auto"},
                                {std::string{kReplicaKey}, to_string(replica)}};
    skipping_.participant.note_change();
  }
  void declare_dead(std::size_t index) {
    members_.at(index).status = MemberStatus::host_down;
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
  const Participant& participant() const { return skipping_.participant; }
  std::string tag(std::string_view key) const {
    return participant().metadata().at(std::string{key});
  }
  ReplicaState replica_state() const { return parse_provenance(tag(kReplicaKey))->state; }
  std::string leader_id() const { return participant().choice().leader().id; }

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
    now_ += tick_ + Duration{pick({0, 0, 1})};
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
  Duration tick_ = kTick;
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

TEST_CASE("a long silence still delays the probation after a silent peer is declared dead") {
  Comparison comparison{"auto", false};
  comparison.set_followers(std::vector<std::string>(6, "outdated one one:5050"));
  comparison.connect_master();
  comparison.set_silent_peers(2);
  comparison.run_for(Duration{20'000});
  comparison.declare_dead(0);
  comparison.set_silent_peers(0);
  comparison.run_for(Duration{4'000});
  CHECK(comparison.replica_state() == ReplicaState::provisional);
  comparison.run_for(Duration{2'000});
  CHECK(comparison.replica_state() == ReplicaState::established);
}

TEST_CASE("a standby that found no master becomes a candidate again on time") {
  Comparison comparison{"auto", false};
  comparison.set_observer(0, Role::publisher, "one");
  comparison.run_for(Duration{5'000});
  REQUIRE(comparison.participant().role() == Role::standby);
  comparison.set_observer(1, Role::follower, "one");
  comparison.run_for(Election::kTry);
  REQUIRE(comparison.participant().role() == Role::follower);
  CHECK(comparison.tag(kReachKey) == "no");
  comparison.run_for(4 * Election::kTry - Duration{2'000});
  CHECK(comparison.tag(kReachKey) == "yes");
}

TEST_CASE("elections resume on time after a node has copied the replica of an unknown peer") {
  Comparison comparison{"auto", true};
  comparison.set_followers({"outdated one one:5050"});
  comparison.run_for(Election::kListen + kFastTick);
  CHECK(comparison.leader_id() == "one");
  CHECK(comparison.participant().role() == Role::publisher);
}

TEST_CASE("a node whose seeds do not respond follows an unknown publisher on time") {
  Comparison comparison{"no", true};
  Duration wait = LeaderCheck::kPatience;
  SUBCASE("the publisher is known from the start") {}
  SUBCASE("the publisher appears later") {
    comparison.run_for(2 * LeaderCheck::kPatience);
    wait = LeaderChoice::kIntroduction;
  }
  comparison.set_observer(0, Role::publisher, "one");
  comparison.run_for(wait - 2 * kFastTick);
  CHECK(comparison.leader_id().empty());
  comparison.run_for(4 * kFastTick);
  CHECK(comparison.leader_id() == "one");
}

TEST_CASE("a node stops waiting for its own observers on time") {
  constexpr Duration kMargin{1'000};
  Comparison comparison{"no", false};
  comparison.set_observer(0, Role::publisher, "one");
  comparison.run_for(kMargin);
  SUBCASE("an observer is alive, but does not publish") {
    comparison.set_observer(0, Role::follower, "one");
    comparison.run_for(3 * kMargin);
    comparison.set_observer(1, Role::publisher, "two");
    comparison.run_for(LeaderChoice::kConflictDelay - 4 * kMargin);
  }
  SUBCASE("the last observer dies during a conflict") {
    comparison.set_observer(1, Role::publisher, "two");
    comparison.run_for(LeaderChoice::kConflictDelay + kMargin);
    REQUIRE(comparison.participant().choice().conflicts().size() == 1);
    comparison.declare_dead(0);
    comparison.run_for(LeaderChoice::kObserverAbsence - kMargin);
  }
  CHECK(comparison.leader_id() == "one");
  comparison.run_for(2 * kMargin);
  CHECK(comparison.leader_id() == "two");
}

TEST_CASE("the first election does not repeat the broadcast of a join") {
  const TimePoint now{std::chrono::hours{1}};
  Candidate node{"auto", {.has_masters = true}, now};
  CHECK_FALSE(node.participant.decide({}, false, 0, now).metadata.has_value());
}

}  // namespace
}  // namespace muster::cluster
