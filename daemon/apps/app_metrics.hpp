#pragma once

#include <mutex>

#include <prometheus/collectable.h>
#include <prometheus/metric_family.h>

#include "daemon/apps/app_health.hpp"

namespace muster::daemon {

/// Exports the health records of apps. Thread-safe.
class AppMetrics final : public prometheus::Collectable {
 public:
  static constexpr std::size_t kMaxApps = 200;

  /// Exports refusals only from the facts of `node`, so that they can be summed over all nodes.
  void update(const AppRecords& apps, const std::string& node, const VipOutageTimes& outages,
              std::int64_t unix_time);
  std::vector<prometheus::MetricFamily> Collect() const override;

 private:
  mutable std::mutex mutex_;
  std::vector<prometheus::MetricFamily> families_;
};

}  // namespace muster::daemon
