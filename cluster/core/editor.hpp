#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/observation.hpp"
#include "base/time.hpp"
#include "cluster/core/heard_time.hpp"
#include "cluster/core/hold_down.hpp"
#include "cluster/core/records.hpp"
#include "cluster/core/vip_allocator.hpp"

namespace muster::cluster {

struct EditorOptions {
  HoldDownOptions hold_down;
  VipOptions vips;
  std::size_t max_tasks = kMaxTasks;
  /// For the speaker of an agent: tasks alone are written, to that agent's own
  /// shard.
  bool speaker = false;
  /// This agent as it is published, if what it ran goes on without it: its host is known to live,
  /// and no other agent has taken its place there. Else null. Not set: none is known to.
  std::function<std::shared_ptr<const Agent>(const AgentId&)> outlived{};
  /// Called for each task of an observation, before its record is written.
  std::function<void(const Task&)> on_task{};
};

/// Turns observations into record writes: only what changed, and only the disappearances that
/// are believed (HoldDown). Knows of each record it has published a content hash, not the content.
///
/// An agent's or framework's record outlives its last task's, so that a reader can always
/// complete a task.
///
/// Where the master has lost sight of an agent, and its host lives, what it ran is not taken away:
/// the agent's record says so (AgentRecord::unseen), until the agent is back, its host dies, or for
/// kUnseen.
///
/// The tasks of an agent with a speaker (set_speaker()) are told, not observed: they are not
/// written here, but use VIPs, keep their framework's record and weigh when their agent's
/// disappearance is judged. What was written of them goes kHandOver after their agent began to
/// speak, when every reader has heard it.
class Editor {
 public:
  using WallTime = std::chrono::system_clock::time_point;
  static constexpr Duration kHandOver{10'000};
  static constexpr Duration kUnseen = std::chrono::hours{24};

  explicit Editor(EditorOptions options);

  /// The source of adopted tasks. The last two are stale: they may have ended long ago, so
  /// hold-down protects them only while the master recovers.
  enum class Source : std::uint8_t {
    replica,      // an earlier publisher
    saved,        // the saved state of a node that replicates nothing
    unpublished,  // the saved state; a task or agent is written once Mesos reports it
  };

  /// Adopts one slice of existing records, and ignores invalid ones; settle() then returns the
  /// corrections. `decoded` may hold tasks that the caller has already decoded, in the order of the
  /// writes.
  void adopt_some(std::span<const RecordWrite>, Source = Source::replica,
                  std::span<const Said> decoded = {});
  std::vector<RecordWrite> settle(TimePoint now, WallTime wall);
  /// The snapshot last begun has named what this record is about, or told that a task has ended:
  /// whatever was written before is older. VIPs it never speaks of.
  bool has_named(const RecordWrite&) const;

  /// Returns true if the record is about a stale task that Mesos has not reported yet.
  bool is_stale(const RecordWrite&) const;
  bool holds_stale_tasks() const noexcept { return stale_ > 0 && hold_tasks_.size() > 0; }
  /// Declares that updates were missed before the next snapshot.
  void note_gap() noexcept { gap_ = true; }
  /// Removes a task that has evidently ended, although Mesos has not reported that.
  void end_task(const TaskKey& key, std::vector<RecordWrite>& out) { remove_task(key, out); }
  /// Removes agents and their tasks, without hold-down.
  void end_agents(const std::set<AgentId>& ids, std::vector<RecordWrite>& out);
  /// Returns true if the master currently lists the agent.
  bool is_listed(const AgentId&) const;

  /// Allocations of VIP addresses that another made in vain. Returns what has to be corrected.
  std::vector<RecordWrite> claim(std::span<const RecordWrite>);

  /// What an agent's speaker says of a task; null: no more. What follows from it comes out
  /// of on_timer(), which is due at once.
  void told(const TaskKey&, const Task*);
  void set_speaker(const AgentId&, bool speaks, TimePoint now);
  /// True once after the master lost sight of tasks that are told, or whose hosts live: it names no
  /// agent that it loses, only the next snapshot does.
  bool take_lost_sight() { return std::exchange(lost_sight_, false); }
  /// EditorOptions::outlived may answer otherwise from now on.
  void hosts_changed() { review_ = review_ || unseen_ > 0; }

  /// Starts on an observation, which must stay until !busy(). Must not be busy. `may_take`: its
  /// tasks, if what is written may take them along, all but their keys.
  void begin(const Observation*, TimePoint now, std::vector<Task>* may_take = nullptr);
  /// Goes on for about `records` records.
  std::vector<RecordWrite> step(std::size_t records, TimePoint now, WallTime wall);
  /// What the last step() took along.
  std::vector<Said> take_said() { return std::exchange(said_, {}); }
  bool busy() const noexcept { return phase_ != Phase::idle; }

  /// A master was heard last at `at`, be it a heartbeat. Holds do not run out while none is; if
  /// this is never called one always is.
  void hear(TimePoint at) {
    gap_ = gap_ || heard_.ends_silence(at);
    heard_.hear(at);
  }

  std::vector<RecordWrite> on_timer(TimePoint now, WallTime wall);
  std::optional<TimePoint> next_deadline() const;

  bool recovering() const noexcept { return recovering_; }
  const HoldDown<TaskKey>& held_tasks() const noexcept { return hold_tasks_; }
  const HoldDown<AgentId>& held_agents() const noexcept { return hold_agents_; }
  const HoldDown<FrameworkId>& held_frameworks() const noexcept { return hold_frameworks_; }
  /// Since when the oldest of these is held, without the time in which no master was heard.
  std::optional<TimePoint> held_since() const;
  const VipAllocator& vips() const noexcept { return vips_; }
  std::size_t tasks() const noexcept { return tasks_.size(); }

  std::vector<Problem> take_problems();

 private:
  // An agent or framework, published or only referred to by tasks.
  struct Owner {
    std::uint64_t hash = 0;
    std::uint32_t seen = 0;  // the snapshot that named it last
    bool published = false;
    bool leaving = false;   // goes with its last task
    bool unseen = false;    // of an agent: see AgentRecord; then it is leaving as well
    std::size_t tasks = 0;  // of a framework: told ones as well
    std::size_t told = 0;   // of an agent
    std::size_t told_weight = 0;
    TimePoint unseen_since{};
  };
  using Agents = std::map<AgentId, Owner>;
  using Frameworks = std::map<FrameworkId, Owner>;
  /// What a task uses, and how many use just that: all tasks of an app do.
  using UsedBy = std::map<std::vector<VipUse>, std::size_t>;
  /// The value of Entry::seen for a stale task.
  static constexpr std::uint32_t kStale = ~std::uint32_t{0};
  struct Entry {
    Agents::iterator agent;
    std::uint64_t hash = 0;
    std::uint32_t seen = 0;
    std::uint32_t weight = 1;
    UsedBy::value_type* uses = nullptr;  // null: nothing
  };
  struct Told {
    Agents::iterator agent;
    Frameworks::iterator framework;
    std::uint32_t weight = 1;
    std::vector<VipUse> uses;
  };
  /// An agent with a speaker, and how far the handing over of its tasks is.
  struct HandOver {
    TimePoint due;
    enum class Stage : std::uint8_t { waits, walks, done } stage = Stage::waits;
  };
  using Writes = std::vector<RecordWrite>;
  /// In the order they are run. What went is taken away first, so that a thing both gone and
  /// there ends up there.
  enum class Phase : std::uint8_t {
    idle,
    gone,
    remove_gone,
    owners,
    tasks,
    sweep,  // snapshots only: which tasks were not named
    judge,
    hold_absent,  // one of these two does something
    remove_absent,
    settle,
  };

  void run_phase(std::size_t& budget, TimePoint now, WallTime wall, Writes& out);
  void judge_gone(TimePoint heard, Writes& out);
  void remove_tasks(std::size_t& budget, Writes& out);
  void put_owners(Writes& out);
  /// These two return true after the last task.
  bool put_observed_tasks(std::size_t& budget, Writes& out);
  bool put_tasks(const std::vector<Task>&, std::vector<Task>* may_take, std::size_t& budget,
                 Writes& out);
  void sweep_tasks(std::size_t& budget);
  bool has_ended_unnoticed(const TaskKey&, const Entry&) const;
  void set_seen(Entry&, std::uint32_t seen) noexcept;
  void judge_absent(TimePoint heard, Writes& out);
  void hold_absent(std::size_t& budget, TimePoint heard);

  ShardId task_shard(const AgentId& agent) const {
    return {options_.speaker ? ShardKind::agent_tasks : ShardKind::agent, agent};
  }
  void note_uses(Entry&, const Task&);
  UsedBy::value_type* use(std::vector<VipUse>);
  void release(UsedBy::value_type*);
  void drop_told(std::map<TaskKey, Told>::iterator, Writes& out);
  void hand_over(TimePoint now, Writes& out);
  bool put_task(const Task&, Writes& out);
  Entry* move_or_add(const TaskKey&, const Task&, Writes& out);
  void remove_task(const TaskKey&, Writes& out);
  void put_masters(const std::vector<Master>&, Writes& out);
  void release_holds(TimePoint heard, Writes& out);
  bool outlives(const Agents::value_type&) const;
  bool keep_unseen(Agents::value_type&, Writes& out);
  bool keep_unseen(Frameworks::value_type&, Writes&) { return false; }
  bool keep_unseen(const TaskKey&, Writes& out);
  void keep_missing_agents(Writes& out);
  void note_unseen(Owner&);
  void review_unseen(TimePoint now, Writes& out);
  void forget_unseen(Owner&);
  void hold_unaccounted(TimePoint heard);
  std::vector<HoldDown<TaskKey>::Candidate> unaccounted() const;
  void release_unused_ipv6(Writes& out);
  void write_vips(const std::vector<VipAllocator::Changed>&, Writes& out);
  void adopt_one(const RecordWrite&, Source);
  void adopt_task(const Task&, std::uint64_t hash, Source);
  void adopt_end(const TaskKey&, const AgentId&);
  bool has_seen(const TaskKey&) const;
  template <class Map, class Value, class Hold>
  void put_owner(Map&, Hold&, const Value&, Writes& out);
  template <class Map, class Hold>
  void sweep_owners(Map&, Hold&, TimePoint heard, Writes& out);
  template <class Map>
  void let_go(Map&, const typename Map::key_type&, Writes& out);
  template <class Map>
  void drop_if_done(Map&, typename Map::iterator, Writes& out);
  void refuse(std::string kind, std::string where, std::string what);
  void refuse_one_more(const TaskKey&);
  void note_time(TimePoint now, WallTime wall);

  EditorOptions options_;
  Agents agents_;
  Frameworks frameworks_;
  std::map<TaskKey, Entry> tasks_;
  UsedBy used_;
  UsedBy::value_type* used_last_ = nullptr;
  std::map<Endpoint, std::uint64_t> masters_;  // content hashes
  std::map<TaskKey, Told> told_;
  std::map<AgentId, HandOver> speakers_;
  std::optional<TaskKey> hand_over_from_;  // where the walk through tasks_ is
  bool lost_sight_ = false;
  std::size_t unseen_ = 0;               // agents
  std::optional<TimePoint> unseen_due_;  // of the first of them kUnseen is over
  bool review_ = false;                  // some may not be outlived any more
  bool returned_ = false;                // an event brought one back
  Writes pending_;                       // for the next on_timer()
  std::size_t told_weight_ = 0;          // of all in told_
  std::size_t weight_ = 0;               // of all in tasks_
  std::uint32_t snapshot_ = 0;           // counts snapshots; Entry::seen compares
  std::size_t stale_ = 0;                // the number of entries with kStale
  bool gap_ = false;                     // see note_gap()
  bool after_gap_ = false;               // of the current snapshot
  bool recovering_ = false;
  std::uint32_t masters_seen_ = 0;  // the snapshot that named them last
  std::set<TaskKey> ended_;         // as the last snapshot began

  // These three go by heard_(now), which is what the functions above are given as `heard`.
  HeardTime heard_;
  HoldDown<TaskKey> hold_tasks_;
  HoldDown<AgentId> hold_agents_;
  HoldDown<FrameworkId> hold_frameworks_;
  VipAllocator vips_;

  // Where begin() and step() are.
  const Observation* observation_ = nullptr;
  std::vector<Task>* may_take_ = nullptr;
  std::vector<Said> said_;
  Phase phase_ = Phase::idle;
  std::size_t cursor_ = 0;
  std::size_t slice_ = 0;       // the current index in Observation::task_slices
  std::vector<Task> unpacked_;  // the tasks of that slice
  std::optional<TaskKey> sweep_from_;
  bool late_ = false;  // something was adopted while a snapshot is in work
  std::vector<TaskKey> absent_;
  std::size_t absent_weight_ = 0;
  std::vector<TaskKey> removing_;

  TimePoint last_now_{};
  std::int64_t last_wall_seconds_ = 0;
  std::vector<Problem> problems_;
};

}  // namespace muster::cluster
