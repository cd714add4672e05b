#include "cluster/core/cluster.hpp"

#include <algorithm>
#include <iterator>
#include <limits>
#include <string>
#include <utility>

#include "base/assert.hpp"
#include "base/task_origin.hpp"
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

/// Makes equal VIP names of two tasks share one string. Separate copies would be freed later from
/// between the task IDs, which have the same size, and leave those pages half empty.
void share_vip_names(Task& task, const Task& previous) {
  for (std::size_t i = 0; i < std::min(task.ports.size(), previous.ports.size()); ++i) {
    if (task.ports[i].vips == previous.ports[i].vips) task.ports[i].vips = previous.ports[i].vips;
  }
}

/// Decodes the valid task records once for the editor and the table, which then share the IDs.
std::vector<Said> decode_tasks(std::span<const RecordWrite> writes) {
  std::vector<Said> tasks;
  for (std::size_t i = 0; i < writes.size(); ++i) {
    const RecordWrite& write = writes[i];
    if (!write.value || !is_in_place(write)) continue;
    auto task = decode_task(write.shard, write.key, *write.value);
    if (!task) continue;
    if (!tasks.empty()) share_vip_names(*task, *tasks.back().task);
    tasks.push_back({i, std::make_shared<Task>(std::move(*task))});
  }
  return tasks;
}

/// Returns true if only the publisher lists a task, although its agent has a speaker. The publisher
/// deletes such a record after Editor::kHandOver, but a partition can prevent that.
bool is_unreported(const Table& table, const TaskRow& row) {
  if (row.is_local()) return false;
  const auto speaker = table.speakers().find(*row.agent);
  return speaker != table.speakers().end() && !speaker->second.resigned;
}

/// Returns true if the write deletes a publisher's task record that has not been confirmed.
bool deletes_unconfirmed_task(const Table& table, const RecordWrite& write) {
  if (write.value || write.shard.kind != ShardKind::agent) return false;
  const auto key = parse_task_key(write.key);
  const auto row = key ? table.rows().find(*key) : table.rows().end();
  return row != table.rows().end() && !row->second.is_local() && !table.is_confirmed(row->second);
}

/// Returns true if the write would lift an unconfirmed termination, and so show a local report
/// again.
bool lifts_unconfirmed_termination(const Table& table, const RecordWrite& write) {
  const auto key = write.shard.kind == ShardKind::agent ? parse_task_key(write.key) : std::nullopt;
  const auto row = key ? table.rows().find(*key) : table.rows().end();
  if (row == table.rows().end() || !row->second.is_local() || table.is_confirmed(row->second))
    return false;
  const auto* const published = row->second.publisher_record();
  if (published == nullptr || !published->has_ended()) return false;
  if (!write.value) return true;
  const auto task = decode_task(write.shard, write.key, *write.value);
  return task && !is_terminal(task->state);
}

/// Returns the deletions of termination records that are due. Call it once per Editor::kHandOver.
///
/// A node that receives such a deletion before the speaker's own would revive the task. The
/// speaker's deletion therefore waits in the queue for one call, and the publisher's for another.
std::vector<RecordWrite> take_expired_terminations(Terminations& terminations, const Table& table) {
  std::vector<RecordWrite> expired;
  for (RecordWrite& deletion : terminations.take_deletions()) {
    if (deletion.shard.kind == ShardKind::agent_tasks) {
      deletion.shard.kind = ShardKind::agent;
      terminations.schedule_deletion(std::move(deletion));
    } else if (const RecordWrite current = table.read(deletion.shard, deletion.key);
               current.value) {
      // A task with the same ID may have replaced the record.
      const auto task = decode_task(current.shard, current.key, *current.value);
      if (task && is_terminal(task->state)) expired.push_back(std::move(deletion));
    }
  }
  return expired;
}

/// What is seen of told tasks uses VIPs and weighs; who publishes has to know.
void tell_publisher(Editor& editor, const ClusterDelta& delta) {
  for (const Change<Task>& change : delta.tasks) {
    const bool was = change.before && change.before->told;
    const bool is = change.after && change.after->told;
    if (!was && !is) continue;
    editor.told(key_of(is ? *change.after : *change.before), is ? change.after.get() : nullptr);
  }
}

}  // namespace

Cluster::Cluster(ClusterOptions options) : options_{std::move(options)} {
  if (!options_.replicated) publishing_ = std::make_unique<Publishing>(*this);
}

Cluster::Publishing::Publishing(Cluster& cluster)
    : editor{{.hold_down = cluster.options_.hold_down,
              .vips = cluster.options_.vips,
              .max_tasks = cluster.options_.max_tasks,
              .outlived = [&cluster](const AgentId& id) { return cluster.outlived(id); },
              .on_task =
                  [this, &on_task = cluster.options_.on_task](const Task& task) {
                    succession.report(task, on_task && on_task(task));
                  }}},
      succession{cluster.table_},
      terminations{cluster.table_},
      handovers{cluster.table_} {}

