// The part of VipTable that selects the backends for new connections, from their declared state and
// from earlier connection failures.

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "lb/core/vip_table.hpp"

namespace muster::lb {

/// Slow start is disabled for source hashing: clients would move at every step, and nodes that
/// learn of a backend at different times would disagree.
void VipTable::update_slow_start(const std::set<Vip>& touched, TimePoint now) {
  for (const Vip& vip : touched) {
    if (!owners_.contains(vip)) {
      slow_start_.forget(vip);
      continue;
    }
    const Offered offers = offers_to(vip);
    const VipPolicy policy = policy_of(offers);
    if (policy.slow_start_seconds == 0 || policy_for(vip, policy) == Policy::source_hash) {
      slow_start_.forget(vip);
      continue;
    }
    std::set<Endpoint> usable;
    for (const auto& [endpoint, candidate] : candidates_of(vip, offers)) {
      if (candidate.weight > 0 && !candidate.host_down) usable.insert(endpoint);
    }
    slow_start_.update(vip, usable, std::chrono::seconds{policy.slow_start_seconds}, now,
                       !complete_);
  }
}

void VipTable::report_oversized_vips(const std::set<Vip>& touched) {
  for (const Vip& vip : touched) {
    if (!owners_.contains(vip)) continue;
    const Offered offers = offers_to(vip);
    if (offers.size() <= kMaxBackends) continue;
    std::set<Endpoint> endpoints;
    each_backend(offers, vip.endpoint.address.family(),
                 [&endpoints](const Offer&, const Endpoint& at) { endpoints.insert(at); });
    if (endpoints.size() <= kMaxBackends) continue;
    problem({"too_many_backends", "VIP " + name_of(vip),
             "the VIP exceeds the limit of " + std::to_string(kMaxBackends) +
                 " backends; the excess backends receive no connections"});
  }
}

/// A new task must not inherit the failures of an earlier task at the same endpoint. With polling,
/// one delta can contain both the removal and the replacement.
void VipTable::forget_replaced_backends(const std::set<Vip>& touched, const ClusterDelta& delta) {
  std::set<TaskKey> new_tasks;
  for (const Vip& vip : touched) {
    if (!outliers_.knows(vip) && !probes_.knows(vip)) continue;
    if (new_tasks.empty()) {
      for (const auto& change : delta.tasks) {
        if (change.after && !change.before) new_tasks.insert(key_of(*change.after));
      }
    }
    std::set<Endpoint> unchanged;
    if (owners_.contains(vip)) {
      each_backend(offers_to(vip), vip.endpoint.address.family(),
                   [&](const Offer& offer, const Endpoint& at) {
                     if (!new_tasks.contains({offer.place->first.framework, offer.task})) {
                       unchanged.insert(at);
                     }
                   });
    }
    const std::vector<Endpoint> backends{unchanged.begin(), unchanged.end()};
    outliers_.retain(vip, backends);
    probes_.retain(vip, backends);
  }
}

std::vector<Vip> VipTable::advance(TimePoint now) {
  std::vector<Vip> changed;
  for (const auto& [vip, backend, since] : outliers_.advance(now)) {
    if (!probes_.keep_ejected(vip, backend, since)) changed.push_back(vip);
  }
  const std::vector<Vip> warming = slow_start_.advance(now);
  changed.insert(changed.end(), warming.begin(), warming.end());
  return changed;
}

std::optional<TimePoint> VipTable::next() const {
  std::optional<TimePoint> first;
  for (const auto& next : {outliers_.next(), slow_start_.next(), probes_.next()}) {
    if (next && (!first || *next < *first)) first = next;
  }
  return first;
}

/// If there are more than kMaxBackends, healthy backends take precedence.
Candidates VipTable::candidates_of(const Vip& vip, Offered offers) const {
  const Family family = vip.endpoint.address.family();
  Candidates merged;
  // If two tasks share an endpoint, the healthier one counts.
  const auto rank = [](const Candidate& c) { return std::pair{c.host_down ? 0 : 1, c.weight}; };
  const auto merge = [&](bool include_healthy, bool include_unhealthy) {
    bool all_fit = true;
    each_backend(offers, family, [&](const Offer& offer, const Endpoint& at) {
      if (at == vip.endpoint) return;
      if (!(offer.weight > 0 && !offer.host_down ? include_healthy : include_unhealthy)) return;
      if (merged.size() >= kMaxBackends && !merged.contains(at)) {
        all_fit = false;
        return;
      }
      const Candidate candidate{offer.weight, distance_of(offer), offer.host_down};
      const auto [entry, inserted] = merged.try_emplace(at, candidate);
      if (!inserted && rank(entry->second) < rank(candidate)) entry->second = candidate;
    });
    return all_fit;
  };
  if (!merge(true, true)) {
    merged.clear();
    merge(true, false);
    merge(false, true);
  }
  return merged;
}

std::vector<Backend> VipTable::select_from(const Vip& vip, Offered offers,
                                           VipPolicy::Locality locality) const {
  if (vip.protocol != Protocol::tcp) return select(candidates_of(vip, offers), locality, {});
  std::map<Endpoint, TimePoint> timing_out = outliers_.resting(vip);
  std::map<Endpoint, TimePoint> refusing;
  for (const auto& [endpoint, ejection] : probes_.ejections(vip)) {
    (ejection.refuses ? refusing : timing_out).emplace(endpoint, ejection.since);
  }
  if (!policy_of(offers).eject) timing_out.clear();
  return select(candidates_of(vip, offers), locality, timing_out, refusing);
}

std::vector<Endpoint> VipTable::standby(const Vip& vip) const {
  if (!owners_.contains(vip)) return {};
  const Offered offers = offers_to(vip);
  const VipPolicy::Locality locality = policy_of(offers).locality;
  if (locality == VipPolicy::Locality::none) return {};
  const std::vector<Backend> selected = select_from(vip, offers, locality);
  const std::vector<Backend> eligible = select_from(vip, offers, VipPolicy::Locality::none);
  std::vector<Endpoint> found;
  for (std::size_t i = 0; i < eligible.size(); ++i) {
    if (eligible[i].weight > 0 && selected[i].weight == 0) found.push_back(eligible[i].endpoint);
  }
  return found;
}

std::vector<Endpoint> VipTable::usable_of(const Vip& vip, bool bypasses) const {
  std::vector<Endpoint> usable;
  if (vip.protocol != Protocol::tcp || !owners_.contains(vip)) return usable;
  for (const auto& [endpoint, candidate] : candidates_of(vip, offers_to(vip))) {
    const bool reachable = !bypasses || candidate.distance != Distance::node;
    if (candidate.weight > 0 && !candidate.host_down && reachable) usable.push_back(endpoint);
  }
  return usable;
}

std::vector<Endpoint> VipTable::serving_backends(const Vip& vip) const {
  std::vector<Endpoint> backends = usable_of(vip, false);
  if (!backends.empty() || vip.protocol != Protocol::tcp || !owners_.contains(vip)) return backends;
  for (const auto& [endpoint, candidate] : candidates_of(vip, offers_to(vip))) {
    if (candidate.weight > 0) backends.push_back(endpoint);
  }
  return backends;
}

bool VipTable::is_protected(const Vip& vip, const Endpoint& backend) const {
  if (!owners_.contains(vip)) return false;
  return std::ranges::any_of(offers_to(vip), [&backend](const Offer& offer) {
    return offer.has_group && (offer.at == backend || offer.inside == backend);
  });
}

bool VipTable::failed(const Vip& vip, const Endpoint& backend, TimePoint now, bool bypasses) {
  const std::vector<Endpoint> usable = usable_of(vip, bypasses);
  const bool is_usable = std::binary_search(usable.begin(), usable.end(), backend);
  if (is_usable || (usable.empty() && !bypasses)) outages_.record_client_failure(vip, now);
  if (!is_usable) return false;
  if (probes_.ejections(vip).contains(backend)) return false;  // ejected, but the last resort
  if (is_protected(vip, backend)) {
    // A denied client that retries in a loop must not cause a flood of probes.
    if (now - suspects_since_ >= ProbeSchedule::kMinDelay) {
      suspects_.clear();
      suspects_since_ = now;
    }
    if (suspects_.emplace(vip, backend).second) probes_.request(vip, backend);
    return false;
  }
  probes_.request(vip, backend);  // the probe tells a refusal from a timeout
  return policy_of(offers_to(vip)).eject && outliers_.failed(vip, backend, usable, now);
}

/// If one backend refuses connections, others may too. Probes a few of them, and each refusal
/// probes a few more, so that clients do not have to discover every failure.
void VipTable::probe_neighbours(const Vip& vip, const Endpoint& backend) {
  const std::vector<Endpoint> usable = usable_of(vip, false);
  const auto after = std::upper_bound(usable.begin(), usable.end(), backend) - usable.begin();
  std::size_t requested = 0;
  for (std::size_t i = 0; i < usable.size() && requested < kNeighbours; ++i) {
    const std::size_t at = (static_cast<std::size_t>(after) + i) % usable.size();
    if (probes_.request(vip, usable[at])) ++requested;
  }
}

ProbeSchedule::Outcome VipTable::record_probe(const Vip& vip, const Endpoint& backend,
                                              ProbeResult result, TimePoint now) {
  outages_.record_probe(vip, backend, result, now);
  const ProbeSchedule::Outcome outcome = probes_.record(vip, backend, result, now);
  if (outcome == ProbeSchedule::Outcome::ejected) {
    outliers_.forget(vip, backend);
    probe_neighbours(vip, backend);
  }
  const bool is_silent = result == ProbeResult::timed_out || result == ProbeResult::unreachable;
  if (is_silent && is_protected(vip, backend) && policy_of(offers_to(vip)).eject &&
      !probes_.ejections(vip).contains(backend)) {
    // The probe confirms a client's failure, so both count.
    const std::vector<Endpoint> usable = usable_of(vip, false);
    if (outliers_.failed(vip, backend, usable, now) ||
        outliers_.failed(vip, backend, usable, now)) {
      return ProbeSchedule::Outcome::ejected;
    }
  }
  return outcome;
}

std::map<Vip, TimePoint> VipTable::check_outages(TimePoint now) {
  auto result = outages_.check([this](const Vip& vip) { return serving_backends(vip); }, now);
  for (const auto& [vip, backend] : result.probes) probes_.expedite(vip, backend);
  return std::move(result.outages);
}

}  // namespace muster::lb
