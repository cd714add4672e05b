#pragma once

#include <functional>
#include <future>
#include <memory>
#include <vector>

#include "lb/io/kernel.hpp"

namespace muster::lb {

/// Reads the kernel's connection counters on request, and publishes the totals. Control thread
/// only, unless noted.
class CounterReader : public std::enable_shared_from_this<CounterReader> {
 public:
  using Totals = std::shared_ptr<const ConnectionTotals>;
  using Statuses = std::vector<VipStatus>;

  /// `worker` has one thread, and is joined before this is destroyed.
  CounterReader(Shared& shared, asio::thread_pool& worker, Kernel& host)
      : shared_{shared}, worker_{worker}, host_{host} {}

  /// Starts a read, unless one is running or the last one is recent.
  void refresh();
  void refresh_on_scrape();
  void publish(Totals totals);
  /// Copies the published counts into `vips`.
  void fill_in(Statuses& vips) const { fill_in(totals_, vips); }
  /// See Balancer::recount().
  std::function<void(Statuses&)> recount() const;

  /// Worker thread only. Returns null if the read fails, or if the last one is within `min_age`.
  Totals read(Duration min_age = {});
  /// Worker thread only, once the balancer runs.
  ConnectionCounter& counter() noexcept { return counter_; }
  const std::shared_ptr<ConnectionMetrics>& metrics() const noexcept { return metrics_; }

 private:
  static void fill_in(const Totals& totals, Statuses& vips);

  Shared& shared_;
  asio::thread_pool& worker_;
  Kernel& host_;
  std::shared_ptr<ConnectionMetrics> metrics_ = std::make_shared<ConnectionMetrics>();
  Totals totals_;
  std::shared_future<Totals> running_read_;
  TimePoint next_refresh_;
  ConnectionCounter counter_;
  TimePoint last_read_;  // the worker's
};

}  // namespace muster::lb