/// Returns a lost agent if its tasks presumably still run, and null otherwise. They do if the host
/// is alive and no other agent has registered at the same address. An agent that loses its state
/// registers with a new ID.
std::shared_ptr<const Agent> Cluster::outlived(const AgentId& id) const {
  auto agent = table_.agent(id);
  if (agent == nullptr || !(local_agent_.is_on_this_host(id) || liveness_.lives(*agent)))
    return nullptr;
  const auto is_successor = [&](const auto& known) {
    const Agent& other = *known.second;
    return other.id != id && other.port == agent->port && !table_.unseen().contains(other.id) &&
           std::find_first_of(other.addresses.begin(), other.addresses.end(),
                              agent->addresses.begin(),
                              agent->addresses.end()) != other.addresses.end();
  };
  const auto all = table_.agents();
  return std::any_of(all.begin(), all.end(), is_successor) ? nullptr : agent;
}

// ---- leading and following -------------------------------------------------------------------

void Cluster::lead(bool after_gap) {
  MUSTER_ASSERT(!leading());
  publishing_ = std::make_unique<Publishing>(*this);
  Publishing& publishing = *publishing_;
  if (after_gap) publishing.editor.note_gap();
  publishing.outbox = overrides_.commit();
  const Merge merge = std::exchange(merge_, {});
  for (const auto& [key, shard] : merge.removed_locally) {
    publishing.outbox.push_back(table_.read(shard, key));
  }
  // Saved tasks that were missing from a publisher's complete state have ended, unless the snapshot
  // lists them. Without such a state, this node serves its saved tasks until the master responds.
  const bool received_complete_state =
      merge.complete_at && last_now_ >= *merge.complete_at + kSettle;
  publishing.adoption = Adoption{};
  publishing.adoption->takes_saved_tasks = !received_complete_state;
  settled_at_.reset();
  claims_.set_collecting(false);
  claims_.take_outgoing();  // discarded: this node publishes them itself
  observed_ = false;
}

std::shared_ptr<void> Cluster::follow() {
  MUSTER_ASSERT(leading() && options_.replicated);
  std::shared_ptr<void> former = std::move(publishing_);
  unconfirm();
  claims_.set_collecting(observed_);
  return former;
}

void Cluster::unconfirm() {
  MUSTER_ASSERT(!leading());
  merge_ = {};
  reported_ = {};
  table_.unconfirm();
  reuse_.scan_on_next_start();
}

std::vector<RecordWrite> Cluster::take_writes() {
  if (!leading()) return {};
  return std::exchange(publishing_->outbox, {});
}

ClusterDelta Cluster::set_members(std::span<const Member> members, TimePoint now) {
  last_now_ = now;
  liveness_.update(members, now);
  if (leading()) {
    publishing_->editor.hosts_changed();
    if (publishing_->editor.held_agents().size() > 0 && !table_.speakers().empty()) {
      reuse_.request_scan(now);  // see is_speaker_down()
    }
  }
  return finish(table_.set_down(liveness_.down()));
}

ClusterDelta Cluster::set_checked(std::span<const std::pair<TaskKey, Health>> verdicts) {
  return finish(note_for_succession(table_.set_checked(verdicts)));
}

ClusterDelta Cluster::set_apps(std::span<const AppChange> changes) {
  return finish(note_for_succession(table_.set_apps(changes)));
}

ClusterDelta Cluster::set_unwanted(std::span<const TaskKey> tasks) {
  if (leading()) {
    for (const TaskKey& key : tasks) publishing_->succession.set_unwanted(key);
  }
  return finish({});
}

std::optional<ClusterDelta> Cluster::set_drained(const TaskKey& key, bool drained, TimePoint now,
                                                 WallTime wall) {
  last_now_ = now;
  const auto write = drains_.set_drained(key, drained, now, wall);
  if (!write) return std::nullopt;
  return finish(apply({&*write, 1}));
}

ClusterDelta Cluster::override_static_vips(const Observation& changes, WallTime wall) {
  MUSTER_ASSERT(!leading());
  return finish(apply(overrides_.add(changes, options_.vips, wall)));
}

ClusterDelta Cluster::end_overrides() {
  return finish(apply(overrides_.revert()));
}

// ---- observations ----------------------------------------------------------------------------

ClusterDelta Cluster::observe(Observation said, TimePoint now, WallTime wall) {
  auto observation = std::make_shared<Observation>(std::move(said));
  if (!leading() || publishing_->busy()) return begin(std::move(observation), now, wall);
  start(*publishing_, std::move(observation), now);
  return loop_back(*publishing_, publishing_->editor.step(kAll, now, wall));
}

ClusterDelta Cluster::begin(std::shared_ptr<Observation> observation, TimePoint now,
                            WallTime wall) {
  ClusterDelta delta;
  delta.complete = complete_;
  if (!leading()) return delta;
  Publishing& publishing = *publishing_;
  if (observation->snapshot) publishing.waiting.clear();  // it tells all that they would
  publishing.waiting.push_back(std::move(observation));
  if (publishing.waiting.size() > kMaxWaitingObservations) {
    while (publishing.busy()) join(delta, advance(kAll, now, wall));
  } else if (!publishing.adoption && !publishing.editor.busy()) {
    start_next(publishing, now);
  }
  return delta;
}

