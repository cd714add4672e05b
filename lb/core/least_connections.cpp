#include "lb/core/least_connections.hpp"

#include <algorithm>
#include <bit>
#include <chrono>
#include <cmath>
#include <functional>
#include <utility>

#include "base/canary_label.hpp"
#include "lb/core/canary.hpp"
#include "lb/core/median.hpp"
#include "lb/core/slots.hpp"

namespace muster::lb {
namespace {

// The simulations in tests/unit/lb/least_connections_sim_test.cpp cover these values.

/// The slots of an equal share. No share falls below one of them, so that a recovery is noticed.
constexpr std::uint32_t kSlotsPerShare = 32;
constexpr double kMinShare = 1.0 / kSlotsPerShare;
/// A backend that returns errors immediately looks fast. This bounds the traffic that it attracts.
constexpr double kMaxShare = 2;
/// The part of an imbalance that one period's new connections correct. All of it would overshoot.
constexpr double kLevelingGain = 0.7;
/// The weight of the newest sample in the rates and in the long-term share.
constexpr double kSmoothing = 0.3;
/// The drift toward equal shares per period. A faster one raises the latency with a slow backend.
constexpr double kForgetting = 0.0025;
/// A correction that kMinShare cuts off carries over, up to this much. Otherwise, every sample that
/// happens to see no connection to a hanging backend would raise its share.
constexpr double kMaxCarriedCorrection = 0.5;
/// An older connection probably belongs to a pool, and says little about its backend's speed. Pools
/// therefore change a share by at most kMaxPoolEffect. Otherwise, a new task would receive nearly
/// everything, also in a burst and while the daemon is stopped.
constexpr double kPooledSeconds = 10;
constexpr double kMaxPoolEffect = 0.6;
/// Multiplies the relative difference between pools. Small pools count as kSmallPool larger.
constexpr double kPoolGain = 4;
constexpr double kSmallPool = 10;
/// Pools have their full effect only if they outnumber the younger connections by this factor.
/// Connections that last little more than kPooledSeconds would otherwise make the shares oscillate.
constexpr double kPooledPerYounger = 4;
/// A backend that fails this fraction of its attempts is not preferred for kSuspectSeconds.
/// Ordinary packet loss stays below it.
constexpr double kSuspectFraction = 0.25;
constexpr double kSuspectSeconds = 10;
/// A change reaches the kernel if it exceeds this many standard deviations of the random choice.
constexpr double kNoiseThreshold = 0.6;
/// A long-term share below this value indicates a slow backend.
constexpr double kSlowShare = 0.75;
/// A pooled connection is not counted after this many mean lifetimes, because it may have ended
/// without a packet.
constexpr double kCountedLifetimes = 10;
/// The weight of the largest share. It is finer than any slot table.
constexpr double kLargestWeight = 60'000;

/// The size depends only on the number of backends, so that a change of weights moves few slots.
std::uint32_t weighted_slot_count(std::size_t backends) {
  const auto count = static_cast<std::uint32_t>(backends);
  if (count * kSlotsPerShare <= kMaxExactSlots) return count * kSlotsPerShare;
  return std::clamp(std::bit_ceil(count * kSlotsPerBackend), kMaxExactSlots, kMaxSlots);
}

/// Takes pairs of a share and its weight. Returns the limit that leaves no share above kMaxShare
/// times the weighted mean of the limited shares.
double share_limit(std::vector<std::pair<double, double>> shares) {
  std::ranges::sort(shares, std::greater{});
  double unlimited_sum = 0;
  double spare_weight = 0;
  for (const auto& [share, weight] : shares) {
    unlimited_sum += share * weight;
    spare_weight += weight;
  }
  for (const auto& [share, weight] : shares) {
    if (share * spare_weight <= kMaxShare * unlimited_sum) break;
    unlimited_sum -= share * weight;
    spare_weight -= kMaxShare * weight;
  }
  return kMaxShare * unlimited_sum / spare_weight;
}

}  // namespace

LeastConnections::LeastConnections(const Service& service) {
  set_backends(service);
}

LeastConnections::Member* LeastConnections::find(const Endpoint& backend) {
  const auto found = std::ranges::lower_bound(members_, backend, {}, &Member::endpoint);
  return found != members_.end() && found->endpoint == backend ? &*found : nullptr;
}

std::vector<LeastConnections::Members> LeastConnections::sides() {
  std::vector<Members> both(2);
  for (Member& member : members_) both[member.is_canary ? 1 : 0].push_back(&member);
  std::erase(both, Members{});
  return both;
}

void LeastConnections::scale_to_mean_of_one(const Members& side, double Member::*value) {
  double sum = 0;
  for (const Member* member : side) sum += member->*value;
  for (Member* member : side) member->*value *= static_cast<double>(side.size()) / sum;
}

void LeastConnections::set_backends(const Service& service) {
  std::vector<Member> members;
  for (const Backend& backend : service.backends) {
    if (backend.weight == 0) continue;
    const Member* const known = find(backend.endpoint);
    Member& member = members.emplace_back(known != nullptr ? *known : Member{backend.endpoint});
    if (known == nullptr && !members_.empty()) member.seconds_in_service = 0;
    member.is_canary = is_canary(service, backend.endpoint);
    member.warmth = backend.weight;
  }
  members_ = std::move(members);
  canary_fraction_ = service.canary ? service.canary->percent / double{kMaxCanaryPercent} : 0;
  for (const Members& side : sides()) {
    const double warmest = (*std::ranges::max_element(side, {}, &Member::warmth))->warmth;
    for (Member* member : side) member->warmth /= warmest;
    scale_to_mean_of_one(side, &Member::base);
    scale_to_mean_of_one(side, &Member::published);
  }
}

void LeastConnections::resume(const Weights& weights) {
  const auto has_weight = [&weights](const Member& one) { return weights.contains(one.endpoint); };
  if (!std::ranges::all_of(members_, has_weight)) return;
  for (Member& member : members_) member.base = weights.at(member.endpoint) / member.warmth;
  for (const Members& side : sides()) scale_to_mean_of_one(side, &Member::base);
  for (Member& member : members_) {
    member.published = member.base;
    has_weights_ = has_weights_ || member.base < kSlowShare;
  }
}

void LeastConnections::record_failure(const Endpoint& backend) {
  if (Member* const member = find(backend)) ++member->failures;
}

/// A connection that ended without a packet still looks open. It must not starve its backend, so
/// unusually old connections do not count, nor do those from before the backend's return.
void LeastConnections::count_open(const ConnectionSample& sample, double started, double seconds) {
  double total = 0;
  for (const auto& [backend, ages] : sample.ages_seconds) total += static_cast<double>(ages.size());
  const double closed = std::max(0.0, std::exchange(total_open_, total) + started - total);
  closed_per_second_ += kSmoothing * (closed / seconds - closed_per_second_);
  for (Member& member : members_) {
    member.seconds_in_service += seconds;
    member.suspect_seconds -= seconds;
    member.open = member.pooled = member.newly_pooled = 0;
    member.has_earlier_connections = false;
    const auto ages = sample.ages_seconds.find(member.endpoint);
    if (ages == sample.ages_seconds.end()) continue;
    for (const double age : ages->second) {
      const bool is_pooled = age >= kPooledSeconds;
      if (is_pooled && age < kPooledSeconds + seconds) ++member.newly_pooled;
      // By Little's law, the mean lifetime is total / closed_per_second_.
      const bool is_too_old = is_pooled && age * closed_per_second_ > kCountedLifetimes * total;
      // Ages are rounded to seconds.
      if (age > member.seconds_in_service + 1) member.has_earlier_connections = true;
      if (is_too_old || age > member.seconds_in_service) continue;
      ++member.open;
      if (is_pooled) ++member.pooled;
    }
  }
}

/// The pool of a backend with earlier connections has an unknown size. It does not count as empty.
void LeastConnections::level_pools(const Members& side) {
  double pooled = 0;
  double younger = 0;
  double known = 0;
  for (const Member* member : side) {
    if (member->has_earlier_connections) continue;
    pooled += static_cast<double>(member->pooled);
    younger += static_cast<double>(member->open - member->pooled);
    known += 1;
  }
  const double mean = pooled / std::max(1.0, known);
  const double strength = std::min(1.0, pooled / (kPooledPerYounger * std::max(1.0, younger)));
  for (Member* member : side) {
    const double deficit = (mean - static_cast<double>(member->pooled)) / (mean + kSmallPool);
    const double largest = member->has_earlier_connections ? 0 : kMaxPoolEffect;
    member->pool_factor = 1 + strength * std::clamp(kPoolGain * deficit, -kMaxPoolEffect, largest);
  }
}

/// Limits the share of each suspect backend to the mean of the others, and every share to
/// kMaxShare. Rescales all shares.
void LeastConnections::cap_shares(const Members& side) {
  double sum = 0;
  double others = 0;
  for (const Member* member : side) {
    if (member->suspect_seconds > 0) continue;
    sum += member->share;
    others += 1;
  }
  for (Member* member : side) {
    if (member->suspect_seconds > 0 && others > 0)
      member->share = std::min(member->share, sum / others);
  }
  std::vector<std::pair<double, double>> shares;
  shares.reserve(side.size());
  for (const Member* member : side) shares.emplace_back(member->share, 1);
  const double limit = share_limit(std::move(shares));
  for (Member* member : side) member->share = std::min(member->share, limit);
  scale_to_mean_of_one(side, &Member::share);
}

/// Computes the shares of one side. Returns true if they are worth a kernel update.
bool LeastConnections::adjust(const Members& side, bool has_new_connections) {
  level_pools(side);
  const auto load_of = [](const Member* member) {
    return static_cast<double>(member->open - member->pooled + member->failures) /
           (member->warmth * member->pool_factor);
  };
  const auto count = static_cast<double>(side.size());
  double rate = started_per_period_ / count;  // per backend
  if (side.size() < members_.size()) {
    rate *= side.front()->is_canary ? canary_fraction_ : 1 - canary_fraction_;
  }
  double mean_load = 0;
  for (const Member* member : side) mean_load += load_of(member) / count;
  // A new pool looks like a queue at first. Once it has aged, its backend no longer counts as slow.
  const double best_base = (*std::ranges::max_element(side, {}, &Member::base))->base;
  for (Member* member : side) {
    if (member->newly_pooled < 2 || load_of(member) > mean_load || member->base >= kSlowShare)
      continue;
    member->base = best_base;
    member->carried = 0;
  }
  scale_to_mean_of_one(side, &Member::base);
  // Long connections show the same surplus in many samples, which must not add up. With the mean
  // instead of the median, a hanging backend would weaken its own correction.
  std::vector<double> loads(side.size());
  std::ranges::transform(side, loads.begin(), load_of);
  const double scale = std::max(rate, lower_median(std::move(loads))) + 1;
  for (Member* member : side) {
    if (static_cast<double>(member->failures) > kSuspectFraction * member->published * rate) {
      member->suspect_seconds = kSuspectSeconds;
    }
    const double correction = kLevelingGain * (mean_load - load_of(member)) / scale;
    const double ideal = member->base + correction - member->carried;
    member->share = std::max(kMinShare, ideal);
    if (has_new_connections)
      member->carried = std::min(kMaxCarriedCorrection, member->share - ideal);
  }
  cap_shares(side);

  // Without new connections, a lasting imbalance says nothing about the backends' speed.
  const double learning = has_new_connections ? kSmoothing * (rate + 1) / scale : 0;
  for (Member* member : side) {
    member->base += learning * (member->share - member->base) + kForgetting * (1 - member->base);
    member->share *= member->pool_factor;
  }
  cap_shares(side);

  bool is_significant = false;
  bool is_in_use = has_weights_;  // a single connection, such as a probe, changes nothing
  for (Member* member : side) {
    const double noise = std::sqrt(std::min(member->share, member->published) / scale);
    is_significant |= std::abs(member->share - member->published) > kNoiseThreshold * noise;
    is_in_use |= member->open + member->failures > 1 || member->base < kSlowShare;
    member->failures = 0;
  }
  return is_significant && is_in_use;
}

bool LeastConnections::update(const ConnectionSample& sample, Duration elapsed) {
  const bool has_restarted = sample.attempts < attempts_;
  const auto started = static_cast<double>(sample.attempts - (has_restarted ? 0 : attempts_));
  if (sample.attempts > 0) attempts_ = sample.attempts;  // a dump can omit the counter
  // The rate follows a steep rise immediately, because too low a rate makes the shares overshoot.
  started_per_period_ = started > 2 * (started_per_period_ + 1)
                            ? started
                            : std::lerp(started_per_period_, started, kSmoothing);
  count_open(sample, started,
             std::chrono::duration<double>{std::max(elapsed, Duration{1})}.count());
  bool has_changed = false;
  for (const Members& side : sides()) {
    if (!adjust(side, started > 0)) continue;
    for (Member* member : side) member->published = member->share;
    has_changed = has_weights_ = true;
  }
  return has_changed;
}

void LeastConnections::weigh(Service& service) {
  set_backends(service);
  if (!has_weights_ || members_.size() < 2) return;
  for (const Members& side : sides()) {
    double largest = 0;
    for (const Member* member : side) {
      if (member->warmth >= 1) largest = std::max(largest, member->published);
    }
    // Slow start caps the share of a new backend. That, or the removal of a backend, can raise the
    // others above kMaxShare.
    std::vector<std::pair<double, double>> shares;
    shares.reserve(side.size());
    for (const Member* member : side) {
      shares.emplace_back(std::min(member->published, largest), member->warmth);
    }
    largest = std::min(largest, share_limit(std::move(shares)));
    for (const Member* member : side) {
      const double fraction = member->warmth * std::min(1.0, member->published / largest);
      std::ranges::lower_bound(service.backends, member->endpoint, {}, &Backend::endpoint)->weight =
          static_cast<std::uint16_t>(std::ceil(kLargestWeight * fraction));
    }
  }
  service.slot_count = weighted_slot_count(members_.size());
}

OpenCounts LeastConnections::open_connections() const {
  OpenCounts counts;
  for (const Member& member : members_) counts.emplace(member.endpoint, member.open);
  return counts;
}

}  // namespace muster::lb
