#include "lb/core/vip_outages.hpp"

#include <algorithm>

namespace muster::lb {

void VipOutages::record_client_failure(const Vip& vip, TimePoint now) {
  if (investigations_.size() >= kMaxVips && !investigations_.contains(vip)) return;
  Investigation& investigation = investigations_[vip];
  investigation.last_client_failure = now;
  investigation.last_had_backends = now;
}

void VipOutages::record_probe(const Vip& vip, const Endpoint& backend, ProbeResult result,
                              TimePoint now) {
  const auto found = investigations_.find(vip);
  if (found == investigations_.end()) return;
  if (result == ProbeResult::accepted) {
    investigations_.erase(found);
    return;
  }
  found->second.failures[backend] = {.time = now, .refused = result == ProbeResult::refused};
}

std::map<Endpoint, bool> VipOutages::failures(const Vip& vip) const {
  std::map<Endpoint, bool> backends;
  const auto found = investigations_.find(vip);
  if (found == investigations_.end()) return backends;
  for (const auto& [backend, failure] : found->second.failures) {
    backends.emplace(backend, failure.refused);
  }
  return backends;
}

/// Timeouts alone do not sustain an outage after clients have stopped failing, because a firewall
/// may drop only this node's own connections.
bool VipOutages::has_expired(const Investigation& investigation, TimePoint now) {
  if (now - investigation.last_had_backends >= kRestartGap) return true;
  const auto refused = [](const auto& entry) { return entry.second.refused; };
  return now - investigation.last_client_failure >= ProbeSchedule::kMaxSilence &&
         !investigation.failures.empty() && std::ranges::none_of(investigation.failures, refused);
}

/// The number of first probes doubles with each check, so a VIP with one bad backend costs one
/// extra connection, and a large VIP is still covered quickly.
void VipOutages::add_due_probes(const Vip& vip, const Investigation& investigation,
                                const std::vector<Endpoint>& usable, TimePoint now,
                                std::vector<DueProbe>& due) {
  std::size_t first_probes = std::max<std::size_t>(investigation.failures.size(), 1);
  for (const Endpoint& backend : usable) {
    const auto failure = investigation.failures.find(backend);
    if (failure != investigation.failures.end()) {
      const TimePoint last_probed = failure->second.time;
      if (now - last_probed >= kProbeInterval) due.push_back({last_probed, vip, backend});
    } else if (first_probes > 0) {
      --first_probes;
      due.push_back({TimePoint::min(), vip, backend});
    }
  }
}

VipOutages::Result VipOutages::check(const UsableBackends& usable_backends, TimePoint now) {
  Result result;
  std::vector<DueProbe> due;
  for (auto entry = investigations_.begin(); entry != investigations_.end();) {
    auto& [vip, investigation] = *entry;
    const std::vector<Endpoint> usable = usable_backends(vip);
    std::erase_if(investigation.failures, [&usable](const auto& failure) {
      return !std::ranges::binary_search(usable, failure.first);
    });
    if (!usable.empty()) investigation.last_had_backends = now;
    if (has_expired(investigation, now)) {
      entry = investigations_.erase(entry);
      continue;
    }
    const std::size_t failed = investigation.failures.size();
    if (failed > 0 && failed == usable.size() && !investigation.outage_start) {
      investigation.outage_start = now;
    }
    if (failed > 0 && investigation.outage_start) {
      result.outages.emplace(vip, *investigation.outage_start);
    }
    add_due_probes(vip, investigation, usable, now, due);
    ++entry;
  }
  std::ranges::stable_sort(due, {}, &DueProbe::last_probed);
  for (std::size_t i = 0; i < std::min(due.size(), kMaxProbesPerCheck); ++i) {
    result.probes.emplace_back(due[i].vip, due[i].backend);
  }
  return result;
}

}  // namespace muster::lb
