#include "daemon/diagnosis/app_tracker.hpp"

#include <utility>

#include "base/task_identity.hpp"
#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

void count_task(const Task& task, int change, TrackedApp& app) {
  const auto name = app.tasks_by_name.try_emplace(app_name_of(task)).first;
  if ((name->second += change) == 0) app.tasks_by_name.erase(name);
  app.tasks += static_cast<std::uint64_t>(change);
  if (task_reason(task) == Reason::ok) app.usable += static_cast<std::uint64_t>(change);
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
              TrackedApp& app) {
  count_task(task, 1, app);
  std::erase_if(app.vips, [](const auto& entry) { return entry.second == 0; });
  if (is_replaced(task)) return;
  const Reason state = task_reason(task);
  const Reason reason = state == Reason::ok ? check_labels(task) : state;
  if (reason == Reason::ok) return;
  // Unlike Mesos, Marathon also reports the failed checks of a task that is still starting.
  const bool is_faulty = state == Reason::unhealthy
                             ? had_started || task.health == Health::unhealthy
                             : state != Reason::ok && state < Reason::health_pending;
  app.impaired.insert_or_assign(key_of(task),
                                TrackedApp::ImpairedTask{reason, is_faulty, task.agent_id});
  if (is_faulty) ++app.faulty;
}

/// The time during which an app was not meant to run is no part of an outage.
void reset_history(TrackedApp& app, TimePoint now) {
  app.has_served = false;
  app.up_or_down_since = now;
  app.incomplete_since.reset();
}

}  // namespace

void AppTracker::apply(const ClusterDelta& delta, const LabelCheck& check_labels, TimePoint now) {
  std::map<std::string, TrackedApp*> changed;
  const auto app_of = [&](const Task& task) -> TrackedApp& {
    const auto [entry, is_first] = changed.try_emplace(app_id_of(task));
    if (is_first) {
      entry->second = &apps_[entry->first];
      unindex_vips(entry->first, *entry->second);
    }
    return *entry->second;
  };
  for (const auto& [before, after] : delta.tasks) {
    const bool had_started = before != nullptr && remove_task(*before, app_of(*before));
    if (after == nullptr) continue;
    TrackedApp& app = app_of(*after);
    if (before == nullptr && app.configured.value_or(0) == 0) {
      app.configured.reset();  // the scheduler's number is outdated
      if (app.tasks_by_name.empty() && !app.is_up) reset_history(app, now);
    }
    add_task(*after, had_started, check_labels, app);
    if (task_reason(*after) == Reason::ok) app.progress_at = now;
  }
  for (const auto& [id, app] : changed) {
    // The history of the first state is unknown, and a restart must not hide an outage.
    app->has_served = app->has_served || !has_complete_state_;
    update(id, *app, now);
    for (const auto& [vip, tasks] : app->vips) apps_by_vip_[{vip_label(vip), id}] = tasks;
  }
  has_complete_state_ = has_complete_state_ || delta.complete;
}

void AppTracker::update(const std::string& id, TrackedApp& app, TimePoint now) {
  app.changed_at = now;
  if (std::exchange(app.is_up, app.usable > 0) != (app.usable > 0)) app.up_or_down_since = now;
  app.has_served = app.has_served || app.is_up;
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
    if (count == app.configured) continue;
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

void AppTracker::expire(TimePoint now) {
  std::erase_if(unsettled_, [&](const std::string& id) {
    const TrackedApp& app = apps_.at(id);
    const bool is_due = now - app.changed_at >= kRetention || unsettled_.size() > kMaxUnsettled;
    if (!is_due || !app.tasks_by_name.empty() || app.wanted() > 0) return false;
    unindex_vips(id, app);
    return apps_.erase(id) > 0;
  });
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
  return current.empty() ? former : current;
}

}  // namespace muster::daemon
