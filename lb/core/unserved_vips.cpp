#include "lb/core/unserved_vips.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace muster::lb {

void UnservedVips::count(const Task& task, int change_by, std::vector<Vips::value_type*>& touched) {
  const bool usable = backend_weight(task).value_or(0) > 0;
  Vips::value_type* vip = touched.empty() ? nullptr : touched.back();
  for (const TaskPort& port : task.ports) {
    for (VipLabel label : port.vips) {
      label.policy = {};
      if (vip == nullptr || vip->first != label) {  // consecutive tasks often have the same VIP
        vip = &*vips_.try_emplace(std::move(label)).first;
      }
      Instances& instances = vip->second;
      instances.declaring += change_by;
      if (usable && !port.endpoints.empty()) {
        int& count = task.host_down ? instances.last_resort[task.agent_id] : instances.usable;
        count += change_by;
        if (task.host_down && count == 0) instances.last_resort.erase(task.agent_id);
      }
      if (!std::exchange(instances.touched, true)) touched.push_back(vip);
    }
  }
}

void UnservedVips::apply(const ClusterDelta& delta, TimePoint now) {
  std::vector<Vips::value_type*> touched;
  for (const Change<Task>& change : delta.tasks) {
    if (change.before != nullptr) count(*change.before, -1, touched);
    if (change.after != nullptr) count(*change.after, 1, touched);
  }
  for (Vips::value_type* vip : touched) update_outage(*vip, now);
}

void UnservedVips::update_outage(Vips::value_type& vip, TimePoint now) {
  auto& [label, instances] = vip;
  instances.touched = false;
  if (instances.usable > 0 || !instances.last_resort.empty()) instances.served = true;
  if (instances.usable > 0) {
    unserved_.erase(label);
    return;
  }
  Outage& outage = unserved_.try_emplace(label, Outage{now, {}}).first->second;
  if (instances.declaring == 0) {
    if (!outage.undeclared_since) outage.undeclared_since = now;
  } else if (outage.undeclared_since) {
    outage.since += now - *outage.undeclared_since;
    outage.undeclared_since.reset();
  }
}

void UnservedVips::inherit_outages() {
  for (auto& [label, outage] : unserved_) {
    if (!std::exchange(vips_.at(label).served, true)) outage.since -= kInheritedAge;
  }
}

Duration UnservedVips::delay_for(const Instances& instances) {
  if (!instances.last_resort.empty()) return kUnreachableDelay;
  return instances.served ? Duration{kServedDelay} : Duration{kNewDelay};
}

UnservedVips::Outages UnservedVips::check(TimePoint now,
                                          const ConnectionOutages& connection_outages,
                                          const std::set<AgentId>& lost_agents) {
  std::set<std::string> names;
  for (const auto& [name, start] : connection_outages) {
    if (now - start >= kUnreachableDelay) names.insert(name);
  }
  const auto may_serve = [&lost_agents](const auto& one) {
    return lost_agents.contains(one.first);
  };
  for (auto& [label, outage] : unserved_) {
    if (std::ranges::any_of(vips_.at(label).last_resort, may_serve)) outage.since = now;
  }
  std::erase_if(unserved_, [&](const auto& one) {
    const auto& [label, outage] = one;
    if (outage.undeclared_since && now - *outage.undeclared_since >= kRemovedAfter) {
      vips_.erase(label);
      return true;
    }
    const auto lasted = outage.undeclared_since.value_or(now) - outage.since;
    if (lasted >= delay_for(vips_.at(label))) names.insert(to_string(label));
    return false;
  });
  Outages found{.names = {}, .count = names.size()};
  for (const std::string& name : names) {
    if (found.names.size() < kMaxNames) found.names.push_back(name);
  }
  return found;
}

}  // namespace muster::lb
