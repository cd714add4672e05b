#include "cluster/core/checks.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "cluster/core/saved_state.hpp"

namespace muster::cluster {
namespace {

constexpr std::size_t kMaxCheckProblems = 64;  // between calls of take_problems()

/// Drops all labels except the edge labels, which are the only ones that muster uses.
MarathonApp with_edge_labels_only(MarathonApp app) {
  const Labels all = std::exchange(app.labels, {});
  for (const auto& [name, value] : all) keep_edge_label(name, value, app.labels);
  return app;
}

bool excludes_task(Health health) noexcept {
  return health == Health::pending || health == Health::unhealthy;
}

}  // namespace

// ---- records from other nodes ----

Checks::Changes Checks::receive(std::span<const RecordWrite> writes, TimePoint now) {
  Changes changes;
  std::set<FrameworkId> updated;
  for (const RecordWrite& write : writes) {
    if (write.shard.kind != ShardKind::marathon) continue;
    const FrameworkId framework{write.shard.agent.str()};
    if (!marathons_.contains(framework) && marathons_.size() >= kMaxMarathons) {
      report_problem("framework " + framework.str(), "health checks ignored: the limit of " +
                                                         std::to_string(kMaxMarathons) +
                                                         " Marathon frameworks is reached");
      continue;
    }
    Entry& entry = *marathons_.try_emplace(framework).first;
    if (entry.second.own) {
      // This record predates this node's takeover of the shard, so overwrite it.
      RecordWrite own_record = read(entry, write.key);
      if (own_record.value != write.value) pending_writes_.writes.push_back(std::move(own_record));
      continue;
    }
    apply(entry, write, changes);
    updated.insert(framework);
  }
  for (const FrameworkId& framework : updated) {
    const auto entry = marathons_.find(framework);
    update_validity(*entry, now, changes);
    const Marathon& marathon = entry->second;
    if (marathon.tasks.empty() && marathon.apps.empty() && marathon.watcher == WatcherRecord{} &&
        marathon.app_statuses.empty() && marathon.connection == ConnectionRecord{}) {
      marathons_.erase(entry);
    }
  }
  return changes;
}

void Checks::apply(Entry& entry, const RecordWrite& write, Changes& changes) {
  const auto reject = [&](DecodeError error) {
    report_problem("record of Marathon " + entry.first.str(), std::string{to_string(error)});
  };
  Marathon& marathon = entry.second;
  if (write.key.kind == RecordKind::watcher) {
    if (!write.value) {
      marathon.watcher = marathon.connection.watcher;
      marathon.has_app_list = false;
    } else if (auto watcher = decode_watcher(write.key, *write.value)) {
      marathon.watcher = std::move(*watcher);
      marathon.has_app_list = true;
    } else {
      reject(watcher.error());
    }
  } else if (write.key.kind == RecordKind::checked_task) {
    marathon.restored.erase(TaskId{write.key.id});
    if (!write.value) return put_task(entry, TaskId{write.key.id}, std::nullopt, changes);
    auto task = decode_checked(write.shard, write.key, *write.value);
    if (!task) return reject(task.error());
    const TaskId id = task->key.task;
    put_task(entry, id, std::move(*task), changes);
  } else if (write.key.kind == RecordKind::marathon_app) {
    if (!write.value) {
      put_app(entry, write.key.id, std::nullopt);
    } else if (auto app = decode_app(write.key, *write.value)) {
      if (marathon.apps.size() < kMaxApps || marathon.apps.contains(app->id)) {
        put_app(entry, write.key.id, std::move(*app));
      }
    } else {
      reject(app.error());
    }
  } else {
    apply_status(entry, write);
  }
}

void Checks::apply_status(Entry& entry, const RecordWrite& write) {
  const auto reject = [&](DecodeError error) {
    report_problem("record of Marathon " + entry.first.str(), std::string{to_string(error)});
  };
  Marathon& marathon = entry.second;
  if (write.key.kind == RecordKind::marathon_connection) {
    auto record = write.value ? decode_connection(write.key, *write.value) : ConnectionRecord{};
    if (!record) return reject(record.error());
    marathon.connection = std::move(*record);
    if (!marathon.has_app_list) marathon.watcher = marathon.connection.watcher;
  } else if (write.key.kind == RecordKind::marathon_app_status) {
    const std::string prefix = task_prefix(std::string_view{write.key.id});
    if (!write.value) return put_app_status(marathon, prefix, std::nullopt);
    auto status = decode_app_status(write.key, *write.value);
    if (!status) return reject(status.error());
    if (marathon.app_statuses.size() < kMaxApps || marathon.app_statuses.contains(prefix)) {
      put_app_status(marathon, prefix, std::move(*status));
    }
  }
}

void Checks::put_app_status(Marathon& marathon, const std::string& prefix,
                            std::optional<MarathonAppStatus> status) {
  if (status) {
    marathon.deleted_apps.erase(prefix);
    marathon.app_statuses.insert_or_assign(prefix, std::move(*status));
  } else if (marathon.app_statuses.erase(prefix) > 0) {
    if (marathon.deleted_apps.size() >= kMaxApps) marathon.deleted_apps.clear();
    marathon.deleted_apps.insert(prefix);
  }
}

const MarathonAppStatus* Checks::Marathon::find_app_status(std::string_view prefix) const {
  const auto status = app_statuses.find(prefix);
  return has_status() && status != app_statuses.end() ? &status->second : nullptr;
}

void Checks::put_app(Entry& entry, const std::string& id, std::optional<MarathonApp> app) {
  app_changes_.push_back({entry.first, id, app ? Shared{*app} : Shared<MarathonApp>{}});
  if (app) {
    entry.second.apps.insert_or_assign(id, std::move(*app));
  } else {
    entry.second.apps.erase(id);
  }
}

void Checks::put_task(Entry& entry, const TaskId& id, std::optional<CheckedTask> task,
                      Changes& changes) {
  auto& tasks = entry.second.tasks;
  const auto known = tasks.find(id);
  const Health before = known == tasks.end() ? Health::unchecked : known->second.health;
  const Health after = task ? task->health : Health::unchecked;
  if (!task) {
    if (known != tasks.end()) tasks.erase(known);
  } else if (known != tasks.end()) {
    known->second = *task;
  } else {
    if (tasks.size() >= kMaxTasks) {
      return report_problem(
          "Marathon " + entry.first.str(),
          "more than " + std::to_string(kMaxTasks) +
              " tasks have Marathon health checks; the remaining tasks receive traffic "
              "regardless of their results");
    }
    tasks.emplace(id, *task);
  }
  if (before != Health::unchecked) --entry.second.checked_tasks;
  if (after != Health::unchecked) ++entry.second.checked_tasks;
  if (task && (excludes_task(after) || !task->cause.empty())) {
    entry.second.impaired.insert_or_assign(id, std::move(*task));
  } else {
    entry.second.impaired.erase(id);
  }
  needs_saving_ = needs_saving_ || excludes_task(before) || excludes_task(after);
  if (before != after) add_change(entry, id, changes);
}

void Checks::add_change(const Entry& entry, const TaskId& id, Changes& changes) const {
  const TaskKey key{entry.first, id};
  const CheckedTask* const result = find(key);
  changes.emplace_back(key, result == nullptr ? Health::unchecked : result->health);
}

// ---- validity of results ----

Checks::Changes Checks::set_members(std::span<const Member> members, TimePoint now) {
  for (const Member& member : members) {
    if (member.status == MemberStatus::alive) {
      alive_.insert_or_assign(member.id.str(), member.epoch);
    } else {
      alive_.erase(member.id.str());
    }
  }
  return on_timer(now);
}

Checks::Changes Checks::on_timer(TimePoint now) {
  Changes changes;
  for (Entry& entry : marathons_) {
    update_validity(entry, now, changes);
    expire_restored(entry, now, changes);
  }
  return changes;
}

bool Checks::is_alive(const WatcherRecord& watcher) const {
  const auto node = alive_.find(watcher.node);
  return node != alive_.end() && node->second == watcher.epoch;
}

void Checks::update_validity(Entry& entry, TimePoint now, Changes& changes) {
  Marathon& marathon = entry.second;
  if (marathon.own || is_alive(marathon.watcher)) {
    marathon.gone_since.reset();
  } else if (!marathon.gone_since) {
    marathon.gone_since = now;
  }
  marathon.watched = !marathon.gone_since || now < *marathon.gone_since + kGrace;
  // A configured node may not list a Marathon that was discovered.
  const bool is_discovered = !marathon.has_app_list && marathon.watcher != WatcherRecord{};
  const bool results_valid = marathon.watched || (configured_ && !is_discovered);
  if (results_valid == marathon.results_valid) return;
  marathon.results_valid = results_valid;
  for (const auto& [id, task] : marathon.tasks) add_change(entry, id, changes);
}

std::optional<TimePoint> Checks::next_deadline() const {
  std::optional<TimePoint> first = take_back_at_;
  for (const auto& [framework, marathon] : marathons_) {
    if (!marathon.watched || !marathon.gone_since) continue;
    const TimePoint end = *marathon.gone_since + kGrace;
    if (!first || end < *first) first = end;
  }
  return first;
}

const CheckedTask* Checks::find(const TaskKey& key) const {
  const auto entry = marathons_.find(key.framework);
  if (entry == marathons_.end() || !entry->second.results_valid) return nullptr;
  const auto task = entry->second.tasks.find(key.task);
  return task == entry->second.tasks.end() ? nullptr : &task->second;
}

std::vector<CheckedTask> Checks::known(const FrameworkId& framework) const {
  std::vector<CheckedTask> out;
  const auto entry = marathons_.find(framework);
  if (entry == marathons_.end() || !entry->second.results_valid) return out;
  for (const auto& [id, task] : entry->second.tasks) out.push_back(task);
  return out;
}

// ---- saved results ----

std::optional<std::vector<std::byte>> Checks::take_saved() {
  if (!std::exchange(needs_saving_, false)) return std::nullopt;
  std::vector<RecordWrite> writes;
  for (const Entry& entry : marathons_) {
    for (const auto& [id, task] : entry.second.impaired) {
      if (!entry.second.results_valid || !excludes_task(task.health)) continue;
      RecordWrite write = read(entry, checked_key(id));
      if (write.value) writes.push_back(std::move(write));
    }
  }
  return write_state(writes);
}

Checks::Changes Checks::restore(std::span<const std::byte> saved, TimePoint now) {
  auto reader = StateReader::open(saved);
  if (!reader) return {};
  Changes changes = receive(reader->next(reader->remaining()), now);
  for (const auto& [key, health] : changes) marathons_.at(key.framework).restored.insert(key.task);
  needs_saving_ = false;
  return changes;
}

/// Drops the restored results that the replicated shard does not have. A node gets no deletion for
/// a record that was deleted long ago.
void Checks::expire_restored(Entry& entry, TimePoint now, Changes& changes) {
  Marathon& marathon = entry.second;
  if (marathon.own) marathon.restored.clear();  // the client has inherited them
  if (marathon.restored.empty() || marathon.watcher == WatcherRecord{}) return;
  if (!marathon.restored_until)
    marathon.restored_until = now + kGrace;  // for the rest of the shard
  if (now < *marathon.restored_until) return;
  for (const TaskId& id : std::exchange(marathon.restored, {})) {
    put_task(entry, id, std::nullopt, changes);
  }
}

// ---- this node as the watcher ----

bool Checks::is_watching() const {
  return elected_ || std::ranges::any_of(marathons_, [](const Entry& e) { return e.second.own; });
}

void Checks::set_self(NodeId self, std::uint32_t epoch) {
  if (self == self_ && epoch == epoch_) return;
  self_ = std::move(self);
  epoch_ = epoch;
  for (Entry& entry : marathons_) {
    if (!entry.second.own) continue;
    entry.second.watcher = {self_.str(), epoch_};
    if (entry.second.has_app_list) write(entry, watcher_key(), entry.second.watcher);
    put_connection(entry, entry.second.connection.connection);
  }
}

/// Takes over the shard if necessary. Returns false if this node must not write the update.
bool Checks::take_over(Entry& entry, bool snapshot) {
  Marathon& marathon = entry.second;
  if (marathon.own) return true;
  if (!elected_ || !snapshot || take_back_at_) return false;
  marathon.own = true;
  marathon.watcher = {self_.str(), epoch_};
  if (!self_.empty()) pending_writes_.take.push_back(marathon_shard(entry.first));
  marathon.has_app_list = !is_discovering_;
  if (marathon.has_app_list) {
    write(entry, watcher_key(), marathon.watcher);
  } else {
    write_deletion(entry, watcher_key());
    put_connection(entry, {});
  }
  return true;
}

Checks::Changes Checks::observe(const MarathonUpdate& update, TimePoint now) {
  Changes changes;
  if (!marathons_.contains(update.framework) && marathons_.size() >= kMaxMarathons) return changes;
  Entry& entry = *marathons_.try_emplace(update.framework).first;
  if (!take_over(entry, update.snapshot)) return changes;
  update_validity(entry, now, changes);
  put_tasks(entry, update, changes);
  put_apps(entry, update);
  put_app_statuses(entry, update);
  if (update.connection) put_connection(entry, *update.connection);
  return changes;
}

Checks::Changes Checks::withdraw(const FrameworkId& framework) {
  Changes changes;
  const auto entry = marathons_.find(framework);
  if (entry == marathons_.end()) return changes;
  if (!entry->second.own && !self_.empty()) {
    pending_writes_.take.push_back(marathon_shard(framework));
  }
  // These go first, so that no node concludes that Marathon has deleted the apps.
  write_deletion(*entry, watcher_key());
  write_deletion(*entry, connection_key());
  MarathonUpdate empty;
  empty.snapshot = true;
  put_tasks(*entry, empty, changes);
  put_apps(*entry, empty);
  put_app_statuses(*entry, empty);
  marathons_.erase(entry);
  return changes;
}

void Checks::put_tasks(Entry& entry, const MarathonUpdate& update, Changes& changes) {
  const auto& tasks = entry.second.tasks;
  std::set<TaskId> gone;
  for (const TaskKey& key : update.tasks_gone) gone.insert(key.task);
  if (update.snapshot) {
    for (const auto& [id, task] : tasks) gone.insert(id);
  }
  for (const CheckedTask& task : update.tasks) gone.erase(task.key.task);
  for (const TaskId& id : gone) {
    if (!tasks.contains(id)) continue;
    put_task(entry, id, std::nullopt, changes);
    write_deletion(entry, checked_key(id));
  }
  for (const CheckedTask& task : update.tasks) {
    const auto known = tasks.find(task.key.task);
    const bool is_replicated = known != tasks.end() && known->second == task &&
                               !entry.second.restored.contains(task.key.task);
    if (is_replicated) continue;
    put_task(entry, task.key.task, task, changes);
    if (tasks.contains(task.key.task)) write(entry, checked_key(task.key.task), task);
  }
}

void Checks::put_app_statuses(Entry& entry, const MarathonUpdate& update) {
  auto& statuses = entry.second.app_statuses;
  std::set<std::string> gone{update.apps_gone.begin(), update.apps_gone.end()};
  if (update.snapshot) {
    for (const auto& [prefix, status] : statuses) gone.insert(status.id);
  }
  for (const MarathonAppStatus& status : update.app_statuses) gone.erase(status.id);
  for (const std::string& id : gone) {
    const std::string prefix = task_prefix(std::string_view{id});
    if (statuses.contains(prefix)) write_deletion(entry, app_status_key(id));
    put_app_status(entry.second, prefix, std::nullopt);
  }
  for (const MarathonAppStatus& status : update.app_statuses) {
    const std::string prefix = task_prefix(std::string_view{status.id});
    const auto known = statuses.find(prefix);
    if (known == statuses.end() ? statuses.size() >= kMaxApps : known->second == status) continue;
    put_app_status(entry.second, prefix, status);
    write(entry, app_status_key(status.id), status);
  }
}

void Checks::put_connection(Entry& entry, MarathonConnection connection) {
  Marathon& marathon = entry.second;
  marathon.connection = {marathon.watcher, std::move(connection)};
  write(entry, connection_key(), marathon.connection);
}

void Checks::put_apps(Entry& entry, const MarathonUpdate& update) {
  auto& apps = entry.second.apps;
  std::vector<std::string> gone = update.apps_gone;
  if (update.snapshot) {
    std::set<std::string_view> listed;
    for (const MarathonApp& app : update.apps) listed.insert(app.id);
    for (const auto& [id, app] : apps) {
      if (!listed.contains(id)) gone.push_back(id);
    }
  }
  for (const std::string& id : gone) {
    const auto known = apps.find(id);
    if (known == apps.end()) continue;
    write_deletion(entry, app_key(known->second));
    put_app(entry, id, std::nullopt);
  }
  for (const MarathonApp& unfiltered : update.apps) {
    const MarathonApp app = with_edge_labels_only(unfiltered);
    const auto known = apps.find(app.id);
    if (known != apps.end() && known->second == app) continue;
    if (known == apps.end() && apps.size() >= kMaxApps) {
      report_problem("Marathon " + entry.first.str(),
                     "app ignored: the limit of " + std::to_string(kMaxApps) + " apps is reached");
      return;
    }
    put_app(entry, app.id, app);
    write(entry, app_key(app), app);
  }
}

RecordWrite Checks::read(const Entry& entry, const RecordKey& key) const {
  const Marathon& marathon = entry.second;
  RecordWrite out{marathon_shard(entry.first), key, std::nullopt};
  const auto put = [&out](auto encoded) {
    if (encoded) out.value = std::move(*encoded);
  };
  if (key == watcher_key() && marathon.has_app_list) put(encode(marathon.watcher));
  if (key == connection_key()) put(encode(marathon.connection));
  if (key.kind == RecordKind::marathon_app_status) {
    const auto status = marathon.app_statuses.find(task_prefix(std::string_view{key.id}));
    if (status != marathon.app_statuses.end()) put(encode(status->second));
  }
  if (key.kind == RecordKind::checked_task) {
    const auto task = marathon.tasks.find(TaskId{key.id});
    if (task != marathon.tasks.end()) put(encode(task->second));
  }
  if (key.kind == RecordKind::marathon_app) {
    const auto app = marathon.apps.find(key.id);
    if (app != marathon.apps.end()) put(encode(app->second));
  }
  return out;
}

template <class Record>
void Checks::write(const Entry& entry, RecordKey key, const Record& record) {
  if (self_.empty()) return;
  auto encoded = encode(record);
  if (!encoded) {
    return report_problem("Marathon " + entry.first.str() + ", " + key.id,
                          std::string{to_string(encoded.error())});
  }
  pending_writes_.writes.push_back(
      {marathon_shard(entry.first), std::move(key), std::move(*encoded)});
}

void Checks::write_deletion(const Entry& entry, RecordKey key) {
  if (self_.empty()) return;
  pending_writes_.writes.push_back({marathon_shard(entry.first), std::move(key), std::nullopt});
}

void Checks::lost(const ShardId& shard, TimePoint now) {
  const auto entry = marathons_.find(FrameworkId{shard.agent.str()});
  if (shard.kind != ShardKind::marathon || entry == marathons_.end()) return;
  entry->second.own = false;
  take_back_at_ = now + kTakeBack;  // this node may be elected before its client has stopped
}

bool Checks::take_wants_snapshot(TimePoint now) {
  if (!take_back_at_ || now < *take_back_at_) return false;
  take_back_at_.reset();
  return elected_;
}

void Checks::report_problem(std::string where, std::string what) {
  if (problems_.size() >= kMaxCheckProblems) return;
  problems_.push_back({"marathon", std::move(where), std::move(what)});
}

}  // namespace muster::cluster
