#include "lb/core/departed_tasks.hpp"

#include <algorithm>

#include "base/preference.hpp"
#include "base/task_identity.hpp"
#include "lb/core/superseded.hpp"

namespace muster::lb {
namespace {

std::pair<TaskKey, AgentId> placement_of(const Task& task) {
  return {key_of(task), task.agent_id};
}

/// Hold-down can keep a lost task in the view for minutes after its replacement has begun to serve.
bool is_lost_and_replaced(const Task& task) {
  return task.exclusion == Exclusion::replaced;
}

/// Returns the names under which clients find the task: that of its app, and those of its TCP VIPs.
std::set<std::string> services_of(const Task& task) {
  std::set<std::string> names{task.framework_id.str() + ' ' + app_id_of(task)};
  for (const TaskPort& port : task.ports) {
    for (const VipLabel& vip : port.vips) {
      if (vip.protocol == Protocol::tcp) names.insert(to_string(vip));
    }
  }
  return names;
}

}  // namespace

std::set<Endpoint> endpoint_set(const DepartedEndpoints& departed) {
  std::set<Endpoint> endpoints;
  for (const DepartedEndpoint& one : departed) endpoints.insert(one.endpoint);
  return endpoints;
}

bool DepartedTasks::record(const ClusterDelta& delta, TimePoint now) {
  bool has_lost_task = false;
  for (const auto& [before, after] : delta.tasks) {
    const bool has_left =
        before && (!after || after->agent_id != before->agent_id ||
                   (is_lost_and_replaced(*after) && !is_lost_and_replaced(*before)));
    if (has_left && !before->ports.empty()) {
      add(before, before->host_down, now);
      has_lost_task = has_lost_task || before->host_down;
    }
    if (after) record_presence(*after, now);
  }
  return has_lost_task;
}

void DepartedTasks::add(std::shared_ptr<const Task> task, bool is_worth_saving, TimePoint now) {
  if (tasks_.size() >= kMaxTasks) return;
  if (tasks_.empty()) first_departure_ = now;
  last_event_ = now;
  Entry& entry = tasks_[placement_of(*task)];
  entry = {.task = std::move(task),
           .departed_at = now,
           .endpoints = {},
           .is_worth_saving = is_worth_saving};
}

void DepartedTasks::record_presence(const Task& task, TimePoint now) {
  if (tasks_.empty() || is_lost_and_replaced(task)) return;
  tasks_.erase(placement_of(task));
  if (preference_of(task) == TaskPreference::serving) end_waiting_for(task, now);
}

DepartedTasks::Tasks DepartedTasks::worth_saving() const {
  Tasks tasks;
  for (const auto& [key, entry] : tasks_) {
    if (entry.is_worth_saving) tasks.push_back(entry.task);
  }
  return tasks;
}

void DepartedTasks::mark_connected(const DepartedEndpoint& departed) {
  if (contains(departed)) tasks_.at(placement_of(*departed.task)).is_worth_saving = true;
}

/// All endpoints stop waiting, because one search of the view serves them all.
void DepartedTasks::end_waiting_for(const Task& serving, TimePoint now) {
  const auto is_awaited = [this](const auto& name) { return awaited_services_.contains(name); };
  if (awaited_services_.empty() || std::ranges::none_of(services_of(serving), is_awaited)) return;
  awaited_services_.clear();
  last_event_ = now;
  for (auto& [key, entry] : tasks_) {
    for (auto& [endpoint, progress] : entry.endpoints) progress.is_waiting = false;
  }
}

TimePoint DepartedTasks::next_round() const {
  if (tasks_.empty()) return TimePoint::max();
  const TimePoint earliest = first_departure_ + kFirstDelay;
  if (!round_start_) return earliest;
  const Duration interval = *round_start_ < last_event_ + kSlowAfter ? kInterval : kSlowInterval;
  const auto affordable = std::chrono::ceil<Duration>(round_cost_ * kCostFactor);
  return std::max(earliest, *round_start_ + std::max(interval, affordable));
}

DepartedEndpoints DepartedTasks::begin_round(std::span<const IpAddress> node, TimePoint now) {
  round_start_ = now;
  round_cost_ = {};
  awaited_services_.clear();
  std::erase_if(tasks_,
                [now](const auto& one) { return now >= one.second.departed_at + kLifetime; });
  DepartedEndpoints due;
  DepartedEndpoints waiting;
  for (auto& [key, entry] : tasks_) {
    if (entry.endpoints.empty()) {
      for (const Endpoint& endpoint : tcp_endpoints(*entry.task, node)) {
        entry.endpoints.try_emplace(endpoint);
      }
    }
    for (const auto& [endpoint, progress] : entry.endpoints) {
      (progress.is_waiting ? waiting : due).push_back({endpoint, entry.task});
      if (progress.is_waiting) awaited_services_.merge(services_of(*entry.task));
    }
  }
  std::erase_if(tasks_, [](const auto& one) { return one.second.endpoints.empty(); });
  due.insert(due.end(), waiting.begin(), waiting.end());
  return due;
}

bool DepartedTasks::contains(const DepartedEndpoint& departed) const {
  const auto found = tasks_.find(placement_of(*departed.task));
  return found != tasks_.end() && found->second.endpoints.contains(departed.endpoint);
}

DepartedTasks::Progress* DepartedTasks::find(const DepartedEndpoint& departed) {
  if (!contains(departed)) return nullptr;
  return &tasks_.at(placement_of(*departed.task)).endpoints.at(departed.endpoint);
}

void DepartedTasks::forget(const DepartedEndpoint& departed) {
  if (!contains(departed)) return;
  const auto found = tasks_.find(placement_of(*departed.task));
  found->second.endpoints.erase(departed.endpoint);
  if (found->second.endpoints.empty()) tasks_.erase(found);
}

bool DepartedTasks::start_waiting(const DepartedEndpoint& departed) {
  Progress* progress = find(departed);
  if (progress == nullptr || std::exchange(progress->is_waiting, true)) return false;
  awaited_services_.merge(services_of(*departed.task));
  return true;
}

bool DepartedTasks::record_refusal(const DepartedEndpoint& departed, bool has_refused) {
  Progress* progress = find(departed);
  return progress != nullptr && !std::exchange(progress->is_refusing, has_refused) && has_refused;
}

bool DepartedTasks::retry(const DepartedEndpoint& departed) {
  Progress* progress = find(departed);
  if (progress == nullptr) return false;
  progress->is_waiting = false;
  if (++progress->attempts < kMaxAttempts) return true;
  forget(departed);
  return false;
}

Alternatives::Alternatives(const DepartedEndpoints& candidates, std::span<const IpAddress> node)
    : node_{node}, unused_{endpoint_set(candidates)} {
  for (const DepartedEndpoint& one : candidates) unserved_.merge(services_of(*one.task));
}

void Alternatives::add(const Task& task) {
  if (is_lost_and_replaced(task)) return;
  for (const Endpoint& endpoint : tcp_endpoints(task, node_)) unused_.erase(endpoint);
  if (unserved_.empty() || preference_of(task) != TaskPreference::serving) return;
  for (const std::string& name : services_of(task)) unserved_.erase(name);
}

bool Alternatives::allow_reset(const DepartedEndpoint& candidate) const {
  return unused_.contains(candidate.endpoint) &&
         !std::ranges::includes(unserved_, services_of(*candidate.task));
}

}  // namespace muster::lb
