#include "lb/core/outliers.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include "lb/core/median.hpp"

namespace muster::lb {
namespace {

/// Failures so old that they are as good as none.
constexpr double kForgotten = 0.05;

}  // namespace

double Outliers::failures(const Past& past, TimePoint now) {
  const std::chrono::duration<double> age = now - past.counted;
  const std::chrono::duration<double> half = kHalfLife;
  return past.failures * std::exp2(-age.count() / half.count());
}

double Outliers::usual(const Backends& pasts, const Endpoint& but, std::span<const Endpoint> others,
                       TimePoint now) const {
  std::vector<double> counts;
  for (const Endpoint& other : others) {
    if (other == but) continue;
    const auto past = pasts.find(other);
    counts.push_back(past == pasts.end() ? 0 : failures(past->second, now));
  }
  if (counts.empty()) return HUGE_VAL;  // there is nobody to take its place
  return lower_median(std::move(counts));
}

bool Outliers::failed(const Vip& vip, const Endpoint& backend, std::span<const Endpoint> others,
                      TimePoint now, bool is_confirmed) {
  const auto known = vips_.find(vip);
  const bool tracked = known != vips_.end() && known->second.contains(backend);
  if (!tracked && tracked_ >= kMaxTracked) return false;
  Backends& pasts = vips_[vip];
  if (!tracked) ++tracked_;
  Past& past = pasts[backend];
  past.failures = failures(past, now) + (is_confirmed ? 2 : 1);
  const bool is_outlier = !past.since && past.failures >= kThreshold &&
                          past.failures >= kFactor * usual(pasts, backend, others, now);
  if (!is_outlier || now - past.counted > kHalfLife) past.outlier_since = now;
  past.counted = now;
  const Duration delay = was_overloaded(vip) ? overloads_.at(vip).delay : Duration{0};
  if (!is_outlier || (!is_confirmed && now - past.outlier_since < delay)) return false;
  // Soon after a rest: within as long as that was.
  const bool again = past.rest > Duration{0} && now - delay - past.until < past.rest;
  past.rest = again ? std::min(past.rest * 2, kMaxRest) : kFirstRest;
  past.since = now;
  past.until = now + past.rest;
  ++resting_;
  return true;
}

bool Outliers::detect_overload(const Vip& vip, std::span<const Endpoint> active, TimePoint now) {
  const auto known = vips_.find(vip);
  if (known == vips_.end() || active.empty()) return false;
  std::optional<double> remaining;
  for (const auto& [backend, past] : known->second) {
    if (!past.since || std::ranges::binary_search(active, backend)) continue;
    if (!remaining) remaining = usual(known->second, backend, active, now);
    // An ejected backend gets no connections, so its count is used without decay.
    if (*remaining < std::max(past.failures, kThreshold)) continue;
    // Unlike a silent backend, an overloaded one accepts some connections.
    const auto has_accepted = [&](const auto& other) {
      return now - other.second.accepted < kHalfLife &&
             std::ranges::binary_search(active, other.first);
    };
    if (std::ranges::any_of(known->second, has_accepted)) record_overload(vip, now);
    return true;
  }
  return false;
}

void Outliers::record_overload(const Vip& vip, TimePoint now) {
  const auto [entry, is_first] = overloads_.try_emplace(vip);
  Overload& overload = entry->second;
  overload.detected = now;
  if (is_first) return;
  overload.delay = std::clamp(overload.delay * 2, kFirstOverloadDelay, kMaxOverloadDelay);
}

void Outliers::record_accepted(const Vip& vip, const Endpoint& backend, TimePoint now) {
  const auto known = vips_.find(vip);
  if (known == vips_.end()) return;
  const auto past = known->second.find(backend);
  if (past != known->second.end()) past->second.accepted = now;
}

void Outliers::retain(const Vip& vip, std::span<const Endpoint> backends) {
  const auto known = vips_.find(vip);
  if (known == vips_.end()) return;
  tracked_ -= std::erase_if(known->second, [&](const auto& entry) {
    const bool gone = !std::binary_search(backends.begin(), backends.end(), entry.first);
    if (gone && entry.second.since) --resting_;
    return gone;
  });
  if (known->second.empty()) vips_.erase(known);
}

void Outliers::forget(const Vip& vip, const Endpoint& backend) {
  const auto known = vips_.find(vip);
  if (known == vips_.end()) return;
  const auto past = known->second.find(backend);
  if (past == known->second.end()) return;
  if (past->second.since) --resting_;
  --tracked_;
  known->second.erase(past);
  if (known->second.empty()) vips_.erase(known);
}

std::vector<Outliers::Rested> Outliers::advance(TimePoint now) {
  std::erase_if(overloads_, [now](const auto& entry) {
    return now - entry.second.detected >= kOverloadMemory;
  });
  std::vector<Rested> back;
  for (auto vip = vips_.begin(); vip != vips_.end();) {
    for (auto at = vip->second.begin(); at != vip->second.end();) {
      Past& past = at->second;
      if (past.since && past.until <= now) {
        back.push_back({vip->first, at->first, *past.since});
        past.since.reset();
        past.failures = 0;  // connections that were under way when it began to rest
        --resting_;
      }
      const bool over = !past.since && now - past.until >= past.rest;
      if (over && failures(past, now) < kForgotten) {
        at = vip->second.erase(at);
        --tracked_;
      } else {
        ++at;
      }
    }
    vip = vip->second.empty() ? vips_.erase(vip) : std::next(vip);
  }
  return back;
}

std::optional<TimePoint> Outliers::next() const {
  std::optional<TimePoint> first;
  for (const auto& [vip, backends] : vips_) {
    for (const auto& [endpoint, past] : backends) {
      if (past.since && (!first || past.until < *first)) first = past.until;
    }
  }
  return first;
}

std::map<Endpoint, TimePoint> Outliers::resting(const Vip& vip) const {
  std::map<Endpoint, TimePoint> found;
  const auto known = vips_.find(vip);
  if (known == vips_.end()) return found;
  for (const auto& [endpoint, past] : known->second) {
    if (past.since) found.emplace(endpoint, *past.since);
  }
  return found;
}

}  // namespace muster::lb
