#include "lb/core/load_tracker.hpp"

#include <iterator>
#include <utility>

namespace muster::lb {
namespace {

/// A dump can omit a VIP while the kernel resizes the set, so one absence does not prove idleness.
constexpr int kMaxMissedSamples = 2;

}  // namespace

std::vector<Vip> LoadTracker::update(const ConnectionSamples& samples, Duration elapsed,
                                     const ServiceLookup& service_of) {
  std::vector<Vip> changed;
  const bool is_first = !std::exchange(has_sample_, true);
  for (const auto& [vip, sample] : samples) {
    auto entry = vips_.find(vip);
    if (entry == vips_.end()) {
      const auto service = service_of(vip);
      if (!service || service->policy != Policy::least_connections) continue;
      entry = vips_.emplace(vip, Entry{LeastConnections{*service}}).first;
    }
    if (is_first) {
      entry->second.rule.set_attempts(sample.attempts);  // the counter may predate this process
    } else if (entry->second.rule.update(sample, elapsed)) {
      changed.push_back(vip);
    }
  }
  for (auto entry = vips_.begin(); entry != vips_.end();) {
    auto& [rule, missed_samples] = entry->second;
    missed_samples = samples.contains(entry->first) ? 0 : missed_samples + 1;
    const bool is_idle = missed_samples > kMaxMissedSamples;
    if (is_idle && rule.has_weights()) changed.push_back(entry->first);
    entry = is_idle ? vips_.erase(entry) : std::next(entry);
  }
  return changed;
}

void LoadTracker::weigh(Service& service, const Applied& in_kernel) {
  if (service.policy != Policy::least_connections) return forget(service.vip);
  if (!has_sample_ && !tracks(service.vip) && in_kernel.selector &&
      in_kernel.selector->policy == Policy::least_connections) {
    LeastConnections rule{service};
    rule.resume(weights_of(in_kernel));
    if (rule.has_weights()) vips_.emplace(service.vip, Entry{std::move(rule)});
  }
  if (const auto entry = vips_.find(service.vip); entry != vips_.end()) {
    entry->second.rule.weigh(service);
  }
}

void LoadTracker::record_failure(const Vip& vip, const Endpoint& backend) {
  const auto entry = vips_.find(vip);
  if (entry != vips_.end()) entry->second.rule.record_failure(backend);
}

OpenCounts LoadTracker::open_connections(const Vip& vip) const {
  const auto entry = vips_.find(vip);
  return entry != vips_.end() ? entry->second.rule.open_connections() : OpenCounts{};
}

}  // namespace muster::lb