ClusterDelta Cluster::advance(std::size_t records, TimePoint now, WallTime wall) {
  last_now_ = now;
  if (!leading()) return finish({});
  Publishing& publishing = *publishing_;
  if (publishing.adoption) {
    return loop_back(publishing, adopt_slice(publishing, records, now, wall));
  }
  if (!publishing.editor.busy() && !publishing.waiting.empty()) start_next(publishing, now);
  return loop_back(publishing, publishing.editor.step(records, now, wall));
}

/// What stands in the table, as writes: for the publisher to know, and for the others' replicas.
std::vector<RecordWrite> Cluster::adopt_slice(Publishing& publishing, std::size_t records,
                                              TimePoint now, WallTime wall) {
  std::vector<RecordWrite> known;
  std::vector<RecordWrite> saved;
  last_now_ = now;
  const auto take = [&](const ShardId& shard, const RecordKey& key) {
    RecordWrite write = table_.read(shard, key);
    if (write.value) known.push_back(std::move(write));
  };
  if (!publishing.adoption->owners) {
    publishing.adoption->owners = true;
    for (const auto& [id, agent] : table_.agents()) {
      // The record of a stale agent would make the other nodes' stale tasks on it visible.
      const bool is_stale = !table_.is_confirmed_agent(id) && is_from_mesos(id);
      (is_stale ? saved : known).push_back(table_.read(shard_of(*agent), record_key(id)));
    }
    publishing.has_unpublished_agents = !saved.empty();
    for (const auto& [id, one] : table_.frameworks()) {
      take({ShardKind::frameworks, {}}, record_key(id));
    }
    for (const auto& [at, one] : table_.masters()) take({ShardKind::masters, {}}, record_key(at));
    for (const auto& [name, one] : table_.vips()) take({ShardKind::vips, {}}, record_key(name));
    publishing.handovers.adopt(publishing.editor, now);
    publishing.next_burial = now + Editor::kHandOver;
  }
  auto task = publishing.adoption->from ? table_.rows().lower_bound(*publishing.adoption->from)
                                        : table_.rows().begin();
  for (; task != table_.rows().end() && records > 0; ++task, --records) {
    const auto& [key, row] = *task;
    const auto* word = row.publisher_record();
    if (word != nullptr && !row.is_local() && word->has_ended()) {
      // The speaker no longer reports the task, so Terminations will delete the record.
    } else if (word != nullptr && table_.is_confirmed(row)) {
      take(row.shard_of(*word), record_key(key));
    } else if (word != nullptr && publishing.adoption->takes_saved_tasks) {
      // No master confirms static backends and terminations, so they are published as they are.
      const bool is_stale = !word->has_ended() && is_from_mesos(key.framework);
      (is_stale ? saved : known).push_back(table_.read(row.shard_of(*word), record_key(key)));
    }
    publishing.terminations.adopt(key, row);
    if (row.is_local() && row.visible) {
      const Task told = row.value->task();
      publishing.editor.told(key, &told);
    }
  }
  publishing.adoption->from.reset();
  if (task != table_.rows().end()) publishing.adoption->from = task->first;
  publishing.editor.adopt_some(known);
  publishing.editor.adopt_some(saved, Editor::Source::unpublished);
  if (!publishing.adoption->from) {
    publishing.succession.adopt_all();
    for (const auto& [key, row] : table_.instances()) {
      known.push_back(table_.read_instance(key, row.agent));
    }
  }
  enqueue(publishing, std::move(known));
  if (publishing.adoption->from) return {};
  if (publishing.adoption->takes_saved_tasks) table_.confirm();
  publishing.adoption.reset();
  return publishing.editor.settle(now, wall);
}

bool Cluster::busy() const noexcept {
  return leading() && publishing_->busy();
}

void Cluster::start(Publishing& publishing, std::shared_ptr<Observation> observation,
                    TimePoint now) {
  last_now_ = now;
  publishing.in_work = std::move(observation);
  publishing.snapshot_in_work = publishing.snapshot_in_work || publishing.in_work->snapshot;
  if (publishing.in_work->snapshot) publishing.handovers.on_snapshot_started();
  publishing.succession.begin(*publishing.in_work);
  if (options_.on_observation) options_.on_observation(*publishing.in_work);
  publishing.editor.begin(publishing.in_work.get(), now, &publishing.in_work->tasks);
}

void Cluster::start_next(Publishing& publishing, TimePoint now) {
  auto next = std::move(publishing.waiting.front());
  publishing.waiting.pop_front();
  start(publishing, std::move(next), now);
}

