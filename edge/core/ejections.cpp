#include "edge/core/ejections.hpp"

#include <algorithm>
#include <utility>

namespace muster::edge {
namespace {

/// The schedule groups backends by VIP. The ingress has none, so each instance is its own group.
Vip probe_group(const Endpoint& instance) {
  return {Protocol::tcp, instance};
}

/// Returns the ejected instances that may return without a successful probe. Their port needs a
/// usable instance for retries, or must be serving clients. Otherwise, a wrong guess would take a
/// route back from its standby, or hide an outage.
/// The value is true if another instance of the port is usable.
std::map<Endpoint, bool> safe_to_restore(const Apps& apps, const std::set<AppPort>& responding) {
  std::map<Endpoint, bool> instances;
  for (const auto& [port, served] : apps.ports()) {
    const bool is_usable = served.rules.availability == Availability::usable;
    if (!is_usable && !responding.contains(port)) continue;
    for (const Instance& one : served.instances) {
      if (one.failure != ConnectFailure::none) instances[one.endpoint] |= is_usable;
    }
  }
  return instances;
}

}  // namespace

/// A wrong guess about a silent instance delays clients by seconds, unless it is a last resort and
/// gets them anyway. After a reset or an ICMP error, HAProxy tries another instance immediately.
Duration Ejections::Penalty::wait(bool has_alternative) const {
  return is_silent && has_alternative ? ProbeSchedule::kMaxSilence : duration;
}

void Ejections::review(const RecentTraffic& traffic, const Apps& apps, TimePoint now) {
  for (const Endpoint& instance : traffic.suspects) {
    const bool is_scheduled = schedule_.request(probe_group(instance), instance);
    const auto penalty = penalties_.find(instance);
    if (penalty == penalties_.end()) continue;
    penalty->second.last_failure = now;
    if (is_scheduled) eject(instance, penalty->second.failure, now);  // its last probe has failed
  }
  std::erase_if(penalties_, [&](const auto& entry) {
    return !failures_.contains(entry.first) &&
           now - entry.second.last_failure > entry.second.wait(true) + kMaxDuration;
  });
  if (failures_.empty()) return;
  const std::set<Endpoint> existing = apps.unreachable_endpoints();
  const auto restorable = safe_to_restore(apps, traffic.responding);
  for (const auto& [instance, failure] : std::exchange(failures_, {})) {
    const Penalty& penalty = penalties_.at(instance);
    const bool has_expired = restorable.contains(instance) &&
                             now - penalty.last_failure >= penalty.wait(restorable.at(instance));
    if (traffic.suspects.contains(instance) || (existing.contains(instance) && !has_expired)) {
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
  // The schedule would end an ejection after kMaxSilence of timeouts, even if that is not safe.
  const bool timed_out = result == ProbeResult::timed_out;
  schedule_.record(group, instance, timed_out ? ProbeResult::unreachable : result, now);
  if (!schedule_.knows(group) || result == ProbeResult::accepted) {
    penalties_.erase(instance);
    return failures_.erase(instance) > 0;
  }
  // A dead host on the local network causes both timeouts and, when ARP fails, ICMP errors.
  if (result != ProbeResult::unreachable) penalties_[instance].is_silent = timed_out;
  return eject(instance,
               result == ProbeResult::refused ? ConnectFailure::refused : ConnectFailure::timeout,
               now);
}

/// Returns true if failures() has changed.
bool Ejections::eject(const Endpoint& instance, ConnectFailure failure, TimePoint now) {
  Penalty& penalty = penalties_[instance];
  if (!failures_.contains(instance)) {
    penalty.last_failure = now;
    penalty.duration = std::clamp(2 * penalty.duration, kMinDuration, kMaxDuration);
  }
  penalty.failure = failure;
  return std::exchange(failures_[instance], failure) != failure;
}

}  // namespace muster::edge
