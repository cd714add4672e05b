#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/io/backend_prober.hpp"
#include "lb/core/connect_attempts.hpp"
#include "lb/io/connections.hpp"
#include "lb/io/kernel.hpp"

namespace muster::lb {

/// Passes failed client connections to BackendHealth, runs its probes, and reports its ejections.
/// Use it only on the control thread, and own it with a shared_ptr.
class HealthMonitor : public std::enable_shared_from_this<HealthMonitor> {
 public:
  struct Context {
    Shared& shared;
    std::function<void(const Vip&)> count_failure;
    std::function<void(const std::vector<Vip>&, TimePoint)> reselect;  // updates the kernel
    std::function<void()> wake;  // VipTable::next() may have changed
    /// Receives the retransmitted SYNs, which were balanced like new connections.
    std::function<void(NewConnections)> count_retransmissions;
  };

  explicit HealthMonitor(Context context)
      : context_{std::move(context)},
        prober_{std::make_shared<BackendProber>(context_.shared.control)} {}

  /// For `bypasses_host`, see BackendHealth::record_failure().
  void record_failures(const std::vector<Unanswered>& connections, bool bypasses_host);
  void start_due_probes();
  /// Returns the start of each outage, by a label such as `web.marathon:80`.
  std::map<std::string, TimePoint> check_outages();
  ConnectionsByClient take_failed_connections() { return attempts_.take_failed(); }
  /// Cancels all probes, so that the event loop can end.
  void stop();

 private:
  BackendHealth& health() const noexcept { return context_.shared.table.health(); }
  void record_probe(const Vip& vip, const Endpoint& backend, ProbeResult result);
  void report_ejected(const Vip& vip, const Endpoint& backend, std::string_view reason) const;
  void report_overload(const Vip& vip) const;
  void report_restored(const Vip& vip, const Endpoint& backend) const;

  Context context_;
  std::shared_ptr<BackendProber> prober_;
  std::deque<std::pair<Vip, Endpoint>> due_probes_;  // limited by ProbeSchedule::kMaxInFlight
  ConnectAttempts attempts_;
  bool is_batch_posted_ = false;
};

}  // namespace muster::lb
