#include "base/probe_schedule.hpp"

#include <algorithm>

namespace muster {
namespace {

/// The due time of a probe that can start immediately, and therefore needs no timer.
constexpr TimePoint kImmediately = TimePoint::min();

}  // namespace

void ProbeSchedule::set_due(const Vip& vip, Backends::value_type& backend,
                            std::optional<TimePoint> due) {
  Entry& entry = backend.second;
  if (entry.due) {
    due_.erase({*entry.due, vip, backend.first});
  } else {
    --in_flight_;
  }
  entry.due = due;
  if (due) {
    due_.emplace(*due, vip, backend.first);
  } else {
    ++in_flight_;
  }
}

/// Removes the backend from the queue and the counters. The caller must erase its entry.
void ProbeSchedule::forget(const Vip& vip, Backends::value_type& backend) {
  set_due(vip, backend, kImmediately);
  due_.erase({kImmediately, vip, backend.first});
  if (backend.second.ejection) --ejected_count_;
  --size_;
}

ProbeSchedule::Entry* ProbeSchedule::find(const Vip& vip, const Endpoint& backend) {
  const auto found = vips_.find(vip);
  if (found == vips_.end()) return nullptr;
  const auto entry = found->second.find(backend);
  return entry == found->second.end() ? nullptr : &entry->second;
}

bool ProbeSchedule::request(const Vip& vip, const Endpoint& backend) {
  if (size_ >= kMaxTracked || find(vip, backend) != nullptr) return false;
  vips_[vip].emplace(backend, Entry{.ejection = {}, .due = kImmediately});
  due_.emplace(kImmediately, vip, backend);
  ++size_;
  return true;
}

void ProbeSchedule::expedite(const Vip& vip, const Endpoint& backend) {
  if (request(vip, backend)) return;
  const Entry* const found = find(vip, backend);
  if (found != nullptr && found->due) set_due(vip, *vips_.at(vip).find(backend), kImmediately);
}

bool ProbeSchedule::keep_ejected(const Vip& vip, const Endpoint& backend, TimePoint since) {
  request(vip, backend);
  Entry* const found = find(vip, backend);
  if (found == nullptr) return false;
  if (found->ejection) return true;
  found->ejection = {.since = since, .refuses = false};
  ++ejected_count_;
  return true;
}

std::vector<std::pair<Vip, Endpoint>> ProbeSchedule::take_due(TimePoint now) {
  std::vector<std::pair<Vip, Endpoint>> probes;
  while (!due_.empty() && std::get<TimePoint>(*due_.begin()) <= now && in_flight_ < kMaxInFlight) {
    const auto [due, vip, endpoint] = *due_.begin();
    set_due(vip, *vips_.at(vip).find(endpoint), std::nullopt);
    probes.emplace_back(vip, endpoint);
  }
  return probes;
}

std::optional<TimePoint> ProbeSchedule::next() const {
  for (const auto& [due, vip, endpoint] : due_) {
    if (due != kImmediately) return due;
  }
  return std::nullopt;
}

ProbeSchedule::Outcome ProbeSchedule::record(const Vip& vip, const Endpoint& backend,
                                             ProbeResult result, TimePoint now) {
  const auto found = vips_.find(vip);
  if (found == vips_.end()) return Outcome::unchanged;
  const auto entry = found->second.find(backend);
  if (entry == found->second.end() || entry->second.due) return Outcome::unchanged;
  std::optional<Ejection>& ejection = entry->second.ejection;
  const bool silence_expired = result == ProbeResult::timed_out && ejection && !ejection->refuses &&
                               now - ejection->since >= kMaxSilence;
  const bool was_ejected = ejection.has_value();
  if (result == ProbeResult::accepted || silence_expired ||
      (!was_ejected && result != ProbeResult::refused)) {
    forget(vip, *entry);
    found->second.erase(entry);
    // The other backends may have recovered for the same reason.
    for (auto& other : found->second) {
      if (was_ejected && other.second.due) set_due(vip, other, kImmediately);
    }
    if (found->second.empty()) vips_.erase(found);
    return was_ejected ? Outcome::restored : Outcome::unchanged;
  }
  const bool newly_refusing = result == ProbeResult::refused && !(ejection && ejection->refuses);
  if (!was_ejected) {
    ejection = {.since = now, .refuses = true};
    ++ejected_count_;
  }
  ejection->refuses = ejection->refuses || newly_refusing;
  const auto delay = std::chrono::duration_cast<Duration>((now - ejection->since) / kDelayDivisor);
  set_due(vip, *entry, now + std::clamp(delay, kMinDelay, kMaxDelay));
  return newly_refusing ? Outcome::ejected : Outcome::unchanged;
}

void ProbeSchedule::retain(const Vip& vip, std::span<const Endpoint> backends) {
  const auto found = vips_.find(vip);
  if (found == vips_.end()) return;
  for (auto entry = found->second.begin(); entry != found->second.end();) {
    if (std::binary_search(backends.begin(), backends.end(), entry->first)) {
      ++entry;
      continue;
    }
    forget(vip, *entry);
    entry = found->second.erase(entry);
  }
  if (found->second.empty()) vips_.erase(found);
}

std::map<Endpoint, ProbeSchedule::Ejection> ProbeSchedule::ejections(const Vip& vip) const {
  std::map<Endpoint, Ejection> result;
  const auto found = vips_.find(vip);
  if (found == vips_.end()) return result;
  for (const auto& [endpoint, entry] : found->second) {
    if (entry.ejection) result.emplace(endpoint, *entry.ejection);
  }
  return result;
}

}  // namespace muster