ClusterDelta Cluster::on_timer(TimePoint now, WallTime wall) {
  last_now_ = now;
  liveness_.on_timer(now);
  ClusterDelta delta = table_.set_down(liveness_.down());
  join(delta, local_agent_.on_timer(now, wall));
  join(delta, apply(remote_agents_.take_unconfirmed(now)));
  join(delta, apply(drains_.on_timer(now, leading())));
  if (leading()) {
    on_publisher_timer(*publishing_, now, wall, delta);
  } else {
    on_follower_timer(now, delta);
  }
  return delta;
}

void Cluster::on_publisher_timer(Publishing& publishing, TimePoint now, WallTime wall,
                                 ClusterDelta& delta) {
  std::vector<RecordWrite> writes;
  if (!publishing.adoption) writes = publishing.editor.on_timer(now, wall);
  std::optional<TimePoint>& drop_at = publishing.drop_saved_reports_at;
  if (publishing.editor.recovering()) drop_at.reset();
  if (may_drop_tasks(publishing) && !drop_at) drop_at = now + Editor::kHandOver;
  if (drop_at && now >= *drop_at) {
    drop_at.reset();
    join(delta, apply(table_.all_from_disk()));
  }
  if (publishing.terminations.has_deletions() && !publishing.next_burial) {
    publishing.next_burial = now + Editor::kHandOver;
  }
  if (publishing.next_burial && now >= *publishing.next_burial) {
    join(delta, bury_abandoned(publishing, now));
    // In front of the editor's writes, which the table does not contain yet.
    const auto expired = take_expired_terminations(publishing.terminations, table_);
    writes.insert(writes.begin(), expired.begin(), expired.end());
  }
  join(delta, loop_back(publishing, std::move(writes)));
}

void Cluster::on_follower_timer(TimePoint now, ClusterDelta& delta) {
  join(delta, apply(reported_.take_ended(table_, now)));
  if (const auto withheld = merge_.replaced.take_expired(now); !withheld.empty()) {
    join(delta, apply(withheld));
    watch_completeness(now);
  }
  if (settled_at_ && now >= *settled_at_) {
    settled_at_.reset();
    complete_ = true;
  }
  std::vector<RecordWrite> writes;
  if (merge_.complete_at && now >= *merge_.complete_at + kDropUnconfirmed) {
    merge_.complete_at.reset();
    writes = table_.unconfirmed();
    table_.confirm();
    claims_.collect(writes);
    claims_.set_collecting(false);
    append(writes, table_.all_from_disk());
  }
  join(delta, finish(apply(writes)));
}

std::optional<TimePoint> Cluster::next_deadline() const {
  std::optional<TimePoint> first = liveness_.next_deadline();
  const auto consider = [&first](std::optional<TimePoint> deadline) {
    if (deadline && (!first || *deadline < *first)) first = deadline;
  };
  consider(local_agent_.next_deadline());
  if (!busy()) consider(reuse_.next_deadline());
  consider(drains_.next_deadline());
  consider(remote_agents_.next_deadline());
  if (!leading()) {
    consider(settled_at_);
    if (merge_.complete_at) consider(*merge_.complete_at + kDropUnconfirmed);
    consider(merge_.replaced.next_deadline());
    consider(reported_.next_deadline());
    return first;
  }
  const Publishing& publishing = *publishing_;
  consider(publishing.drop_saved_reports_at);
  consider(publishing.next_burial);
  if (publishing.wants_snapshot) consider(asked_anew_ ? *asked_anew_ + kAskAnew : last_now_);
  if (may_drop_tasks(publishing) && !publishing.drop_saved_reports_at) consider(last_now_);
  if (!publishing.adoption) consider(publishing.editor.next_deadline());
  if (publishing.terminations.has_deletions() && !publishing.next_burial) consider(last_now_);
  return first;
}

ClusterDelta Cluster::publish(Publishing& publishing, std::vector<RecordWrite> writes,
                              std::vector<Said> said) {
  ClusterDelta delta = apply(writes, std::move(said));
  enqueue(publishing, std::move(writes));
  return delta;
}

void Cluster::enqueue(Publishing& publishing, std::vector<RecordWrite> writes) const {
  if (options_.replicated) append(publishing.outbox, std::move(writes));
}

