// Which of a Vip's backends take new connections: by what is declared of them, and by what came of
// earlier connections.

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "lb/core/vip_table.hpp"

namespace muster::lb {

/// Not by hash: clients would move with every step, and nodes that learn of a backend at different
/// times would not agree.
void VipTable::note_starts(const std::set<Vip>& touched, TimePoint now) {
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

void VipTable::note_sizes(const std::set<Vip>& touched) {
  for (const Vip& vip : touched) {
    if (!owners_.contains(vip)) continue;
    const Offered offers = offers_to(vip);
    if (offers.size() <= kMaxBackends) continue;
    std::set<Endpoint> all;
    each_backend(offers, vip.endpoint.address.family(),
                 [&all](const Offer&, const Endpoint& at) { all.insert(at); });
    if (all.size() <= kMaxBackends) continue;
    problem({"too_many_backends", "VIP " + name_of(vip),
             "the VIP exceeds the limit of " + std::to_string(kMaxBackends) +
                 " backends; the excess backends receive no connections"});
  }
}

/// Whoever polls Mesos sees a task go and the next one at its endpoint in one delta.
void VipTable::forget_pasts(const std::set<Vip>& touched, const ClusterDelta& delta) {
  std::set<TaskKey> arrived;
  for (const Vip& vip : touched) {
    if (!outliers_.knows(vip) && !trials_.knows(vip)) continue;
    if (arrived.empty()) {
      for (const auto& change : delta.tasks) {
        if (change.after && !change.before) arrived.insert(key_of(*change.after));
      }
    }
    std::set<Endpoint> stay;
    if (owners_.contains(vip)) {
      each_backend(offers_to(vip), vip.endpoint.address.family(),
                   [&](const Offer& offer, const Endpoint& at) {
                     if (!arrived.contains({offer.place->first.framework, offer.task})) {
                       stay.insert(at);
                     }
                   });
    }
    const std::vector<Endpoint> backends{stay.begin(), stay.end()};
    outliers_.retain(vip, backends);
    trials_.retain(vip, backends);
  }
}

std::vector<Vip> VipTable::advance(TimePoint now) {
  std::vector<Vip> all;
  for (const auto& [vip, backend, since] : outliers_.advance(now)) {
    if (!trials_.hold(vip, backend, since)) all.push_back(vip);
  }
  const std::vector<Vip> warmer = slow_start_.advance(now);
  all.insert(all.end(), warmer.begin(), warmer.end());
  return all;
}

std::optional<TimePoint> VipTable::next() const {
  std::optional<TimePoint> first;
  for (const auto& next : {outliers_.next(), slow_start_.next(), trials_.next()}) {
    if (next && (!first || *next < *first)) first = next;
  }
  return first;
}

/// Of more than kMaxBackends those stay that could get connections.
Candidates VipTable::candidates_of(const Vip& vip, Offered offers) const {
  const Family family = vip.endpoint.address.family();
  Candidates merged;
  // Of two tasks at one endpoint the one that is better off speaks.
  const auto worth = [](const Candidate& c) { return std::pair{c.host_down ? 0 : 1, c.weight}; };
  const auto merge = [&](bool fit, bool unfit) {
    bool all = true;
    each_backend(offers, family, [&](const Offer& offer, const Endpoint& at) {
      if (at == vip.endpoint) return;
      if (!(offer.weight > 0 && !offer.host_down ? fit : unfit)) return;
      if (merged.size() >= kMaxBackends && !merged.contains(at)) {
        all = false;
        return;
      }
      const Candidate one{offer.weight, distance_of(offer), offer.host_down};
      const auto [entry, fresh] = merged.try_emplace(at, one);
      if (!fresh && worth(entry->second) < worth(one)) entry->second = one;
    });
    return all;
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
  std::map<Endpoint, TimePoint> resting = outliers_.resting(vip);
  std::map<Endpoint, TimePoint> refusing;
  for (const auto& [endpoint, out] : trials_.out(vip)) {
    (out.refuses ? refusing : resting).emplace(endpoint, out.since);
  }
  if (!policy_of(offers).eject) resting.clear();
  return select(candidates_of(vip, offers), locality, resting, refusing);
}

std::vector<Endpoint> VipTable::standby(const Vip& vip) const {
  if (!owners_.contains(vip)) return {};
  const Offered offers = offers_to(vip);
  const VipPolicy::Locality locality = policy_of(offers).locality;
  if (locality == VipPolicy::Locality::none) return {};
  const std::vector<Backend> taken = select_from(vip, offers, locality);
  const std::vector<Backend> able = select_from(vip, offers, VipPolicy::Locality::none);
  std::vector<Endpoint> found;
  for (std::size_t i = 0; i < able.size(); ++i) {
    if (able[i].weight > 0 && taken[i].weight == 0) found.push_back(able[i].endpoint);
  }
  return found;
}

std::vector<Endpoint> VipTable::usable_of(const Vip& vip, bool bypasses) const {
  std::vector<Endpoint> usable;
  if (vip.protocol != Protocol::tcp || !owners_.contains(vip)) return usable;
  for (const auto& [endpoint, candidate] : candidates_of(vip, offers_to(vip))) {
    const bool reached = !bypasses || candidate.distance != Distance::node;
    if (candidate.weight > 0 && !candidate.host_down && reached) usable.push_back(endpoint);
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

bool VipTable::failed(const Vip& vip, const Endpoint& backend, TimePoint now, bool bypasses) {
  const std::vector<Endpoint> usable = usable_of(vip, bypasses);
  const bool is_usable = std::binary_search(usable.begin(), usable.end(), backend);
  if (is_usable || (usable.empty() && !bypasses)) outages_.record_client_failure(vip, now);
  if (!is_usable) return false;
  if (trials_.out(vip).contains(backend)) return false;  // known, and left as the last one
  trials_.want(vip, backend);  // if it refused, that is no want of an answer
  return policy_of(offers_to(vip)).eject && outliers_.failed(vip, backend, usable, now);
}

/// Where one refuses, others may, too: a few of them are tried, and if they refuse, a few more. So
/// no client has to find out for each.
void VipTable::try_neighbours(const Vip& vip, const Endpoint& backend) {
  const std::vector<Endpoint> usable = usable_of(vip, false);
  const auto after = std::upper_bound(usable.begin(), usable.end(), backend) - usable.begin();
  std::size_t wanted = 0;
  for (std::size_t i = 0; i < usable.size() && wanted < kNeighbours; ++i) {
    const std::size_t at = (static_cast<std::size_t>(after) + i) % usable.size();
    if (trials_.want(vip, usable[at])) ++wanted;
  }
}

Trials::Outcome VipTable::tried(const Vip& vip, const Endpoint& backend, Answer answer,
                                TimePoint now) {
  outages_.record_probe(vip, backend, answer, now);
  const Trials::Outcome outcome = trials_.tried(vip, backend, answer, now);
  if (outcome == Trials::Outcome::refuses) {
    outliers_.forget(vip, backend);
    try_neighbours(vip, backend);
  }
  return outcome;
}

std::map<Vip, TimePoint> VipTable::check_outages(TimePoint now) {
  auto result = outages_.check([this](const Vip& vip) { return serving_backends(vip); }, now);
  for (const auto& [vip, backend] : result.probes) trials_.expedite(vip, backend);
  return std::move(result.outages);
}

}  // namespace muster::lb
