#include "edge/core/ejections.hpp"

#include <algorithm>
#include <utility>

namespace muster::edge {
namespace {

/// The schedule groups backends by VIP. The ingress has none, so each instance is its own group.
Vip probe_group(const Endpoint& instance) {
  return {Protocol::tcp, instance};
}

/// Returns the instances whose return would take a route back from another app. HAProxy would have
/// no other instance for a retry, so a wrong guess would fail requests.
std::set<Endpoint> replaced_instances(const Apps& apps) {
  std::set<Endpoint> instances;
  const auto add = [&](const AppPort& port) {
    const auto served = apps.ports().find(port);
    if (served == apps.ports().end() || served->second.rules.availability == Availability::usable)
      return;
    for (const Instance& one : served->second.instances) instances.insert(one.endpoint);
  };
  for (const Shadowed& route : apps.routes().shadowed()) add(route.loser);
  for (const auto& [key, route] : apps.routes().paths()) {
    if (!route.canary) continue;
    add(route.to);
    add(route.canary->to);
  }
  return instances;
}

}  // namespace

void Ejections::review(const std::set<Endpoint>& suspects, const Apps& apps, TimePoint now) {
  for (const Endpoint& instance : suspects) {
    schedule_.request(probe_group(instance), instance);
    if (failures_.contains(instance)) penalties_.at(instance).last_failure = now;
  }
  std::erase_if(penalties_, [&](const auto& entry) {
    return !failures_.contains(entry.first) &&
           now - entry.second.last_failure > entry.second.duration + kMaxDuration;
  });
  if (failures_.empty()) return;
  const std::set<Endpoint> existing = apps.unreachable_endpoints();
  const std::set<Endpoint> replaced = replaced_instances(apps);
  for (const auto& [instance, failure] : std::exchange(failures_, {})) {
    const Penalty& penalty = penalties_.at(instance);
    if (existing.contains(instance) &&
        (now - penalty.last_failure < penalty.duration || replaced.contains(instance))) {
      failures_.emplace(instance, failure);
      schedule_.expedite(probe_group(instance), instance);
    } else {
      schedule_.retain(probe_group(instance), {});
    }
  }
}

std::vector<Endpoint> Ejections::take_due(TimePoint now) {
  std::vector<Endpoint> instances;
  for (const auto& [group, instance] : schedule_.take_due(now)) instances.push_back(instance);
  return instances;
}

bool Ejections::record(const Endpoint& instance, ProbeResult result, TimePoint now) {
  const Vip group = probe_group(instance);
  if (!schedule_.knows(group)) return false;  // the ejection has ended during the probe
  if (result != ProbeResult::accepted) schedule_.keep_ejected(group, instance, now);
  schedule_.record(group, instance, result, now);
  if (!schedule_.knows(group) || result == ProbeResult::accepted) {
    penalties_.erase(instance);
    return failures_.erase(instance) > 0;
  }
  if (!failures_.contains(instance)) {
    Penalty& penalty = penalties_[instance];
    penalty = {now, std::clamp(2 * penalty.duration, kMinDuration, kMaxDuration)};
  }
  const ConnectFailure failure =
      result == ProbeResult::refused ? ConnectFailure::refused : ConnectFailure::timeout;
  return std::exchange(failures_[instance], failure) != failure;
}

}  // namespace muster::edge