/// The seam: what this node writes goes to its own view, and to the others by take_writes().
ClusterDelta Cluster::loop_back(Publishing& publishing, std::vector<RecordWrite> writes) {
  std::shared_ptr<Observation> done;
  std::vector<Said> said = publishing.editor.take_said();
  if (!publishing.adoption && !publishing.editor.busy()) {
    observed_ = observed_ || publishing.snapshot_in_work;
    if (std::exchange(publishing.snapshot_in_work, false)) {
      publishing.handovers.on_snapshot_finished(last_now_);
    }
    if (publishing.editor.take_lost_sight()) publishing.wants_snapshot = true;
    done = std::exchange(publishing.in_work, nullptr);
    // A snapshot taken while the master recovers lacks what has not come back: not yet complete.
    if (observed_ && !publishing.editor.recovering()) complete_ = true;
    if (observed_ && publishing.waiting.empty() && claims_.has_received()) {
      append(writes, settle_claims(publishing));
    }
  }
  ClusterDelta delta = publish(publishing, std::move(writes), std::move(said));
  if (observed_ && !table_.all_confirmed()) {
    // What was not adopted (lead()), and the first snapshot has not named either.
    auto unnamed = table_.unconfirmed_tasks();
    table_.confirm();
    join(delta, publish(publishing, std::move(unnamed)));
  }
  if (done != nullptr) {
    auto ends = publishing.terminations.observe(*done);
    const auto is_missing = [&publishing](const AgentId& id) {
      return !publishing.editor.is_listed(id);
    };
    publishing.editor.end_agents(replaced_agents(table_, done->agents, is_missing), ends);
    join(delta, publish(publishing, std::move(ends)));
    join(delta, apply(drains_.remove_terminated(*done)));
  }
  if (options_.replicated) {
    mark_complete(publishing);
    if (table_.complete_record()) {
      enqueue(publishing, reported_.unmark_all());
    } else if (done != nullptr) {
      enqueue(publishing, reported_.mark(*done));
    }
  }
  return finish(std::move(delta));
}

void Cluster::mark_complete(Publishing& publishing) {
  if (!complete_ || !observed_ || publishing.busy()) return;
  // While a master recovers, this node's disk is not the whole: others would drop what it lacks.
  if (!is_verified(publishing) &&
      (!table_.complete_record() || publishing.has_unpublished_agents)) {
    return;
  }
  if (std::exchange(publishing.has_unpublished_agents, false)) {
    // The record counts the saved agents that are still held, and followers wait for all of them.
    for (const auto& [id, agent] : table_.agents()) {
      publishing.outbox.push_back(table_.read(shard_of(*agent), record_key(id)));
    }
  }
  const CompleteRecord now{table_.agents().size(), table_.speakers().size()};
  if (table_.complete_record() == now) return;
  auto encoded = encode(now);
  if (!encoded) return;
  publishing.outbox.push_back({{ShardKind::masters, {}}, complete_key(), std::move(*encoded)});
  table_.apply({&publishing.outbox.back(), 1});
}

ClusterDelta Cluster::note_for_succession(ClusterDelta delta) {
  if (leading()) publishing_->succession.note(delta, detects_new_tasks(*publishing_));
  return delta;
}

/// Completes every delta. The publisher adds the exclusions that follow from it, so that no
/// consumer sees a replaced task in service.
ClusterDelta Cluster::finish(ClusterDelta delta) {
  watch_endpoints(delta);
  if (const auto ended = reuse_.take_ended(); !ended.empty()) join(delta, end_tasks(ended));
  if (leading() && !publishing_->adoption) {
    Publishing& publishing = *publishing_;
    auto writes =
        publishing.succession.reconcile(publishing.editor.held_tasks(), !publishing.editor.busy());
    if (!writes.empty()) join(delta, table_.apply(writes));
    enqueue(publishing, std::move(writes));
  }
  delta.complete = complete_;
  return delta;
}

// ---- reused endpoints --------------------------------------------------------------------------

/// Followers leave the tasks of failed hosts to the publisher.
bool Cluster::is_unverified(const TaskKey& key, const TaskRow& row) const {
  const Speaker* const speaker = local_agent_.speaker();
  if (row.from_disk || (speaker && speaker->held_tasks().holds(key))) return true;
  if ((!row.is_local() && !table_.is_confirmed(row)) || is_unreported(table_, row)) return true;
  if (!leading()) return false;
  const Editor& editor = publishing_->editor;
  // A local report stays as it was when its agent vanished, if the daemon stopped too.
  return row.value->host_down() || editor.held_tasks().holds(key) ||
         (row.is_local() && editor.held_agents().holds(*row.agent) && is_speaker_down(*row.agent));
}

bool Cluster::is_speaker_down(const AgentId& agent) const {
  const auto speaker = table_.speakers().find(agent);
  if (speaker == table_.speakers().end()) return false;
  const Member* const node = liveness_.find(NodeId{speaker->second.node});
  return node != nullptr && node->status != MemberStatus::alive;
}

