#pragma once

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "lb/core/least_connections.hpp"
#include "lb/core/plan.hpp"

namespace muster::lb {

/// Runs LeastConnections for the VIPs that one network namespace currently uses. Idle VIPs have no
/// state, and keep their small slot tables.
class LoadTracker {
 public:
  using ServiceLookup = std::function<std::optional<Service>(const Vip&)>;

  /// Returns the VIPs whose weights have changed.
  std::vector<Vip> update(const ConnectionSamples& samples, Duration elapsed,
                          const ServiceLookup& service_of);

  /// Applies the current weights if the service has the policy. Until the first sample, these are
  /// the kernel's weights, so that a restart does not return a slow backend's full share.
  void weigh(Service& service, const Applied& in_kernel);

  bool tracks(const Vip& vip) const { return vips_.contains(vip); }
  void record_failure(const Vip& vip, const Endpoint& backend);
  void forget(const Vip& vip) { vips_.erase(vip); }
  OpenCounts open_connections(const Vip& vip) const;

 private:
  struct Entry {
    LeastConnections rule;
    int missed_samples = 0;
  };

  std::map<Vip, Entry> vips_;
  bool has_sample_ = false;
};

}  // namespace muster::lb
