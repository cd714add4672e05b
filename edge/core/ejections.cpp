#include "edge/core/ejections.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

namespace muster::edge {
namespace {

/// The schedule groups backends by VIP. The ingress has none, so each instance is its own group.
Vip probe_group(const Endpoint& instance) {
  return {Protocol::tcp, instance};
}

/// Returns the ports that share a route with a usable standby, canary or main app.
std::set<AppPort> ports_with_fallback(const Apps& apps) {
  std::set<AppPort> ports;
  const auto add = [&](const AppPort& port, const AppPort& fallback) {
    const auto served = apps.ports().find(fallback);
    if (served != apps.ports().end() && served->second.rules.availability == Availability::usable)
      ports.insert(port);
  };
  for (const Shadowed& route : apps.routes().shadowed()) {
    if (route.role == Shadowed::Role::displaced) add(route.loser, route.winner);
  }
  for (const auto& [key, route] : apps.routes().paths()) {
    if (!route.canary) continue;
    add(route.to, route.canary->to);
    add(route.canary->to, route.to);
  }
  return ports;
}

/// Who serves an ejected instance's clients.
enum class Alternative : std::uint8_t { none, other_instance, other_app };

/// Returns the ejected instances that may return without a successful probe. Their port needs a
/// usable instance for retries, or must be serving clients. Otherwise, a wrong guess would take a
/// route back from its standby, or hide an outage.
std::map<Endpoint, Alternative> safe_to_restore(const Apps& apps,
                                                const std::set<AppPort>& responding) {
  std::map<Endpoint, Alternative> instances;
  std::optional<std::set<AppPort>> with_fallback;  // rarely needed, and visits all routes
  for (const auto& [port, served] : apps.ports()) {
    const bool is_usable = served.rules.availability == Availability::usable;
    if (!is_usable && !responding.contains(port)) continue;
    for (const Instance& one : served.instances) {
      if (one.failure == ConnectFailure::none) continue;
      Alternative alternative = Alternative::other_instance;
      if (!is_usable) {
        if (!with_fallback) with_fallback = ports_with_fallback(apps);
        alternative = with_fallback->contains(port) ? Alternative::other_app : Alternative::none;
      }
      Alternative& known = instances[one.endpoint];
      known = std::max(known, alternative);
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
    const auto found = restorable.find(instance);
    // HAProxy counts a connection's bytes at its end, so a silent app seems to respond whenever an
    // old connection times out.
    const bool may_return = found != restorable.end() &&
                            !(penalty.is_silent && found->second == Alternative::other_app);
    const bool has_expired = may_return && now - penalty.last_failure >=
                                               penalty.wait(found->second != Alternative::none);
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
