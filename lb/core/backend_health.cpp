#include "lb/core/backend_health.hpp"

#include <algorithm>

namespace muster::lb {

bool BackendHealth::record_failure(const Vip& vip, const Endpoint& backend, TimePoint now,
                                   bool bypasses_host) {
  const std::vector<Endpoint> usable = usable_backends(vip, bypasses_host);
  const bool is_usable = std::ranges::binary_search(usable, backend);
  if (is_usable || (usable.empty() && !bypasses_host)) outages_.record_client_failure(vip, now);
  if (!is_usable) return false;
  if (probes_.ejections(vip).contains(backend)) return false;  // ejected, but the last resort
  if (is_protected(vip, backend)) {
    probe_protected(vip, backend, now);
    return false;
  }
  probes_.request(vip, backend);  // the probe distinguishes a refusal from a timeout
  end_ejections_on_overload(vip, now);
  return declarations_.ejects_for_timeouts(vip) && outliers_.failed(vip, backend, usable, now);
}

/// If the remaining backends cannot carry the load, the ejected ones return once they accept a
/// probe.
void BackendHealth::end_ejections_on_overload(const Vip& vip, TimePoint now) {
  const Ejections ejected = outliers_.resting(vip);
  if (ejected.empty() || !outliers_.detect_overload(vip, declarations_.active_backends(vip), now)) {
    return;
  }
  for (const auto& [backend, since] : ejected) {
    if (probes_.keep_ejected(vip, backend, since)) outliers_.forget(vip, backend);
  }
}

/// A denied client that retries in a loop must not cause a flood of probes.
void BackendHealth::probe_protected(const Vip& vip, const Endpoint& backend, TimePoint now) {
  if (now - recently_probed_since_ >= ProbeSchedule::kMinDelay) {
    recently_probed_.clear();
    recently_probed_since_ = now;
  }
  if (recently_probed_.emplace(vip, backend).second) probes_.request(vip, backend);
}

ProbeSchedule::Outcome BackendHealth::record_probe(const Vip& vip, const Endpoint& backend,
                                                   ProbeResult result, TimePoint now) {
  outages_.record_probe(vip, backend, result, now);
  if (result == ProbeResult::accepted) outliers_.record_accepted(vip, backend, now);
  const ProbeSchedule::Outcome outcome = probes_.record(vip, backend, result, now);
  if (outcome == ProbeSchedule::Outcome::ejected) {
    outliers_.forget(vip, backend);
    probe_neighbors(vip, backend);
  }
  const bool is_silent = result == ProbeResult::timed_out || result == ProbeResult::unreachable;
  if (!is_silent || !declarations_.ejects_for_timeouts(vip)) return outcome;
  if (outcome == ProbeSchedule::Outcome::unchanged && eject_after_silent_probe(vip, backend, now)) {
    return ProbeSchedule::Outcome::ejected;
  }
  // In these two cases, the failures of clients alone eject nothing, or only after a delay.
  const bool needs_confirmation = is_protected(vip, backend) || was_overloaded(vip);
  if (needs_confirmation && !probes_.ejections(vip).contains(backend) &&
      outliers_.failed(vip, backend, usable_backends(vip), now, true)) {
    return ProbeSchedule::Outcome::ejected;
  }
  return outcome;
}

/// If one backend refuses connections, others may too. Each refusal causes a few more probes, so
/// that clients do not have to discover every failure.
void BackendHealth::probe_neighbors(const Vip& vip, const Endpoint& backend) {
  const std::vector<Endpoint> usable = usable_backends(vip);
  const auto next =
      static_cast<std::size_t>(std::ranges::upper_bound(usable, backend) - usable.begin());
  std::size_t requested = 0;
  for (std::size_t i = 0; i < usable.size() && requested < kNeighbors; ++i) {
    if (probes_.request(vip, usable[(next + i) % usable.size()])) ++requested;
  }
}

/// Outlier detection ejects nothing if most backends time out, so a standby would never replace an
/// unreachable main app. For a VIP with a canary label, an unanswered probe is therefore enough.
bool BackendHealth::eject_after_silent_probe(const Vip& vip, const Endpoint& backend,
                                             TimePoint now) {
  return declarations_.has_canary_label(vip) && !is_ejected(vip, backend) &&
         std::ranges::binary_search(usable_backends(vip), backend) &&
         probes_.keep_ejected(vip, backend, now);
}

std::map<Vip, TimePoint> BackendHealth::check_outages(TimePoint now) {
  auto result = outages_.check([this](const Vip& vip) { return usable_backends(vip); }, now);
  for (const auto& [vip, backend] : result.probes) probes_.expedite(vip, backend);
  return std::move(result.outages);
}

std::vector<Vip> BackendHealth::advance(TimePoint now) {
  std::vector<Vip> changed;
  for (const auto& [vip, backend, since] : outliers_.advance(now)) {
    if (!probes_.keep_ejected(vip, backend, since)) changed.push_back(vip);
  }
  return changed;
}

std::optional<TimePoint> BackendHealth::next() const {
  const std::optional<TimePoint> ejection = outliers_.next();
  const std::optional<TimePoint> probe = probes_.next();
  if (ejection && probe) return std::min(*ejection, *probe);
  return ejection ? ejection : probe;
}

void BackendHealth::retain(const Vip& vip, std::span<const Endpoint> backends) {
  outliers_.retain(vip, backends);
  probes_.retain(vip, backends);
}

std::vector<Vip> BackendHealth::set_inherited(std::map<Vip, std::set<Endpoint>> backends) {
  std::vector<Vip> former;
  former.reserve(inherited_.size());
  for (const auto& entry : inherited_) former.push_back(entry.first);
  inherited_ = std::move(backends);
  return former;
}

bool BackendHealth::is_protected(const Vip& vip, const Endpoint& backend) const {
  // The labels of an inherited backend are unknown.
  if (has_inherited(vip) && inherited_.at(vip).contains(backend)) return true;
  return declarations_.has_network_policy(vip, backend);
}

std::vector<Endpoint> BackendHealth::usable_backends(const Vip& vip, bool bypasses_host) const {
  if (vip.protocol != Protocol::tcp) return {};
  std::vector<Endpoint> declared = declarations_.usable_backends(vip, bypasses_host);
  if (!has_inherited(vip)) return declared;
  std::set<Endpoint> all = inherited_.at(vip);
  all.insert(declared.begin(), declared.end());
  return {all.begin(), all.end()};
}

std::map<Endpoint, FailureCause> BackendHealth::failures(const Vip& vip) const {
  std::map<Endpoint, FailureCause> causes;
  for (const auto& [backend, ejection] : probes_.ejections(vip)) {
    causes.emplace(backend,
                   ejection.refuses ? FailureCause::refusing : FailureCause::awaiting_probe);
  }
  for (const auto& entry : outliers_.resting(vip)) {
    causes.emplace(entry.first, FailureCause::outlier);
  }
  for (const auto& [backend, refuses] : outages_.failures(vip)) {
    causes.emplace(backend, refuses ? FailureCause::outage_refusal : FailureCause::outage_timeout);
  }
  return causes;
}

BackendHealth::Ejections BackendHealth::ejected_for_timeouts(const Vip& vip) const {
  Ejections ejected = outliers_.resting(vip);
  for (const auto& [backend, ejection] : probes_.ejections(vip)) {
    if (!ejection.refuses) ejected.emplace(backend, ejection.since);
  }
  return ejected;
}

BackendHealth::Ejections BackendHealth::ejected_for_refusals(const Vip& vip) const {
  Ejections ejected;
  for (const auto& [backend, ejection] : probes_.ejections(vip)) {
    if (ejection.refuses) ejected.emplace(backend, ejection.since);
  }
  return ejected;
}

bool BackendHealth::is_ejected(const Vip& vip, const Endpoint& backend) const {
  return probes_.ejections(vip).contains(backend) || outliers_.resting(vip).contains(backend);
}

std::set<Vip> BackendHealth::suspect_vips() const {
  std::set<Vip> vips;
  probes_.add_vips(vips);
  outages_.add_vips(vips);
  outliers_.add_vips(vips);
  return vips;
}

}  // namespace muster::lb