void Cluster::watch_endpoints(const ClusterDelta& delta) {
  const Speaker* const speaker = local_agent_.speaker();
  std::uint64_t begun = 0;
  bool any = !table_.all_confirmed() || table_.from_disk() > 0;
  const auto count_holds = [&](const auto& held) {
    begun += held.holds_begun();
    any = any || held.size() > 0;
  };
  const auto goes_down = [](const Change<Task>& change) {
    return change.after && change.after->host_down && !(change.before && change.before->host_down);
  };
  const auto loses_report = [](const Change<Task>& change) {
    return change.before && change.before->told && change.after && !change.after->told;
  };
  if (speaker != nullptr) count_holds(speaker->held_tasks());
  bool is_adopting = false;
  if (leading()) {
    count_holds(publishing_->editor.held_tasks());
    if (!table_.speakers().empty()) count_holds(publishing_->editor.held_agents());
    if (std::ranges::any_of(delta.tasks, goes_down)) reuse_.request_scan(last_now_);
    is_adopting = publishing_->adoption.has_value();
  }
  if (std::ranges::any_of(delta.tasks, loses_report)) reuse_.request_scan(last_now_);
  const bool has_new_holds = std::exchange(holds_begun_, begun) != begun;
  const bool has_cleared = std::exchange(had_unverified_, any) && !any;
  if (has_new_holds || has_cleared) reuse_.request_scan(last_now_);
  if (is_adopting) return;
  reuse_.note(delta, last_now_);
  // During a snapshot, the tasks that it omits are not held yet.
  if (!busy()) reuse_.scan(last_now_);
}

/// Removes unverified tasks. Those that this node does not write leave only its own view.
ClusterDelta Cluster::end_tasks(const std::set<TaskKey>& keys) {
  std::vector<RecordWrite> own;
  std::vector<RecordWrite> local;
  Observation reported;
  for (const TaskKey& key : keys) {
    const TaskRow& row = table_.rows().at(key);
    if (row.is_local() && local_agent_.owns(row.shard_of(*row.value))) {
      local_agent_.speaker()->end_task(key, own);
    } else if (row.is_local() ? row.from_disk
                              : !table_.is_confirmed(row) || is_unreported(table_, row)) {
      local.push_back({row.shard_of(*row.value), record_key(key), std::nullopt});
      if (!leading() && !row.is_local() && table_.is_confirmed(row)) {
        merge_.removed_locally.insert_or_assign(local.back().key, local.back().shard);
      }
    } else if (row.is_local()) {
      reported.tasks_gone.push_back({key, GoneReason::terminal});
    }
  }
  ClusterDelta delta;
  if (leading()) {
    std::vector<RecordWrite> published;
    for (const TaskKey& key : keys) publishing_->editor.end_task(key, published);
    append(published, publishing_->terminations.observe(reported));
    delta = apply(local);
    join(delta, publish(*publishing_, std::move(published)));
  } else {
    // A follower hides another node's report with a termination record in its own view.
    const std::vector<RecordWrite> terminations = Terminations{table_}.observe(reported);
    delta = apply(local);
    join(delta, apply(terminations));
  }
  join(delta, local_agent_.write(std::move(own)));
  return delta;
}

// ---- the saved state -------------------------------------------------------------------------

std::vector<std::byte> Cluster::save() const {
  SaveJob job;
  job.collect(*this, kAll);
  return job.write();
}

Result<ClusterDelta, DecodeError> Cluster::restore(std::span<const std::byte> bytes, TimePoint now,
                                                   WallTime wall, const Tell& tell) {
  MUSTER_ASSERT(!observed_ && !busy());
  auto saved = StateReader::open(bytes);
  if (!saved) return saved.error();
  complete_ = complete_ || saved->complete();
  last_now_ = now;
  ClusterDelta delta;
  std::vector<RecordWrite> other_records;  // follow_up() does not need the tasks' records
  while (saved->remaining() > 0) {
    std::vector<RecordWrite> writes = saved->next(kRestoredPart);
    std::vector<Said> tasks = decode_tasks(writes);
    if (leading()) publishing_->editor.adopt_some(writes, Editor::Source::saved, tasks);
    ClusterDelta part = table_.apply(writes, Table::Source::disk, std::move(tasks));
    part.complete = complete_ && saved->remaining() == 0;
    if (tell) tell(part);
    join_news(delta, std::move(part));
    std::erase_if(writes, [](const auto& write) { return write.key.kind == RecordKind::task; });
    append(other_records, std::move(writes));
  }
  if (saved->unreadable() > 0) {
    problems_.push_back({"record", "saved state",
                         std::to_string(saved->unreadable()) + " records could not be read"});
  }
  delta = finish(std::move(delta));
  reuse_.scan_on_next_start();
  drains_.on_restored(now);
  if (!leading()) return delta;
  Publishing& publishing = *publishing_;
  auto corrected = publishing.editor.settle(now, wall);
  ClusterDelta rest = follow_up(other_records, delta);
  table_.confirm();
  publishing.succession.adopt_all();
  for (const auto& [key, row] : table_.rows()) publishing.terminations.adopt(key, row);
  join(rest, loop_back(publishing, std::move(corrected)));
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
  if (const Speaker* const speaker = local_agent_.speaker()) {
    status.own_agent = speaker->agent();
    status.own_tasks = speaker->tasks();
    status.own_held = speaker->held();
    status.held_tasks = speaker->held();
    status.held_since = speaker->held_since();
  }
  if (!leading()) return status;
  const Editor& editor = publishing_->editor;
  status.recovering = editor.recovering();
  status.held_tasks += editor.held_tasks().size();
  status.held_agents = editor.held_agents().size();
  status.held_frameworks = editor.held_frameworks().size();
  const auto since = editor.held_since();
  if (since && (!status.held_since || *since < *status.held_since)) status.held_since = since;
  return status;
}

