#include "daemon/apps/app_tracker.hpp"

#include <algorithm>
#include <utility>

#include "base/marathon_id.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "daemon/apps/label_faults.hpp"
#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

void count_task(const Task& task, int change, TrackedApp& app) {
  const auto name = app.tasks_by_name.try_emplace(app_name_of(task)).first;
  if ((name->second += change) == 0) app.tasks_by_name.erase(name);
  app.tasks += static_cast<std::uint64_t>(change);
  if (task_reason(task) == Reason::ok) {
    app.usable += static_cast<std::uint64_t>(change);
    if (health_of(task) == Health::healthy) app.healthy += static_cast<std::uint64_t>(change);
  }
  for (const TaskPort& port : task.ports) {
    for (VipLabel label : port.vips) {
      label.policy = {};
      app.vips[label] += change;
    }
  }
}

/// Returns true unless the task was starting or stopping normally.
bool remove_task(const Task& task, TrackedApp& app) {
  count_task(task, -1, app);
  if (app.impaired.empty()) return true;
  const auto entry = app.impaired.extract(key_of(task));
  if (entry && entry.mapped().is_faulty) --app.faulty;
  return !entry || entry.mapped().is_faulty || task_reason(task) == Reason::ok;
}

void add_task(const Task& task, bool had_started, const AppTracker::LabelCheck& check_labels,
              TrackedApp& app, TimePoint now) {
  count_task(task, 1, app);
  if (is_replaced(task)) return;
  const Reason state = task_reason(task);
  const Reason reason = state == Reason::ok ? check_labels(task) : state;
  if (reason == Reason::ok) return;
  // Unlike Mesos, Marathon also reports the failed checks of a task that is still starting.
  const bool is_faulty = state == Reason::unhealthy
                             ? had_started || task.health == Health::unhealthy
                             : group_of(state) == ReasonGroup::task_fault;
  app.impaired.insert_or_assign(key_of(task),
                                TrackedApp::ImpairedTask{reason, is_faulty, task.agent_id, now});
  if (is_faulty) ++app.faulty;
}

/// Since 1.8, Marathon relaunches a failed instance. Only a deployment creates a new one.
bool is_new_instance(const Task& task) {
  const auto id = parse_marathon_id(task.id);
  return id && id->has_marker && id->counter == 1U;
}

/// Takes the change of a task that is already counted. A missing task counts as stopping.
void record_history(const Task* before, const Task* after, bool had_started, TrackedApp& app,
                    TimePoint now) {
  const Reason from = before != nullptr ? task_reason(*before) : Reason::stopping;
  const Reason to = after != nullptr ? task_reason(*after) : Reason::stopping;
  if (from == Reason::ok && to != Reason::ok) app.shrunk_at = now;
  if (from != Reason::ok && to == Reason::ok) {
    app.usable_since.push_back(now);
    app.is_relaunched =
        is_marathon_task(after->id, after->name) && !marathon_start_ms(after->id, after->name);
  }
  if (from == Reason::unhealthy && to == Reason::ok && had_started && app.has_served &&
      app.usable == 1) {
    app.recoveries = {app.recoveries.empty() ? now : app.recoveries.back(), now};
  }
  TrackedApp::HealthKills& kills = app.health_kills;
  if (kills.count > 0 && now - kills.last >= AppTracker::kMaxLoopPeriod) kills = {};
  if (from == Reason::unhealthy && to == Reason::stopping) {
    if (kills.count++ == 0) kills.first = now;
    kills.last = now;
    kills.had_started |= had_started;
    if (kills.generations == 0 || kills.replacements.contains(key_of(*before))) {
      ++kills.generations;
      kills.replacements.clear();
    }
  }
  if (kills.count == 0) return;
  if (before == nullptr && !is_new_instance(*after)) kills.replacements.insert(key_of(*after));
  if (after == nullptr) kills.replacements.erase(key_of(*before));
}

void record_ended_vips(const Task& task, TrackedApp& app) {
  app.ended_task_vips.clear();
  for (const TaskPort& port : task.ports) {
    for (const VipLabel& vip : port.vips) app.ended_task_vips.emplace_back(vip).policy = {};
  }
}

