#include "cluster/core/editor.hpp"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <type_traits>
#include <utility>

#include "base/assert.hpp"
#include "base/task_origin.hpp"

namespace muster::cluster {
namespace {

constexpr std::size_t kMaxEditorProblems = 256;
/// How many holds end in one call: the rest follow in the next, which is due at once. Some
/// microseconds each, so that ending 100,000 does not stop the control thread.
constexpr std::size_t kMaxReleases = 1000;
constexpr std::size_t kMaxSettled = 250;  // VIP names at a stretch, which cost more than tasks
constexpr std::int64_t kLongestWaitSeconds = 86'400;

ShardId shard_of(const Framework&) {
  return {ShardKind::frameworks, {}};
}

ShardId owner_shard(const AgentId& id) {
  return {ShardKind::agent, id};
}

ShardId owner_shard(const FrameworkId&) {
  return {ShardKind::frameworks, {}};
}

/// All but its key stays no longer.
std::shared_ptr<Task> take(Task& task) {
  auto taken = std::make_shared<Task>(std::move(task));
  task.id = taken->id;
  task.framework_id = taken->framework_id;
  return taken;
}

std::string name_of(const TaskKey& key) {
  return "task " + key.task.str() + " of framework " + key.framework.str();
}

/// How much of the table one call of hand_over() walks through: some milliseconds.
constexpr std::size_t kMaxVisits = 20'000;
constexpr std::size_t kMaxHandedOver = 1000;  // tasks, in one call

}  // namespace

Editor::Editor(EditorOptions options)
    : options_{options},
      hold_tasks_{options_.hold_down},
      hold_agents_{options_.hold_down},
      hold_frameworks_{options_.hold_down},
      vips_{options_.vips} {}

void Editor::begin(const Observation* observation, TimePoint now, std::vector<Task>* may_take) {
  MUSTER_ASSERT(!busy());
  observation_ = observation;
  may_take_ = may_take;
  phase_ = Phase::gone;
  cursor_ = slice_ = 0;
  late_ = false;
  last_now_ = now;
  recovering_ = observation->recovering;
  after_gap_ = std::exchange(gap_, false);
  if (!observation->snapshot) return;
  ++snapshot_;
  ended_.clear();
}

std::vector<RecordWrite> Editor::step(std::size_t records, TimePoint now, WallTime wall) {
  Writes out;
  said_.clear();
  std::size_t budget = std::max<std::size_t>(records, 1);
  while (busy() && budget > 0) run_phase(budget, now, wall, out);
  return out;
}

void Editor::run_phase(std::size_t& budget, TimePoint now, WallTime wall, Writes& out) {
  const TimePoint heard = heard_(now);
  const auto go_on = [this](bool done, Phase next) {
    if (!done) return;
    phase_ = next;
    cursor_ = 0;
  };
  switch (phase_) {
    case Phase::idle:
      return;
    case Phase::gone:
      judge_gone(heard, out);
      return go_on(true, Phase::remove_gone);
    case Phase::remove_gone:
      remove_tasks(budget, out);
      return go_on(removing_.empty(), Phase::owners);
    case Phase::owners:
      put_owners(out);
      if (observation_->snapshot) keep_missing_agents(out);
      return go_on(true, Phase::tasks);
    case Phase::tasks:
      sweep_from_.reset();
      return go_on(put_observed_tasks(budget, out),
                   observation_->snapshot ? Phase::sweep : Phase::settle);
    case Phase::sweep:
      sweep_tasks(budget);
      return go_on(!sweep_from_, Phase::judge);
    case Phase::judge:
      judge_absent(heard, out);
      return go_on(true, Phase::hold_absent);
    case Phase::hold_absent:
      hold_absent(budget, heard);
      return go_on(absent_.empty(), Phase::remove_absent);
    case Phase::remove_absent:
      remove_tasks(budget, out);
      return go_on(removing_.empty(), Phase::settle);
    case Phase::settle:
      if (cursor_++ == 0) {
        hold_unaccounted(heard);
        release_holds(heard, out);
      }
      note_time(now, wall);
      write_vips(vips_.settle(last_wall_seconds_, std::min(budget, kMaxSettled)), out);
      budget = 0;  // more than one round is wanted only by a large state
      if (vips_.pending()) return;
      // The sweep may have been past what was adopted meanwhile.
      if (std::exchange(late_, false)) return go_on(true, Phase::sweep);
      release_unused_ipv6(out);
      observation_ = nullptr;
      return go_on(true, Phase::idle);
  }
}

void Editor::judge_gone(TimePoint heard, Writes& out) {
  std::vector<HoldDown<TaskKey>::Candidate> gone;
  const auto add = [&gone](const auto& task, GoneReason reason) {
    gone.push_back({task.first, task.second.weight, reason});
  };
  for (const TaskGone& one : observation_->tasks_gone) {
    const bool lost = one.reason == GoneReason::lost;
    if (lost && told_.contains(one.key)) lost_sight_ = true;
    const auto task = tasks_.find(one.key);
    if (task == tasks_.end()) continue;
    if (lost && outlives(*task->second.agent)) {
      lost_sight_ =
          lost_sight_ || !observation_->snapshot;  // which tells whether its agent is there
    } else {
      add(*task, one.reason);
    }
  }
  for (const FrameworkId& id : observation_->frameworks_gone) {
    for (auto task = tasks_.lower_bound({id, TaskId{}});
         task != tasks_.end() && task->first.framework == id; ++task) {
      add(*task, GoneReason::framework_removed);
    }
  }
  for (const AgentId& id : observation_->agents_gone) {
    // It has taken its leave, and ended what it ran.
    const auto agent = agents_.find(id);
    if (agent == agents_.end()) continue;
    forget_unseen(agent->second);
    agent->second.seen = snapshot_;
    if (agent->second.tasks == 0) continue;
    // Rare enough for a walk: Mesos says this of an agent that unregisters, after its tasks'
    // own updates, so that usually none is left here.
    for (const auto& task : tasks_) {
      if (task.second.agent == agent) add(task, GoneReason::lost);
    }
  }
  // A task named twice is one task; its explicit end counts.
  const auto by_key = [](const auto& a, const auto& b) {
    return std::tie(a.key, a.reason) < std::tie(b.key, b.reason);
  };
  std::sort(gone.begin(), gone.end(), by_key);
  gone.erase(std::unique(gone.begin(), gone.end(),
                         [](const auto& a, const auto& b) { return a.key == b.key; }),
             gone.end());
  removing_ = hold_tasks_.judge(std::move(gone), weight_, recovering_, heard);
  for (const FrameworkId& id : observation_->frameworks_gone) let_go(frameworks_, id, out);
  for (const AgentId& id : observation_->agents_gone) let_go(agents_, id, out);
}

void Editor::remove_tasks(std::size_t& budget, Writes& out) {
  const bool told = phase_ == Phase::remove_gone && observation_->snapshot;
  for (; !removing_.empty() && budget > 0; --budget) {
    if (told) ended_.insert(removing_.back());
    const bool absent = phase_ == Phase::remove_absent;
    if (!absent || !keep_unseen(removing_.back(), out)) remove_task(removing_.back(), out);
    removing_.pop_back();
  }
}

void Editor::put_owners(Writes& out) {
  if (options_.speaker) return;  // of whom others write
  if (observation_->masters) put_masters(*observation_->masters, out);
  for (const Framework& framework : observation_->frameworks) {
    put_owner(frameworks_, hold_frameworks_, framework, out);
  }
  for (const Agent& agent : observation_->agents) put_owner(agents_, hold_agents_, agent, out);
}

bool Editor::put_observed_tasks(std::size_t& budget, Writes& out) {
  for (; slice_ < observation_->task_slices.size(); ++slice_) {
    if (unpacked_.empty()) unpacked_ = observation_->task_slices[slice_]->unpack();
    if (!put_tasks(unpacked_, may_take_ != nullptr ? &unpacked_ : nullptr, budget, out))
      return false;
    unpacked_.clear();
    cursor_ = 0;
  }
  return put_tasks(observation_->tasks, may_take_, budget, out);
}

bool Editor::put_tasks(const std::vector<Task>& tasks, std::vector<Task>* may_take,
                       std::size_t& budget, Writes& out) {
  for (; cursor_ < tasks.size() && budget > 0; --budget, ++cursor_) {
    if (options_.on_task) options_.on_task(tasks[cursor_]);
    const bool written = put_task(tasks[cursor_], out);
    if (written && may_take != nullptr) {
      said_.push_back({out.size() - 1, take((*may_take)[cursor_])});
    }
  }
  return cursor_ == tasks.size();
}

void Editor::sweep_tasks(std::size_t& budget) {
  auto task = sweep_from_ ? tasks_.lower_bound(*sweep_from_) : tasks_.begin();
  for (; task != tasks_.end() && budget > 0; ++task, --budget) {
    if (task->second.seen == snapshot_) continue;
    if (!is_from_mesos(task->first.framework)) continue;
    if (has_ended_unnoticed(task->first, task->second)) {
      removing_.push_back(task->first);
      continue;
    }
    if (hold_tasks_.holds(task->first)) continue;
    if (task->second.agent->second.unseen) continue;
    absent_.push_back(task->first);
    absent_weight_ += task->second.weight;
  }
  sweep_from_.reset();
  if (task != tasks_.end()) sweep_from_ = task->first;
}

/// Returns true if a task that the snapshot omits has ended while this node missed updates. However
/// many tasks did so, that is no sign of a faulty master if it lists their agents and frameworks.
/// That includes a recovering master, which adds an agent and its tasks in one step.
bool Editor::has_ended_unnoticed(const TaskKey& key, const Entry& task) const {
  if (task.seen != kStale && !after_gap_) return false;
  // A snapshot without any task more likely means that muster has lost its permissions.
  if (observation_->task_count() + observation_->tasks_gone.size() == 0) return false;
  if (options_.speaker) return !recovering_;
  return task.agent->second.seen == snapshot_ && frameworks_.at(key.framework).seen == snapshot_;
}

void Editor::set_seen(Entry& task, std::uint32_t seen) noexcept {
  stale_ -= task.seen == kStale ? 1 : 0;
  stale_ += seen == kStale ? 1 : 0;
  task.seen = seen;
}

void Editor::judge_absent(TimePoint heard, Writes& out) {
  const std::size_t weight = std::exchange(absent_weight_, 0);
  if (hold_tasks_.believes(GoneReason::absent, weight, weight_, recovering_, heard)) {
    hold_tasks_.spend(weight, heard);
    std::ranges::move(absent_, std::back_inserter(removing_));
    absent_ = {};
  }
  sweep_owners(frameworks_, hold_frameworks_, heard, out);
  sweep_owners(agents_, hold_agents_, heard, out);
}

void Editor::hold_absent(std::size_t& budget, TimePoint heard) {
  for (; !absent_.empty() && budget > 0; --budget) {
    // A timer may have ended it since the sweep went by.
    if (const auto task = tasks_.find(absent_.back()); task != tasks_.end()) {
      // The agents of stale tasks get only the grace period that follows a recovery.
      const bool until_recovered = recovering_ || task->second.seen == kStale;
      hold_tasks_.hold(task->first, task->second.weight, until_recovered, heard);
    }
    absent_.pop_back();
  }
}

/// True: its record is the last in `out`.
bool Editor::put_task(const Task& task, Writes& out) {
  const TaskKey key = key_of(task);
  auto encoded = encode(task);
  if (!encoded) {
    // It was seen all the same: an earlier state of it stays, as after any problem.
    if (const auto known = tasks_.find(key); known != tasks_.end()) {
      set_seen(known->second, snapshot_);
    }
    refuse("task", name_of(key), std::string{to_string(encoded.error())});
    return false;
  }
  // Its agent's node has it, or will say that it is over; until the handing over both do.
  if (speakers_.contains(task.agent_id) && !tasks_.contains(key)) return false;
  Entry* const found = move_or_add(key, task, out);
  if (found == nullptr) return false;
  Entry& entry = *found;
  set_seen(entry, snapshot_);
  hold_tasks_.forget(key);
  const std::uint64_t hash = content_hash(*encoded);
  if (entry.hash == hash) return false;
  entry.hash = hash;
  note_uses(entry, task);
  out.push_back({task_shard(task.agent_id), record_key(key), std::move(*encoded)});
  return true;
}

void Editor::note_uses(Entry& entry, const Task& task) {
  std::vector<VipUse> uses = vip_uses(task);
  weight_ -= entry.weight;
  entry.weight = static_cast<std::uint32_t>(std::max<std::size_t>(uses.size(), 1));
  weight_ += entry.weight;
  if (entry.uses != nullptr ? entry.uses->first == uses : uses.empty()) return;
  // The new ones first: what both use is used throughout.
  UsedBy::value_type* const before = std::exchange(entry.uses, use(std::move(uses)));
  release(before);
}

Editor::UsedBy::value_type* Editor::use(std::vector<VipUse> uses) {
  if (uses.empty()) return nullptr;
  // Much comes in order, and then tasks of an app are neighbours.
  if (used_last_ == nullptr || used_last_->first != uses) {
    used_last_ = &*used_.try_emplace(std::move(uses)).first;
  }
  if (++used_last_->second > 1 || options_.speaker) return used_last_;
  for (const VipUse& one : used_last_->first) vips_.use(one);
  return used_last_;
}

void Editor::release(UsedBy::value_type* uses) {
  if (uses == nullptr || --uses->second > 0) return;
  if (!options_.speaker) {
    for (const VipUse& one : uses->first) vips_.release(one);
  }
  if (used_last_ == uses) used_last_ = nullptr;
  used_.erase(uses->first);
}

/// Makes sure there is an entry, under the right agent. One that is new or moved has hash 0, so
/// that it will be written. Null: there is no room.
Editor::Entry* Editor::move_or_add(const TaskKey& key, const Task& task, Writes& out) {
  const bool last = tasks_.empty() || tasks_.rbegin()->first < key;  // much comes in order
  const auto known = last ? tasks_.end() : tasks_.lower_bound(key);
  if (known != tasks_.end() && known->first == key) {
    if (known->second.agent->first == task.agent_id) return &known->second;
    const auto old = known->second.agent;
    out.push_back({task_shard(old->first), record_key(key), std::nullopt});
    known->second.agent = agents_.try_emplace(task.agent_id).first;
    known->second.hash = 0;
    ++known->second.agent->second.tasks;
    --old->second.tasks;
    drop_if_done(agents_, old, out);
    return &known->second;
  }
  if (tasks_.size() >= options_.max_tasks) {
    refuse_one_more(key);
    return nullptr;
  }
  Entry entry;
  entry.agent = agents_.try_emplace(task.agent_id).first;
  ++entry.agent->second.tasks;
  auto& [framework_id, framework] = *frameworks_.try_emplace(key.framework).first;
  ++framework.tasks;
  weight_ += entry.weight;
  // An adopted task has its own copy of the framework ID, so the key takes the shared one.
  return &tasks_.emplace_hint(known, TaskKey{framework_id, key.task}, std::move(entry))->second;
}

void Editor::remove_task(const TaskKey& key, Writes& out) {
  const auto task = tasks_.find(key);
  if (task == tasks_.end()) return;
  hold_tasks_.forget(key);
  const auto agent = task->second.agent;
  const auto framework = frameworks_.find(key.framework);
  out.push_back({task_shard(agent->first), record_key(key), std::nullopt});
  release(task->second.uses);
  set_seen(task->second, 0);
  weight_ -= task->second.weight;
  tasks_.erase(task);
  --agent->second.tasks;
  --framework->second.tasks;
  drop_if_done(agents_, agent, out);
  drop_if_done(frameworks_, framework, out);
}

template <class Map, class Value, class Hold>
void Editor::put_owner(Map& map, Hold& hold, const Value& value, Writes& out) {
  auto encoded = encode(value);
  const auto known = map.find(value.id);
  if (!encoded) {
    if (known != map.end()) known->second.seen = snapshot_;
    refuse("record", "agent or framework " + value.id.str(),
           std::string{to_string(encoded.error())});
    return;
  }
  Owner& owner = known != map.end() ? known->second : map[value.id];
  hold.forget(value.id);
  owner.seen = snapshot_;
  owner.leaving = false;
  if (owner.unseen) {
    forget_unseen(owner);
    returned_ = returned_ || !observation_->snapshot;
  }
  const std::uint64_t hash = content_hash(*encoded);
  if (owner.published && owner.hash == hash) return;
  owner.published = true;
  owner.hash = hash;
  review_ = review_ || unseen_ > 0;  // an agent may have come in the place of a lost one
  out.push_back({shard_of(value), record_key(value.id), std::move(*encoded)});
}

template <class Map, class Hold>
void Editor::sweep_owners(Map& map, Hold& hold, TimePoint heard, Writes& out) {
  std::vector<typename Hold::Candidate> absent;
  for (const auto& [id, owner] : map) {
    if (!owner.published || owner.leaving || owner.seen == snapshot_) continue;
    if (!is_from_mesos(id)) continue;
    absent.push_back({id, 1 + owner.told_weight});  // with it goes from sight what it was told of
  }
  std::size_t present = map.size();
  if constexpr (std::is_same_v<Map, Agents>) present += told_weight_;
  for (const auto& id : hold.judge(std::move(absent), present, recovering_, heard)) {
    let_go(map, id, out);
  }
}

template <class Map>
void Editor::let_go(Map& map, const typename Map::key_type& id, Writes& out) {
  const auto owner = map.find(id);
  if (owner == map.end()) return;
  if constexpr (std::is_same_v<Map, Agents>) {
    hold_agents_.forget(id);
  } else {
    hold_frameworks_.forget(id);
  }
  owner->second.leaving = true;
  drop_if_done(map, owner, out);
}

template <class Map>
void Editor::drop_if_done(Map& map, typename Map::iterator owner, Writes& out) {
  Owner& state = owner->second;
  if (state.tasks > 0 || (state.published && !state.leaving)) return;
  if (state.published && state.told > 0 && keep_unseen(*owner, out)) return;
  forget_unseen(state);
  if (state.published) {
    out.push_back({owner_shard(owner->first), record_key(owner->first), std::nullopt});
    state.published = state.leaving = false;
  }
  if (state.told == 0) map.erase(owner);
}

void Editor::end_agents(const std::set<AgentId>& ids, Writes& out) {
  if (ids.empty()) return;
  for (const AgentId& id : ids) {
    const auto agent = agents_.find(id);
    if (agent == agents_.end()) continue;
    forget_unseen(agent->second);
    agent->second.seen = snapshot_;  // prevents keep_unseen() from keeping it
    let_go(agents_, id, out);
  }
  std::vector<TaskKey> keys;
  for (const auto& [key, task] : tasks_) {
    if (ids.contains(task.agent->first)) keys.push_back(key);
  }
  for (const TaskKey& key : keys) remove_task(key, out);
}

bool Editor::is_listed(const AgentId& id) const {
  const auto agent = agents_.find(id);
  return agent != agents_.end() && agent->second.seen == snapshot_ && !agent->second.leaving;
}

void Editor::put_masters(const std::vector<Master>& masters, Writes& out) {
  masters_seen_ = snapshot_;
  std::map<Endpoint, const Master*> named;
  for (const Master& master : masters) {
    const auto [it, added] = named.try_emplace(master.endpoint, &master);
    if (!added && master.leading) it->second = &master;
  }
  const ShardId shard{ShardKind::masters, {}};
  std::erase_if(masters_, [&](const auto& known) {
    if (named.contains(known.first)) return false;
    out.push_back({shard, record_key(known.first), std::nullopt});
    return true;
  });
  for (const auto& [endpoint, master] : named) {
    auto encoded = encode(*master);
    if (!encoded) {
      refuse("record", "master " + cluster::record_key(endpoint).id,
             std::string{to_string(encoded.error())});
      continue;
    }
    const std::uint64_t hash = content_hash(*encoded);
    const auto [known, added] = masters_.try_emplace(endpoint, hash);
    if (!added && known->second == hash) continue;
    known->second = hash;
    out.push_back({shard, record_key(endpoint), std::move(*encoded)});
  }
}

std::vector<RecordWrite> Editor::on_timer(TimePoint now, WallTime wall) {
  Writes out = std::exchange(pending_, {});
  hand_over(now, out);
  review_unseen(now, out);
  release_holds(heard_(now), out);
  note_time(now, wall);
  write_vips(vips_.expire(last_wall_seconds_), out);
  write_vips(vips_.settle(last_wall_seconds_, kMaxSettled), out);
  if (!busy()) release_unused_ipv6(out);
  return out;
}

/// Before the first snapshot, and while the master recovers, IPv6 tasks may only be unknown.
void Editor::release_unused_ipv6(Writes& out) {
  if (snapshot_ > 0 && !recovering_) write_vips(vips_.release_unused_ipv6(), out);
}

std::optional<TimePoint> Editor::next_deadline() const {
  std::optional<TimePoint> first;
  const auto consider = [&first](std::optional<TimePoint> deadline) {
    if (deadline && (!first || *deadline < *first)) first = deadline;
  };
  for (const auto end : {hold_tasks_.next_deadline(), hold_agents_.next_deadline(),
                         hold_frameworks_.next_deadline()}) {
    if (end) consider(heard_.real(*end, last_now_));
  }
  // Whoever asks tells by then whether a master was heard: heartbeats are no observations.
  const bool counts_time =
      hold_tasks_.counts_time() || hold_agents_.counts_time() || hold_frameworks_.counts_time();
  if (counts_time && heard_.listens()) consider(last_now_ + HeardTime::kSilence / 2);
  // While an observation is in work its last step settles the VIPs.
  const bool unsettled = !busy() && vips_.pending();
  if (hand_over_from_ || !pending_.empty() || unsettled) consider(last_now_);
  if (!busy()) {
    if (review_) consider(last_now_);
    consider(unseen_due_);
  }
  for (const auto& [id, speaker] : speakers_) {
    if (speaker.stage == HandOver::Stage::waits) consider(speaker.due);
  }
  if (const auto expiry = vips_.next_expiry()) {
    // Never at once again and again, whatever the wall clock does.
    const auto wait =
        std::clamp<std::int64_t>(*expiry - last_wall_seconds_, 1, kLongestWaitSeconds);
    consider(last_now_ + std::chrono::seconds{wait});
  }
  return first;
}

std::optional<TimePoint> Editor::held_since() const {
  std::optional<TimePoint> first;
  for (const auto since : {hold_tasks_.since(), hold_agents_.since(), hold_frameworks_.since()}) {
    if (since && (!first || *since < *first)) first = since;
  }
  if (first) first = heard_.real(*first, last_now_);
  return first;
}

void Editor::release_holds(TimePoint heard, Writes& out) {
  for (const TaskKey& key : hold_tasks_.release(weight_, recovering_, heard, kMaxReleases)) {
    if (!keep_unseen(key, out)) remove_task(key, out);
  }
  for (const AgentId& id :
       hold_agents_.release(agents_.size() + told_weight_, recovering_, heard, kMaxReleases)) {
    let_go(agents_, id, out);
  }
  for (const FrameworkId& id :
       hold_frameworks_.release(frameworks_.size(), recovering_, heard, kMaxReleases)) {
    let_go(frameworks_, id, out);
  }
}

void Editor::write_vips(const std::vector<VipAllocator::Changed>& changed, Writes& out) {
  const ShardId shard{ShardKind::vips, {}};
  for (const auto& [name, record] : changed) {
    if (!record) {
      out.push_back({shard, record_key(name), std::nullopt});
      continue;
    }
    auto encoded = encode(*record);
    if (!encoded) {
      refuse("record", "VIP " + name.str(), std::string{to_string(encoded.error())});
      continue;
    }
    out.push_back({shard, record_key(name), std::move(*encoded)});
  }
}

void Editor::refuse(std::string kind, std::string where, std::string what) {
  if (problems_.size() >= kMaxEditorProblems) return;
  problems_.push_back({std::move(kind), std::move(where), std::move(what)});
}

void Editor::refuse_one_more(const TaskKey& key) {
  refuse("task_limit", name_of(key),
         "task ignored: the limit of " + std::to_string(options_.max_tasks) + " tasks is reached");
}

void Editor::note_time(TimePoint now, WallTime wall) {
  last_now_ = now;
  last_wall_seconds_ =
      std::chrono::duration_cast<std::chrono::seconds>(wall.time_since_epoch()).count();
}

std::vector<Problem> Editor::take_problems() {
  std::vector<Problem> all = std::exchange(problems_, {});
  for (Problem& problem : vips_.take_problems()) all.push_back(std::move(problem));
  return all;
}

// ---- adoption ----------------------------------------------------------------------------------

// What was published before this node did: from its disk, or by another.

void Editor::adopt_some(std::span<const RecordWrite> writes, Source source,
                        std::span<const Said> decoded) {
  auto next = decoded.begin();
  for (std::size_t i = 0; i < writes.size(); ++i) {
    const RecordWrite& write = writes[i];
    if (next != decoded.end() && next->write == i) {
      adopt_task(*(next++)->task, content_hash(*write.value), source);
    } else if (write.value) {
      adopt_one(write, source);
    } else if (const auto key = parse_task_key(write.key)) {
      adopt_end(*key, write.shard.agent);
    }
  }
}

std::vector<RecordWrite> Editor::settle(TimePoint now, WallTime wall) {
  Writes out;
  note_time(now, wall);
  write_vips(vips_.settle(last_wall_seconds_), out);
  return out;
}

std::vector<RecordWrite> Editor::claim(std::span<const RecordWrite> claims) {
  for (const RecordWrite& write : claims) {
    if (!write.value) continue;
    if (const auto record = decode_vip(write.key, *write.value)) {
      vips_.claim(*record, last_wall_seconds_);
    }
  }
  Writes out;
  write_vips(vips_.settle(last_wall_seconds_), out);
  return out;
}

void Editor::adopt_end(const TaskKey& key, const AgentId& agent) {
  const auto task = tasks_.find(key);
  if (task != tasks_.end() && task->second.agent->first == agent) remove_task(key, pending_);
}

bool Editor::has_seen(const TaskKey& key) const {
  const auto task = snapshot_ > 0 ? tasks_.find(key) : tasks_.end();
  return task != tasks_.end() && task->second.seen == snapshot_;
}

bool Editor::is_stale(const RecordWrite& write) const {
  const auto key = stale_ > 0 ? parse_task_key(write.key) : std::nullopt;
  const auto task = key ? tasks_.find(*key) : tasks_.end();
  return task != tasks_.end() && task->second.seen == kStale;
}

bool Editor::has_named(const RecordWrite& write) const {
  const auto task = parse_task_key(write.key);
  if (!write.value) {
    // Only ends of tasks are taken from others. What else is gone, the next snapshot leaves out.
    const auto known = task ? tasks_.find(*task) : tasks_.end();
    if (known == tasks_.end()) return !task;
    return known->second.agent->first == write.shard.agent && has_seen(*task);
  }
  if (snapshot_ == 0) return false;
  const auto seen = [this](const auto& owners, const auto& id) {
    const auto owner = owners.find(id);
    return owner != owners.end() && owner->second.seen == snapshot_;
  };
  if (write.key.kind == RecordKind::agent) return seen(agents_, AgentId{write.key.id});
  if (write.key.kind == RecordKind::framework) return seen(frameworks_, FrameworkId{write.key.id});
  if (write.key.kind == RecordKind::master) return masters_seen_ == snapshot_;
  return task && (has_seen(*task) || ended_.contains(*task));
}

void Editor::adopt_one(const RecordWrite& write, Source source) {
  if (!is_in_place(write)) return;
  const std::vector<std::byte>& value = *write.value;
  late_ = late_ || (busy() && observation_->snapshot);
  const std::uint64_t hash = content_hash(value);
  switch (write.key.kind) {
    case RecordKind::agent:
      if (const auto agent = decode_agent(write.key, value)) {
        Owner& owner = agents_[agent->id];
        owner.published = true;
        owner.hash = source == Source::unpublished ? 0 : hash;
        forget_unseen(owner);
        if (agent->unseen) note_unseen(owner);
      }
      return;
    case RecordKind::framework:
      if (decode_framework(write.key, value)) {
        Owner& owner = frameworks_[FrameworkId{write.key.id}];
        owner.published = true;
        owner.hash = hash;
      }
      return;
    case RecordKind::master:
      if (const auto master = decode_master(write.key, value)) masters_[master->endpoint] = hash;
      return;
    case RecordKind::vip:
      if (const auto record = decode_vip(write.key, value)) vips_.adopt(*record);
      return;
    case RecordKind::node_address:
    case RecordKind::app_fact:
    case RecordKind::complete:
    case RecordKind::speaker:
    case RecordKind::watcher:
    case RecordKind::marathon_connection:
    case RecordKind::marathon_app_status:
    case RecordKind::marathon_unlisted_task:
    case RecordKind::reported_agent:
    case RecordKind::checked_task:
    case RecordKind::marathon_app:
    case RecordKind::subnet:
    case RecordKind::instance:
    case RecordKind::drain:
      return;
    case RecordKind::task:
      break;
  }
  if (const auto task = decode_task(write.shard, write.key, value)) {
    adopt_task(*task, hash, source);
  }
}

void Editor::adopt_task(const Task& task, std::uint64_t hash, Source source) {
  if (task.told != options_.speaker) return;
  if (is_terminal(task.state)) return;  // Terminations tracks a speaker's ended tasks
  Writes moved;                         // a task under two agents: the last one counts, as in Table
  Entry* const found = move_or_add(key_of(task), task, moved);
  if (found == nullptr) return;
  Entry& entry = *found;
  note_uses(entry, task);
  entry.hash = source == Source::unpublished ? 0 : hash;
  if (source != Source::replica && is_from_mesos(task)) {
    set_seen(entry, kStale);
  } else if (entry.seen == kStale) {
    set_seen(entry, 0);
  }
}

// ---- speakers ----------------------------------------------------------------------------------

// Agents with speakers: what is told of their tasks, and how these are handed over.

void Editor::told(const TaskKey& key, const Task* task) {
  const auto known = told_.find(key);
  if (task == nullptr) {
    if (known != told_.end()) drop_told(known, pending_);
    return;
  }
  std::vector<VipUse> uses = vip_uses(*task);
  if (known != told_.end()) {
    if (known->second.agent->first == task->agent_id && known->second.uses == uses) return;
  } else if (told_.size() >= options_.max_tasks) {
    return refuse_one_more(key);
  }
  // The new one first: what both use is used throughout.
  Told told;
  told.agent = agents_.try_emplace(task->agent_id).first;
  told.framework = frameworks_.try_emplace(key.framework).first;
  told.weight = static_cast<std::uint32_t>(std::max<std::size_t>(uses.size(), 1));
  told.uses = std::move(uses);
  for (const VipUse& use : told.uses) vips_.use(use);
  ++told.agent->second.told;
  told.agent->second.told_weight += told.weight;
  told_weight_ += told.weight;
  ++told.framework->second.tasks;
  if (known != told_.end()) drop_told(known, pending_);
  told_.emplace(key, std::move(told));
}

void Editor::drop_told(std::map<TaskKey, Told>::iterator known, Writes& out) {
  const Told told = std::move(known->second);
  told_.erase(known);
  for (const VipUse& use : told.uses) vips_.release(use);
  --told.agent->second.told;
  told.agent->second.told_weight -= told.weight;
  told_weight_ -= told.weight;
  --told.framework->second.tasks;
  drop_if_done(agents_, told.agent, out);
  drop_if_done(frameworks_, told.framework, out);
}

void Editor::set_speaker(const AgentId& id, bool speaks, TimePoint now) {
  if (speaks) {
    speakers_.try_emplace(id, HandOver{now + kHandOver});
  } else {
    speakers_.erase(id);
  }
}

/// Withdraws what was written of tasks whose agents have spoken for themselves long enough: one
/// walk for all that are due, in parts.
void Editor::hand_over(TimePoint now, Writes& out) {
  using Stage = HandOver::Stage;
  if (!hand_over_from_) {
    bool any = false;
    for (auto& [id, speaker] : speakers_) {
      if (speaker.stage != Stage::waits || speaker.due > now) continue;
      speaker.stage = Stage::walks;
      any = true;
    }
    if (!any) return;
    hand_over_from_.emplace();
  }
  std::vector<TaskKey> over;
  std::size_t visits = kMaxVisits;
  auto task = tasks_.lower_bound(*hand_over_from_);
  for (; task != tasks_.end() && visits > 0 && over.size() < kMaxHandedOver; ++task, --visits) {
    const auto speaker = speakers_.find(task->second.agent->first);
    if (speaker != speakers_.end() && speaker->second.stage == Stage::walks) {
      over.push_back(task->first);
    }
  }
  hand_over_from_.reset();
  if (task != tasks_.end()) hand_over_from_ = task->first;
  for (const TaskKey& key : over) remove_task(key, out);
  if (hand_over_from_) return;
  for (auto& [id, speaker] : speakers_) {
    if (speaker.stage == Stage::walks) speaker.stage = Stage::done;
  }
}

// ---- unseen agents -----------------------------------------------------------------------------

// Keeps the tasks of unseen agents: Mesos agents that are unreachable while their hosts are alive.

/// Returns true if the agent's tasks are presumed to run although Mesos has lost the agent.
bool Editor::outlives(const Agents::value_type& agent) const {
  return agent.second.unseen || (options_.outlived && options_.outlived(agent.first) != nullptr);
}

/// Called before removing anything because its agent is missing. Returns true if the agent is
/// unseen, in which case its tasks stay and its record is marked accordingly.
bool Editor::keep_unseen(Agents::value_type& agent, Writes& out) {
  auto& [id, owner] = agent;
  if (owner.unseen) return true;
  // If the master lists the agent, its missing tasks have really terminated.
  if (!owner.published || owner.seen == snapshot_ || !options_.outlived) return false;
  const auto known = options_.outlived(id);
  if (known == nullptr) return false;
  auto encoded = encode(AgentRecord{*known, true});
  if (!encoded) return false;
  note_unseen(owner);
  owner.hash = content_hash(*encoded);
  out.push_back({{ShardKind::agent, id}, record_key(id), std::move(*encoded)});
  return true;
}

bool Editor::keep_unseen(const TaskKey& key, Writes& out) {
  const auto task = tasks_.find(key);
  return task != tasks_.end() && keep_unseen(*task->second.agent, out);
}

/// Makes the tasks of the agents that a snapshot omits last resorts, however many tasks they run.
/// If many agents are missing, the master is more likely at fault, and hold-down decides.
void Editor::keep_missing_agents(Writes& out) {
  if (recovering_) return;
  std::vector<Agents::value_type*> missing;
  for (auto& agent : agents_) {
    const Owner& owner = agent.second;
    if (owner.published && !owner.leaving && owner.seen != snapshot_) missing.push_back(&agent);
  }
  const std::size_t lost = missing.size() + unseen_;
  const HoldDownOptions& limits = options_.hold_down;
  if (lost >= limits.min_weight && lost * 100 > agents_.size() * limits.max_percent) return;
  for (Agents::value_type* const agent : missing) {
    const bool has_tasks = agent->second.tasks + agent->second.told > 0;
    if (has_tasks && keep_unseen(*agent, out)) hold_agents_.forget(agent->first);
  }
}

void Editor::note_unseen(Owner& agent) {
  agent.unseen = agent.leaving = true;
  agent.unseen_since = last_now_;
  ++unseen_;
  review_ = true;  // sets unseen_due_
}

void Editor::forget_unseen(Owner& agent) {
  if (std::exchange(agent.unseen, false)) --unseen_;
}

/// Returns the tasks that the master has not reported since its last snapshot, except for those
/// that are held or on unseen agents.
std::vector<HoldDown<TaskKey>::Candidate> Editor::unaccounted() const {
  std::vector<HoldDown<TaskKey>::Candidate> tasks;
  for (const auto& [key, task] : tasks_) {
    if (task.seen == snapshot_ || task.agent->second.unseen || hold_tasks_.holds(key)) continue;
    if (!is_from_mesos(key.framework)) continue;
    tasks.push_back({key, task.weight, GoneReason::lost});
  }
  return tasks;
}

/// After an unseen agent returns, holds the tasks that the master has not reported again. Mesos
/// announces the agent together with its running tasks, or shortly before them.
void Editor::hold_unaccounted(TimePoint heard) {
  if (!std::exchange(returned_, false)) return;
  for (const auto& task : unaccounted()) hold_tasks_.hold(task.key, task.weight, true, heard);
}

/// Applies the usual hold-down rules to unseen agents whose host has died, or that have been unseen
/// for kUnseen.
void Editor::review_unseen(TimePoint now, Writes& out) {
  if (busy() || (!review_ && (!unseen_due_ || now < *unseen_due_))) return;
  review_ = false;
  unseen_due_.reset();
  std::vector<AgentId> expired;
  for (auto& [id, owner] : agents_) {
    if (!owner.unseen) continue;
    const TimePoint due = owner.unseen_since + kUnseen;
    if (now < due && options_.outlived && options_.outlived(id) != nullptr) {
      unseen_due_ = unseen_due_ ? std::min(*unseen_due_, due) : due;
      continue;
    }
    forget_unseen(owner);
    owner.seen = snapshot_;  // prevents keep_unseen() from keeping it again
    expired.push_back(id);
  }
  if (expired.empty()) return;
  for (const TaskKey& key : hold_tasks_.judge(unaccounted(), weight_, recovering_, heard_(now))) {
    remove_task(key, out);
  }
  for (const AgentId& id : expired) {
    if (const auto agent = agents_.find(id); agent != agents_.end()) {
      drop_if_done(agents_, agent, out);
    }
  }
}

}  // namespace muster::cluster