std::vector<Problem> Cluster::take_problems() {
  std::vector<Problem> all = std::exchange(problems_, {});
  append(all, table_.take_problems());
  if (leading()) append(all, publishing_->editor.take_problems());
  if (Speaker* const speaker = local_agent_.speaker()) append(all, speaker->take_problems());
  return all;
}

// ---- replication -------------------------------------------------------------------------------

// What replication brings: to a follower, who becomes what is published, and to who leads.

ClusterDelta Cluster::replicate(std::span<const RecordWrite> writes, TimePoint now) {
  last_now_ = now;
  std::vector<RecordWrite> unpublished;
  if (ignores_published_) {
    const std::vector<std::string> published = published_prefixes();
    std::ranges::copy_if(writes, std::back_inserter(unpublished), [&](const RecordWrite& write) {
      return std::ranges::count(published, to_octets(ShardId{write.shard.kind, {}})) == 0;
    });
    writes = unpublished;
  }
  claims_.receive(writes);
  reported_.receive(writes, now);
  local_agent_.correct(writes);
  const auto is_local = [](const RecordWrite& write) {
    return write.shard.kind == ShardKind::agent_tasks;
  };
  const auto is_drain = [](const RecordWrite& write) {
    return write.shard.kind == ShardKind::drain;
  };
  std::vector<RecordWrite> of_agents;
  std::vector<RecordWrite> rest;
  std::span<const RecordWrite> others =
      writes;  // copied only where speakers or drains are among them
  // After a merge, the speaker's shard that adds or ends the task may be yet to arrive. This node's
  // record is later dropped with the other unconfirmed ones.
  const bool is_merging = !leading() && !table_.all_confirmed();
  const auto is_premature = [&](const RecordWrite& write) {
    if (!is_merging) return false;
    return (options_.speaks && deletes_unconfirmed_task(table_, write)) ||
           (!table_.speakers().empty() && lifts_unconfirmed_termination(table_, write));
  };
  if (std::ranges::any_of(writes, is_local) || std::ranges::any_of(writes, is_drain) ||
      std::ranges::any_of(writes, is_premature)) {
    for (const RecordWrite& write : writes) {
      if (local_agent_.owns(write.shard) || is_drain(write) || is_premature(write)) continue;
      (is_local(write) ? of_agents : rest).push_back(write);
    }
    others = rest;
  }
  ClusterDelta delta = apply(of_agents);
  remote_agents_.on_received(of_agents, now);
  join(delta, apply(drains_.receive(writes, now)));
  if (leading()) {
    resolve_conflicts(*publishing_, others, delta);
    if (claims_.has_received() || !of_agents.empty()) join(delta, loop_back(*publishing_, {}));
  } else {
    merge_records(others, now, delta);
  }
  return finish(std::move(delta));
}

void Cluster::merge_records(std::span<const RecordWrite> writes, TimePoint now,
                            ClusterDelta& delta) {
  claims_.collect(writes);
  for (const RecordWrite& write : writes) merge_.removed_locally.erase(write.key);
  join(delta, overrides_.empty() ? apply(writes) : apply(overrides_.filter_published(writes)));
  join(delta, apply(merge_.replaced.on_received(table_, writes, now)));
  watch_completeness(now);
}

/// Accepts or overwrites each record of another publisher; see resolve_conflict().
void Cluster::resolve_conflicts(Publishing& publishing, std::span<const RecordWrite> writes,
                                ClusterDelta& delta) {
  const PublisherState state = observed_ ? PublisherState::publishing : PublisherState::taking_over;
  std::vector<RecordWrite> news;
  for (const RecordWrite& write : writes) {
    if (write.shard.kind == ShardKind::claims || write.key.kind > RecordKind::speaker) continue;
    RecordWrite own = table_.read(write.shard, write.key);
    const bool same = own.value == write.value;
    // Any publisher's record is newer than the saved state.
    const Resolution verdict =
        publishing.editor.is_stale(write)
            ? Resolution::accept
            : resolve_conflict(state, same, !same && publishing.editor.has_named(write));
    if (verdict == Resolution::overwrite) publishing.outbox.push_back(std::move(own));
    if (verdict != Resolution::accept) continue;
    // What this node has published since of the same thing may stand above it by now, and gossip
    // does not bring a node its own words: so it is said again.
    publishing.outbox.push_back(write);
    news.push_back(write);
  }
  publishing.editor.adopt_some(news);
  join(delta, apply(news));
  join(delta, hear_instances(publishing, state, writes));
}