/// The time during which an app was not meant to run is no part of an outage.
void reset_history(TrackedApp& app, TimePoint now) {
  app.has_served = app.may_have_served = false;
  app.up_or_down_since = now;
  app.incomplete_since.reset();
}

/// Returns `/blue/db` for `db.blue`.
std::string regular_app_id(std::string_view name) {
  std::string id;
  for (const std::string_view segment : split(name, ".")) id.insert(0, '/' + std::string{segment});
  return id;
}

}  // namespace

void AppTracker::apply(const ClusterDelta& delta, const LabelCheck& check_labels, TimePoint now) {
  std::map<std::string, TrackedApp*> changed;
  const auto app_of = [&](const Task& task) -> TrackedApp& {
    const auto [entry, is_first] = changed.try_emplace(app_id_of(task));
    if (is_first) {
      entry->second = &apps_[entry->first];
      unindex_vips(entry->first, *entry->second);
      for (const auto& name : entry->second->tasks_by_name) {
        irregular_names_.erase({name.first, entry->first});
      }
    }
    return *entry->second;
  };
  for (const auto& [before, after] : delta.tasks) {
    const bool had_started = before != nullptr && remove_task(*before, app_of(*before));
    if (after == nullptr) {
      record_ended_vips(*before, app_of(*before));
      record_history(before.get(), nullptr, had_started, app_of(*before), now);
      continue;
    }
    TrackedApp& app = app_of(*after);
    if (before == nullptr && app.configured.value_or(0) == 0) {
      app.configured.reset();  // the scheduler's number is outdated
      if (app.tasks_by_name.empty() && !app.is_up) reset_history(app, now);
    }
    add_task(*after, had_started, check_labels, app, now);
    if (task_reason(*after) == Reason::ok) {
      app.progress_at = now;
      app.edge_groups = edge_groups_of({after});
    }
    record_history(before.get(), after.get(), had_started, app, now);
    // The history of the first state is unknown. A restart must neither hide nor invent an outage.
    app.may_have_served |= !has_complete_state_;
    app.has_served |=
        !has_complete_state_ && group_of(task_reason(*after)) == ReasonGroup::task_fault;
  }
  for (const auto& [id, app] : changed) {
    update(id, *app, now);
    if (!has_complete_state_ && app->is_up) app->up_or_down_since = now - kSettleTime;
    index_vips(id, *app);
    for (const auto& name : app->tasks_by_name) {
      if (regular_app_id(name.first) != id) irregular_names_.emplace(name.first, id);
    }
  }
  has_complete_state_ = has_complete_state_ || delta.complete;
}

void AppTracker::update(const std::string& id, TrackedApp& app, TimePoint now) {
  app.changed_at = now;
  if (app.is_up && app.usable == 0) {
    app.was_up_briefly = now - app.up_or_down_since < kSettleTime;
    if (!app.was_up_briefly) app.stable_until = now;
  }
  if (std::exchange(app.is_up, app.usable > 0) != (app.usable > 0)) app.up_or_down_since = now;
  app.has_served = app.has_served || app.is_up;
  if (app.usable_since.size() > app.usable) {
    app.usable_since.erase(app.usable_since.begin(),
                           app.usable_since.end() - static_cast<std::ptrdiff_t>(app.usable));
  }
  app.usable_since.resize(app.usable, now);  // a task can move from another app
  if (app.is_up && app.usable >= app.wanted()) {
    app.incomplete_since.reset();
  } else if (!app.incomplete_since) {
    app.incomplete_since = now;
  }
  if (app.incomplete_since || !app.impaired.empty()) {
    unsettled_.insert(id);
  } else {
    unsettled_.erase(id);
  }
}

