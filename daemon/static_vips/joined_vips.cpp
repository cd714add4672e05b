#include "daemon/static_vips/joined_vips.hpp"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/canary_label.hpp"
#include "lb/core/vip_status.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {
namespace {

VipLabel without_policy(VipLabel vip) {
  vip.policy = {};
  return vip;
}

bool has_any_backend(const ExternalVip& entry) {
  return !entry.backends.empty() ||
         std::ranges::any_of(entry.sources,
                             [](const BackendSource& source) { return !source.endpoints.empty(); });
}

/// Returns true if an entry has a share of the VIP, but this node cannot connect to its backends.
bool has_only_failing_entry(const lb::VipStatus& vip) {
  bool has_failure = false;
  for (const lb::VipStatus::B& backend : vip.backends) {
    if (!backend.source || backend.canary_percent.value_or(0) == 0 || backend.last_resort) continue;
    if (!backend.fails) return false;
    has_failure = true;
  }
  return has_failure;
}

}  // namespace

void JoinedVips::set_own_entries(const std::vector<ExternalVip>& entries, const TaskIndex& tasks) {
  mesos_tasks_.clear();
  std::set<std::string> names;
  for (const ExternalVip& entry : entries) {
    if (entry_origin(entry.vip) != Origin::joined_vip) continue;
    mesos_tasks_.try_emplace(without_policy(entry.vip));
    names.insert(host_text(entry.vip));
  }
  for (const std::string& name : names) {
    for (const auto& stored : tasks.vip_candidates(name)) index_mesos_task(stored->task(), true);
  }
}

bool JoinedVips::record(const ClusterDelta& delta) {
  bool has_changed = false;
  for (const auto& [before, after] : delta.tasks) {
    if (after) count_entry_backend(*after, 1);
    if (before) count_entry_backend(*before, -1);
    if (mesos_tasks_.empty() || (before && after && before->ports == after->ports)) continue;
    if (before) has_changed |= index_mesos_task(*before, false);
    if (after) has_changed |= index_mesos_task(*after, true);
  }
  for (const auto& [before, after] : delta.vips) {
    const VipName& name = after ? after->name : before->name;
    const auto next = mesos_tasks_.lower_bound({name, *Port::from(1)});
    has_changed |= next != mesos_tasks_.end() && std::get<VipName>(next->first.host) == name;
  }
  return has_changed;
}

/// Returns true if a VIP has gained or lost a family.
bool JoinedVips::index_mesos_task(const Task& task, bool is_present) {
  if (!is_from_mesos(task)) return false;
  const auto update = [&task, is_present](std::set<TaskKey>& tasks) {
    if (is_present) return tasks.insert(key_of(task)).second && tasks.size() == 1;
    return tasks.erase(key_of(task)) > 0 && tasks.empty();
  };
  bool has_changed = false;
  for (const TaskPort& port : task.ports) {
    for (const VipLabel& vip : port.vips) {
      const auto found = mesos_tasks_.find(without_policy(vip));
      if (found == mesos_tasks_.end()) continue;
      if (canary_percent_of(task, vip) > 0) update(found->second.canaries);
      for (const Endpoint& endpoint : port.endpoints) {
        has_changed |= update(found->second.by_family[endpoint.address.family()]);
      }
    }
  }
  return has_changed;
}

void JoinedVips::count_entry_backend(const Task& task, int change) {
  if (origin_of(task) != Origin::joined_vip) return;
  if (task.ports.empty() || task.ports.front().vips.empty()) return;
  const VipLabel vip = without_policy(task.ports.front().vips.front());
  EntryBackends& backends = served_[vip];
  backends.total += change;
  if (task.state == TaskState::killing) backends.last_resorts += change;
  if (change > 0) backends.has_share = canary_percent_of(task, vip).value_or(0) > 0;
  if (backends.has_share && backends.total > 0 && backends.last_resorts == backends.total) {
    without_records_.insert(vip);
  } else {
    without_records_.erase(vip);
  }
  if (backends.total == 0) served_.erase(vip);
}

VipFamilies JoinedVips::families_of(const VipLabel& vip, const cluster::Table& view) const {
  VipFamilies found;
  for (const auto& [family, tasks] : mesos_tasks_.at(without_policy(vip)).by_family) {
    if (tasks.empty()) continue;
    found.families.insert(family);
    found.has_tasks = true;
  }
  const auto allocation = view.vips().get(std::get<VipName>(vip.host));
  if (found.has_tasks || allocation == nullptr) return found;
  if (allocation->v4) found.families.insert(Family::v4);
  if (allocation->v6) found.families.insert(Family::v6);
  return found;
}

void JoinedVips::add_problems(const std::vector<ExternalVip>& declared,
                              const lb::Balancer* balancer,
                              std::vector<std::string>& problems) const {
  const auto report = [&problems](const std::string& vip, const char* text) {
    if (problems.size() < kMaxVipProblems) problems.push_back("The [[vip]] entry of " + vip + text);
  };
  for (const VipLabel& vip : without_records_) {
    report(to_string(vip),
           " does not get its share, because its DNS names have no records; check the instances of "
           "the service, or set canary_percent = 0");
  }
  for (const ExternalVip& entry : declared) {
    const VipLabel vip = without_policy(entry.vip);
    const auto tasks = mesos_tasks_.find(vip);
    if (tasks == mesos_tasks_.end() || !has_any_backend(entry)) continue;
    const auto served = served_.find(vip);
    if (served == served_.end()) {
      report(to_string(vip),
             " is not in effect, because the publisher has not applied it; upgrade all nodes that "
             "can become the publisher");
    } else if (served->second.has_share && !tasks->second.canaries.empty()) {
      report(to_string(vip),
             " shares its percentage with a canary app, because a VIP has only one; set one of the "
             "percentages to 0");
    }
  }
  if (balancer == nullptr || served_.empty()) return;
  for (const Vip& vip : balancer->table().health().suspect_vips()) {
    if (!has_only_failing_entry(lb::planned_status(balancer->table(), vip))) continue;
    report(balancer->table().label_of(vip),
           " does not get its share, because connections to all of its backends fail; check the "
           "backends and this node's route to them");
  }
}

}  // namespace muster::daemon