/// While leading: takes a former publisher's late records of the tasks that this node does not
/// track yet, and overwrites all others.
ClusterDelta Cluster::hear_instances(Publishing& publishing, PublisherState state,
                                     std::span<const RecordWrite> writes) {
  ClusterDelta delta;
  for (const RecordWrite& write : writes) {
    if (write.key.kind != RecordKind::instance || !is_in_place(write)) continue;
    const auto key = parse_mark_key(write.key);
    if (!key) continue;
    RecordWrite own = table_.read_instance(*key, write.shard.agent);
    const Resolution verdict =
        resolve_conflict(state, own == write, publishing.succession.tracks(*key));
    if (verdict == Resolution::overwrite) publishing.outbox.push_back(std::move(own));
    if (verdict != Resolution::accept) continue;
    publishing.outbox.push_back(write);
    join(delta, table_.apply({&write, 1}));
    if (!publishing.adoption) publishing.succession.adopt(*key);
  }
  return delta;
}

// ---- VIP addresses given in vain -------------------------------------------------------------

std::vector<RecordWrite> Cluster::take_claims() {
  return claims_.take_outgoing();
}

std::vector<RecordWrite> Cluster::settle_claims(Publishing& publishing) {
  std::vector<RecordWrite> heard = claims_.take_received();
  auto writes = publishing.editor.claim(heard);
  for (RecordWrite& claim : heard) {
    claim.value.reset();
    publishing.outbox.push_back(std::move(claim));
  }
  return writes;
}

void Cluster::watch_completeness(TimePoint now) {
  const auto& wanted = table_.complete_record();
  if (!wanted || table_.agents().size() < table_.unconfirmed_agents() + wanted->agents) return;
  if (table_.speakers().size() < wanted->speakers) return;
  if (!complete_ && !settled_at_) settled_at_ = now + kSettle;
  const bool any = claims_.is_collecting() || !table_.all_confirmed() || table_.from_disk() > 0;
  if (any && !merge_.complete_at) merge_.complete_at = now;
}

// ---- speakers ----------------------------------------------------------------------------------

// Speakers: what this node says of its own agent, and what it hears of others.

ClusterDelta Cluster::apply(std::span<const RecordWrite> writes, std::vector<Said> said) {
  if (writes.empty()) return {};
  ClusterDelta delta = table_.apply(writes, Table::Source::node, std::move(said));
  join(delta, follow_up(writes, delta));
  return delta;
}

/// What follows from writes that have just changed the view by `delta`.
ClusterDelta Cluster::follow_up(std::span<const RecordWrite> writes, const ClusterDelta& delta) {
  if (leading()) {
    Publishing& publishing = *publishing_;
    const ReportHandovers::Work work =
        publishing.handovers.on_applied(writes, publishing.editor, last_now_);
    publishing.wants_snapshot = publishing.wants_snapshot || work.needs_snapshot;
    if (work.needs_review && !publishing.next_burial) {
      publishing.next_burial = last_now_ + Editor::kHandOver;
    }
    tell_publisher(publishing.editor, delta);
    publishing.terminations.confirm(writes);
    publishing.succession.note(delta, detects_new_tasks(publishing));
  }
  return local_agent_.resign_if_reported(writes);
}

bool Cluster::take_wants_snapshot(TimePoint now) {
  if (!leading() || !publishing_->wants_snapshot) return false;
  if (asked_anew_ && now - *asked_anew_ < kAskAnew) return false;
  publishing_->wants_snapshot = false;
  asked_anew_ = now;
  return true;
}

// ---- the agent beside this node --------------------------------------------------------------

ClusterDelta Cluster::observe_agent(const Observation& observation, TimePoint now, WallTime wall) {
  last_now_ = now;
  ClusterDelta delta = local_agent_.observe(observation, now, wall);
  if (leading()) join(delta, loop_back(*publishing_, {}));
  return finish(std::move(delta));
}

ClusterDelta Cluster::agent_silent(TimePoint now) {
  if (!local_agent_.expects_response()) return finish({});
  last_now_ = now;
  ClusterDelta delta = local_agent_.on_agent_silent();
  if (leading()) join(delta, loop_back(*publishing_, {}));
  return finish(std::move(delta));
}

// ---- other agents ----------------------------------------------------------------------------

/// Who publishes has said by now, as far as the master knows, what runs on agents that are silent.
bool Cluster::may_drop_tasks(const Publishing& publishing) const {
  // A master that recovers has not said yet what runs on agents that are silent.
  return observed_ && complete_ && !publishing.busy() && !publishing.editor.recovering() &&
         table_.from_disk() > 0;
}

/// Leading: shards that nobody writes any more are emptied, once what they say stands elsewhere or
/// is nobody's.
ClusterDelta Cluster::bury_abandoned(Publishing& publishing, TimePoint now) {
  const Speaker* const speaker = local_agent_.speaker();
  const auto work =
      publishing.handovers.review(speaker ? &speaker->agent() : nullptr, observed_, now);
  publishing.next_burial = work.needs_review ? now : now + Editor::kHandOver;
  publishing.wants_snapshot = publishing.wants_snapshot || work.needs_snapshot;
  ClusterDelta delta;
  for (const AgentId& id : work.obsolete) join(delta, local_agent_.delete_report(id));
  return delta;
}

}  // namespace muster::cluster