void AppTracker::set_configured(const std::map<std::string, std::optional<std::uint32_t>>& counts,
                                TimePoint now) {
  if (!std::exchange(has_configured_, !counts.empty()) && counts.empty()) return;
  for (const auto& [id, count] : counts) {
    if (count > 0U) add(id, now);
  }
  for (auto& [id, app] : apps_) {
    const auto listed = counts.find(id);
    if (listed == counts.end() && !app.configured) continue;
    const auto count = listed == counts.end() ? std::optional{0U} : listed->second;
    const bool was_deleted = std::exchange(app.is_deleted, listed == counts.end());
    if (count == app.configured && was_deleted == app.is_deleted) continue;
    app.configured_at = now;
    if (app.configured == 0U && !app.is_up) reset_history(app, now);
    app.configured = count;
    update(id, app, now);
  }
}

void AppTracker::add(const std::string& id, TimePoint now) {
  const auto [entry, is_new] = apps_.try_emplace(id);
  if (!is_new) return;
  reset_history(entry->second, now);
  update(id, entry->second, now);
}

void AppTracker::observe(const AppFact& fact, TimePoint now) {
  // The tasks may have ended before this node saw them.
  if (fact.kind == FactKind::task_failures) add(fact.app, now);
  const auto entry = apps_.find(fact.app);
  if (entry == apps_.end()) return;
  TrackedApp& app = entry->second;
  if (fact.kind == FactKind::route && app.is_up && fact.last >= app.up_or_down_since + kSampleLag) {
    app.route_failed_at = std::max(app.route_failed_at, fact.last);
  }
  if (fact.kind == FactKind::not_queued && app.may_await_deployment()) {
    // The time in which the scheduler must launch the tasks starts again.
    if (!app.is_up) app.up_or_down_since = now;
    app.incomplete_since = app.changed_at = now;
  }
}

void AppTracker::expire(TimePoint now) {
  std::erase_if(unsettled_, [&](const std::string& id) {
    const TrackedApp& app = apps_.at(id);
    const bool is_due = now - app.changed_at >= kRetention || unsettled_.size() > kMaxUnsettled;
    if (!is_due || !app.tasks_by_name.empty() || app.wanted() > 0) return false;
    unindex_vips(id, app);
    return apps_.erase(id) > 0;
  });
}

void AppTracker::index_vips(const std::string& id, TrackedApp& app) {
  const auto is_former = [&app](const auto& vip) { return vip.second == 0 && app.tasks > 0; };
  for (const auto& vip : app.vips) {
    const std::string label = vip_label(vip.first);
    former_apps_.erase(label);
    if (!is_former(vip)) {
      apps_by_vip_[{label, id}] = vip.second;
    } else if (apps_of(label).empty()) {
      if (former_apps_.size() == kMaxFormerVips) former_apps_.erase(former_apps_.begin());
      former_apps_.emplace(label, id);
    }
  }
  if (std::erase_if(app.vips, is_former) == 0) return;
  app.has_kept_vip = std::ranges::any_of(
      app.ended_task_vips, [&app](const VipLabel& vip) { return app.vips.contains(vip); });
}

void AppTracker::unindex_vips(const std::string& id, const TrackedApp& app) {
  for (const auto& vip : app.vips) apps_by_vip_.erase({vip_label(vip.first), id});
}

std::vector<std::string> AppTracker::apps_of(const std::string& vip) const {
  std::vector<std::string> current;
  std::vector<std::string> former;
  auto entry = apps_by_vip_.lower_bound({vip, ""});
  for (; entry != apps_by_vip_.end() && entry->first.first == vip; ++entry) {
    (entry->second > 0 ? current : former).push_back(entry->first.second);
  }
  const auto last = former_apps_.find(vip);
  if (last != former_apps_.end() && apps_.contains(last->second)) former.push_back(last->second);
  return current.empty() ? former : current;
}

std::vector<std::string> AppTracker::apps_named(const std::string& name) const {
  std::vector<std::string> ids;
  const auto app = apps_.find(regular_app_id(name));
  if (app != apps_.end() && app->second.tasks_by_name.contains(name)) ids.push_back(app->first);
  for (auto entry = irregular_names_.lower_bound({name, ""});
       entry != irregular_names_.end() && entry->first == name; ++entry) {
    ids.push_back(entry->second);
  }
  return ids;
}

}  // namespace muster::daemon
