#include "cluster/core/cluster.hpp"

#include <algorithm>
#include <iterator>
#include <limits>
#include <string>
#include <utility>

#include "base/assert.hpp"
#include "cluster/core/join_deltas.hpp"
#include "cluster/core/saved_state.hpp"

namespace muster::cluster {
namespace {

constexpr std::size_t kAll = std::numeric_limits<std::size_t>::max();
constexpr std::size_t kRestoredPart = 2'000;  // records: some 5 ms

template <class From>
void append(std::vector<From>& to, std::vector<From> more) {
  if (to.empty()) {
    to = std::move(more);
  } else {
    std::move(more.begin(), more.end(), std::back_inserter(to));
  }
}

}  // namespace

Cluster::Cluster(ClusterOptions options) : options_{options} {
  if (!options_.replicated) editor_ = make_editor();
}

std::unique_ptr<Editor> Cluster::make_editor() {
  return std::make_unique<Editor>(
      EditorOptions{.hold_down = options_.hold_down,
                    .vips = options_.vips,
                    .max_tasks = options_.max_tasks,
                    .outlived = [this](const AgentId& id) { return outlived(id); },
                    .on_task = [this](const Task& task) { succession_.report(task); }});
}

// ---- leading and following -------------------------------------------------------------------

void Cluster::lead() {
  MUSTER_ASSERT(!leading());
  editor_ = make_editor();
  adoption_ = Adoption{};
  succession_ = Succession{table_};
  publish_overrides();
  // A complete state was heard without them: they are over, unless the snapshot names them. Else
  // nobody has said more than this node knows, and what it knows is what is published.
  const bool heard_all = drop_at_ && last_now_ >= *drop_at_ - kDropUnconfirmed + kSettle;
  if (!heard_all) table_.confirm();
  settled_at_.reset();
  drop_at_.reset();
  claiming_ = false;
  claims_.clear();
  observed_ = false;
  abandoned_.clear();
  resigned_.clear();
  next_burial_.reset();
  ends_.clear();
  ends_over_.clear();
}

std::shared_ptr<void> Cluster::follow() {
  MUSTER_ASSERT(leading() && options_.replicated);
  std::shared_ptr<void> former{editor_.release(), [](void* p) { delete static_cast<Editor*>(p); }};
  adoption_.reset();
  waiting_.clear();
  writes_.clear();
  in_work_.reset();
  snapshot_in_work_ = false;
  drop_at_.reset();
  next_burial_.reset();
  wants_snapshot_ = false;
  table_.unconfirm();
  claiming_ = observed_;
  return former;
}

std::vector<RecordWrite> Cluster::take_writes() {
  return std::exchange(writes_, {});
}

ClusterDelta Cluster::set_members(std::span<const Member> members, TimePoint now) {
  liveness_.update(members, now);
  if (leading()) editor_->hosts_changed();
  return finish(table_.set_down(liveness_.down()));
}

ClusterDelta Cluster::set_checked(std::span<const std::pair<TaskKey, Health>> verdicts) {
  return finish(note_for_succession(table_.set_checked(verdicts)));
}

ClusterDelta Cluster::set_apps(std::span<const AppChange> changes) {
  return finish(note_for_succession(table_.set_apps(changes)));
}

// ---- observations ----------------------------------------------------------------------------

ClusterDelta Cluster::observe(Observation said, TimePoint now, WallTime wall) {
  auto observation = std::make_shared<Observation>(std::move(said));
  if (!leading() || busy()) return begin(std::move(observation), now, wall);
  start(std::move(observation), now);
  return loop_back(editor_->step(kAll, now, wall));
}

ClusterDelta Cluster::begin(std::shared_ptr<Observation> observation, TimePoint now,
                            WallTime wall) {
  ClusterDelta delta;
  delta.complete = complete_;
  if (!leading()) return delta;
  if (observation->snapshot) waiting_.clear();  // it tells all that they would
  waiting_.push_back(std::move(observation));
  if (waiting_.size() > kMaxWaitingObservations) {
    while (busy()) join(delta, advance(kAll, now, wall));
  } else if (!adoption_ && !editor_->busy()) {
    start_next(now);
  }
  return delta;
}

ClusterDelta Cluster::advance(std::size_t records, TimePoint now, WallTime wall) {
  last_now_ = now;
  if (!leading()) return loop_back({});
  if (adoption_) return loop_back(adopt_slice(records, now, wall));
  if (!editor_->busy() && !waiting_.empty()) start_next(now);
  return loop_back(editor_->step(records, now, wall));
}

/// What stands in the table, as writes: for the publisher to know, and for the others' replicas.
std::vector<RecordWrite> Cluster::adopt_slice(std::size_t records, TimePoint now, WallTime wall) {
  std::vector<RecordWrite> known;
  last_now_ = now;
  const auto take = [&](const ShardId& shard, const RecordKey& key) {
    RecordWrite write = table_.read(shard, key);
    if (write.value) known.push_back(std::move(write));
  };
  if (!adoption_->owners) {
    adoption_->owners = true;
    for (const auto& [id, agent] : table_.agents()) take(shard_of(*agent), record_key(id));
    for (const auto& [id, one] : table_.frameworks()) {
      take({ShardKind::frameworks, {}}, record_key(id));
    }
    for (const auto& [at, one] : table_.masters()) take({ShardKind::masters, {}}, record_key(at));
    for (const auto& [name, one] : table_.vips()) take({ShardKind::vips, {}}, record_key(name));
    for (const auto& [id, speaker] : table_.speakers()) {
      editor_->set_speaker(id, !speaker.resigned, now);
      if (speaker.resigned) resigned_.try_emplace(id);
    }
    next_burial_ = now + Editor::kHandOver;
  }
  auto task = adoption_->from ? table_.rows().lower_bound(*adoption_->from) : table_.rows().begin();
  for (; task != table_.rows().end() && records > 0; ++task, --records) {
    const auto& [key, row] = *task;
    const auto* word = row.publisher_record();
    if (word != nullptr && !row.is_local() && word->has_ended()) {
      // The end of a told task whose own record has gone.
      ends_over_.push_back({row.shard_of(*word), record_key(key), std::nullopt});
    } else if (word != nullptr && table_.is_confirmed(row)) {
      take(row.shard_of(*word), record_key(key));
    }
    note_end(key, row);
    if (row.is_local() && row.visible) {
      const Task told = row.value->task();
      editor_->told(key, &told);
    }
  }
  adoption_->from.reset();
  if (task != table_.rows().end()) adoption_->from = task->first;
  editor_->adopt_some(known);
  if (!adoption_->from) {
    succession_.adopt_all();
    for (const auto& [key, row] : table_.instances()) {
      known.push_back(table_.read_instance(key, row.agent));
    }
  }
  if (options_.replicated) append(writes_, std::move(known));
  if (adoption_->from) return {};
  adoption_.reset();
  return editor_->settle(now, wall);
}

bool Cluster::busy() const noexcept {
  return leading() && (adoption_ || editor_->busy() || !waiting_.empty());
}

void Cluster::start(std::shared_ptr<Observation> observation, TimePoint now) {
  last_now_ = now;
  in_work_ = std::move(observation);
  snapshot_in_work_ = snapshot_in_work_ || in_work_->snapshot;
  if (in_work_->snapshot) {
    for (auto& [id, resigned] : resigned_) resigned.in_work = true;
  }
  succession_.begin(*in_work_);
  editor_->begin(in_work_.get(), now, &in_work_->tasks);
}

void Cluster::start_next(TimePoint now) {
  auto next = std::move(waiting_.front());
  waiting_.pop_front();
  start(std::move(next), now);
}

ClusterDelta Cluster::on_timer(TimePoint now, WallTime wall) {
  last_now_ = now;
  liveness_.on_timer(now);
  ClusterDelta delta = table_.set_down(liveness_.down());
  if (speaker_) {
    join(delta, write_own(speaker_->on_timer(now, wall)));
    take_back(now);
  }
  join(delta, apply(drop_told(now)));
  join(delta, review_drains(now));
  std::vector<RecordWrite> writes;
  if (leading()) {
    if (!adoption_) writes = editor_->on_timer(now, wall);
    if (drop_at_ && editor_->recovering()) drop_at_.reset();
    if (may_drop_tasks() && !drop_at_) drop_at_ = now + Editor::kHandOver;
    if (drop_at_ && now >= *drop_at_) {
      drop_at_.reset();
      join(delta, apply(table_.all_from_disk()));
    }
    if (next_burial_ && now >= *next_burial_) join(delta, bury_abandoned(now));
  } else {
    if (settled_at_ && now >= *settled_at_) {
      settled_at_.reset();
      complete_ = true;
    }
    if (drop_at_ && now >= *drop_at_) {
      drop_at_.reset();
      writes = table_.unconfirmed();
      table_.confirm();
      make_claims(writes);
      claiming_ = false;
      append(writes, table_.all_from_disk());
    }
  }
  join(delta, loop_back(std::move(writes)));
  return delta;
}

std::optional<TimePoint> Cluster::next_deadline() const {
  std::optional<TimePoint> first = liveness_.next_deadline();
  const auto consider = [&first](std::optional<TimePoint> deadline) {
    if (deadline && (!first || *deadline < *first)) first = deadline;
  };
  consider(settled_at_);
  consider(drop_at_);
  if (speaker_) consider(speaker_->next_deadline());
  consider(take_back_at_);
  consider(drain_review_at_);
  for (const auto& [agent, drop_at] : drop_told_at_) consider(drop_at);
  if (leading()) consider(next_burial_);
  if (wants_snapshot_) consider(asked_anew_ ? *asked_anew_ + kAskAnew : last_now_);
  if (may_drop_tasks() && !drop_at_) consider(last_now_);
  if (leading() && !adoption_) consider(editor_->next_deadline());
  if (leading() && !ends_over_.empty()) consider(last_now_);
  return first;
}

/// The seam: what this node writes goes to its own view, and to the others by take_writes().
ClusterDelta Cluster::loop_back(std::vector<RecordWrite> writes) {
  std::shared_ptr<Observation> done;
  std::vector<Said> said;
  if (leading()) said = editor_->take_said();
  if (leading() && !adoption_ && !editor_->busy()) {
    observed_ = observed_ || snapshot_in_work_;
    if (std::exchange(snapshot_in_work_, false)) {
      for (auto& [id, resigned] : resigned_) {
        if (resigned.in_work && !resigned.taken) resigned.taken = last_now_;
      }
    }
    if (editor_->take_lost_sight()) wants_snapshot_ = true;
    done = std::exchange(in_work_, nullptr);
    // A snapshot taken while the master recovers lacks what has not come back: not yet complete.
    if (observed_ && !editor_->recovering()) complete_ = true;
    if (observed_ && waiting_.empty() && !heard_claims_.empty()) append(writes, settle_claims());
  }
  if (leading()) append(writes, std::exchange(ends_over_, {}));
  ClusterDelta delta = apply(writes, Table::Source::node, std::move(said));
  if (leading() && observed_ && !table_.all_confirmed()) {
    // What was not adopted (lead()), and the first snapshot has not named either.
    auto unnamed = table_.unconfirmed_tasks();
    table_.confirm();
    join(delta, apply(unnamed));
    append(writes, std::move(unnamed));
  }
  if (done != nullptr) {
    auto ends = end_told(*done);
    if (!ends.empty()) join(delta, apply(ends));
    append(writes, std::move(ends));
    join(delta, end_drains(*done));
  }
  if (leading() && options_.replicated) {
    mark_complete(writes);
    append(writes_, std::move(writes));
  }
  return finish(std::move(delta));
}

void Cluster::mark_complete(std::vector<RecordWrite>& writes) {
  if (!complete_ || !observed_ || busy()) return;
  // While a master recovers, this node's disk is not the whole: others would drop what it lacks.
  if (editor_->recovering() && !table_.complete_record()) return;
  const CompleteRecord now{table_.agents().size(), table_.speakers().size()};
  if (table_.complete_record() == now) return;
  auto encoded = encode(now);
  if (!encoded) return;
  writes.push_back({{ShardKind::masters, {}}, complete_key(), std::move(*encoded)});
  table_.apply({&writes.back(), 1});
}

ClusterDelta Cluster::note_for_succession(ClusterDelta delta) {
  if (leading()) succession_.note(delta, detects_new_tasks());
  return delta;
}

/// Completes every delta. The publisher adds the exclusions that follow from it, so that no
/// consumer sees a replaced task in service.
ClusterDelta Cluster::finish(ClusterDelta delta) {
  if (leading() && !adoption_) {
    auto writes = succession_.reconcile(editor_->held_tasks(), !editor_->busy());
    if (!writes.empty()) join(delta, table_.apply(writes));
    if (options_.replicated) append(writes_, std::move(writes));
  }
  delta.complete = complete_;
  return delta;
}

// ---- the saved state -------------------------------------------------------------------------

std::vector<std::byte> Cluster::save() const {
  SaveJob job;
  job.collect(*this, kAll);
  return job.write();
}

/// Into an empty view, where nearly everything is new.
ClusterDelta Cluster::show_restored(std::span<const RecordWrite> writes, const Tell& tell) {
  ClusterDelta all;
  while (!writes.empty()) {
    const auto some = writes.first(std::min(kRestoredPart, writes.size()));
    writes = writes.subspan(some.size());
    ClusterDelta part = table_.apply(some, Table::Source::disk);
    part.complete = complete_ && writes.empty();
    if (tell) tell(part);
    join_news(all, std::move(part));
  }
  return finish(std::move(all));
}

Result<ClusterDelta, DecodeError> Cluster::restore(std::span<const std::byte> bytes, TimePoint now,
                                                   WallTime wall, const Tell& tell) {
  MUSTER_ASSERT(!observed_ && !busy());
  auto loaded = read_state(bytes);
  if (!loaded) return loaded.error();
  if (loaded->unreadable > 0) {
    problems_.push_back({"record", "saved state",
                         std::to_string(loaded->unreadable) + " records could not be read"});
  }
  complete_ = complete_ || loaded->complete;
  last_now_ = now;
  ClusterDelta delta = show_restored(loaded->writes, tell);
  restore_drains();
  if (!leading()) return delta;
  auto corrected = editor_->adopt(loaded->writes, now, wall);
  ClusterDelta rest = follow_up(loaded->writes, delta);
  table_.confirm();
  succession_.adopt_all();
  for (const auto& [key, row] : table_.rows()) note_end(key, row);
  join(rest, loop_back(std::move(corrected)));
  if (tell && !rest.empty()) tell(rest);
  join(delta, std::move(rest));
  return delta;
}

const Table& Cluster::view() const noexcept {
  return table_;
}

Cluster::Status Cluster::status(TimePoint) const {
  Status status;
  status.complete = complete_;
  status.observed = observed_;
  status.waiting_tasks = table_.waiting();
  status.speakers = table_.speakers().size();
  if (speaker_) {
    status.own_agent = speaker_->agent();
    status.own_tasks = speaker_->tasks();
    status.own_held = speaker_->held();
    status.held_tasks = speaker_->held();
    status.held_since = speaker_->held_since();
  }
  if (!leading()) return status;
  status.recovering = editor_->recovering();
  status.held_tasks += editor_->held_tasks().size();
  status.held_agents = editor_->held_agents().size();
  status.held_frameworks = editor_->held_frameworks().size();
  const auto since = editor_->held_since();
  if (since && (!status.held_since || *since < *status.held_since)) status.held_since = since;
  return status;
}

std::vector<Problem> Cluster::take_problems() {
  std::vector<Problem> all = std::exchange(problems_, {});
  append(all, table_.take_problems());
  if (leading()) append(all, editor_->take_problems());
  if (speaker_) append(all, speaker_->take_problems());
  return all;
}

}  // namespace muster::cluster
