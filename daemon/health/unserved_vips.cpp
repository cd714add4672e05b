#include "daemon/health/unserved_vips.hpp"

#include <algorithm>
#include <set>
#include <utility>
#include <variant>

namespace muster::daemon {
namespace {

std::string name_of(const VipLabel& label) {
  const auto* name = std::get_if<VipName>(&label.host);
  if (name == nullptr) return to_string(Endpoint{std::get<IpAddress>(label.host), label.port});
  return name->str() + ':' + std::to_string(label.port.number());
}

}  // namespace

void UnservedVips::count(const Task& task, int more, std::vector<Vips::value_type*>& touched) {
  const bool fit = backend_weight(task).value_or(0) > 0;
  Vips::value_type* vip = touched.empty() ? nullptr : touched.back();
  for (const TaskPort& port : task.ports) {
    for (VipLabel label : port.vips) {
      label.policy = {};
      if (vip == nullptr || vip->first != label) {  // much comes in order
        vip = &*vips_.try_emplace(std::move(label)).first;
      }
      Instances& instances = vip->second;
      instances.declare += more;
      if (fit && !port.endpoints.empty()) {
        int& count = task.host_down ? instances.last_resort[task.agent_id] : instances.fit;
        count += more;
        if (task.host_down && count == 0) instances.last_resort.erase(task.agent_id);
      }
      if (!std::exchange(instances.touched, true)) touched.push_back(vip);
    }
  }
}

void UnservedVips::note(const ClusterDelta& delta, TimePoint now) {
  std::vector<Vips::value_type*> touched;
  for (const Change<Task>& change : delta.tasks) {
    if (change.before != nullptr) count(*change.before, -1, touched);
    if (change.after != nullptr) count(*change.after, 1, touched);
  }
  for (Vips::value_type* vip : touched) judge(*vip, now);
}

void UnservedVips::judge(Vips::value_type& vip, TimePoint now) {
  auto& [label, instances] = vip;
  instances.touched = false;
  if (instances.fit > 0 || !instances.last_resort.empty()) instances.served = true;
  if (instances.fit > 0) {
    unserved_.erase(label);
    return;
  }
  Outage& outage = unserved_.try_emplace(label, Outage{now, {}}).first->second;
  if (instances.declare == 0) {
    if (!outage.gone) outage.gone = now;
  } else if (outage.gone) {
    outage.since += now - *outage.gone;
    outage.gone.reset();
  }
}

Duration UnservedVips::delay_for(const Instances& instances) {
  if (!instances.last_resort.empty()) return kUnreachable;
  return instances.served ? Duration{kServed} : Duration{kNew};
}

UnservedVips::Found UnservedVips::look(TimePoint now, const ConnectionOutages& connection_outages,
                                       const std::set<AgentId>& lost_agents) {
  std::set<std::string> names;
  for (const auto& [name, start] : connection_outages) {
    if (now - start >= kUnreachable) names.insert(name);
  }
  const auto may_serve = [&lost_agents](const auto& one) {
    return lost_agents.contains(one.first);
  };
  for (auto& [label, outage] : unserved_) {
    if (std::ranges::any_of(vips_.at(label).last_resort, may_serve)) outage.since = now;
  }
  std::erase_if(unserved_, [&](const auto& one) {
    const auto& [label, outage] = one;
    if (outage.gone && now - *outage.gone >= kRemoved) {
      vips_.erase(label);
      return true;
    }
    const auto lasted = outage.gone.value_or(now) - outage.since;
    if (lasted >= delay_for(vips_.at(label))) names.insert(name_of(label));
    return false;
  });
  Found found{.names = {}, .count = names.size()};
  for (const std::string& name : names) {
    if (found.names.size() < kNamed) found.names.push_back(name);
  }
  return found;
}

}  // namespace muster::daemon
