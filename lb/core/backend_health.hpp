#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "base/endpoint.hpp"
#include "base/probe_schedule.hpp"
#include "base/time.hpp"
#include "lb/core/outliers.hpp"
#include "lb/core/vip_outages.hpp"

namespace muster::lb {

/// Why this node's connections to a backend count as failing.
enum class FailureCause : std::uint8_t {
  outlier,         // ejected for a minimum time, because it times out more often than its peers
  awaiting_probe,  // ejected for timeouts until a probe succeeds
  refusing,        // ejected for refusals until a probe succeeds
  // The check for an outage of the whole VIP has probed the backend. That does not eject it.
  outage_timeout,
  outage_refusal,
};

constexpr bool is_ejection(FailureCause cause) noexcept {
  return cause != FailureCause::outage_timeout && cause != FailureCause::outage_refusal;
}

constexpr bool is_refusal(FailureCause cause) noexcept {
  return cause == FailureCause::refusing || cause == FailureCause::outage_refusal;
}

/// Decides which backends are ejected, from the failed TCP connections and the probes of this node.
/// select() limits how many ejections take effect. Deterministic; times are passed in.
class BackendHealth {
 public:
  /// A refusing backend causes probes of this many others.
  static constexpr std::size_t kNeighbors = 8;

  /// The start of each backend's ejection.
  using Ejections = std::map<Endpoint, TimePoint>;

  /// What the cluster declares about a VIP. Each function also accepts an undeclared VIP.
  class Declarations {
   public:
    /// Returns the backends that may receive connections, sorted. With `bypasses_host`, it omits
    /// those on this node.
    virtual std::vector<Endpoint> usable_backends(const Vip& vip, bool bypasses_host) const = 0;
    /// Returns the backends that receive new connections now, sorted.
    virtual std::vector<Endpoint> active_backends(const Vip& vip) const = 0;
    /// Returns true if network policy may deny connections to the backend.
    virtual bool has_network_policy(const Vip& vip, const Endpoint& backend) const = 0;
    /// Returns false for a VIP with `eject=off`.
    virtual bool ejects_for_timeouts(const Vip& vip) const = 0;
    virtual bool has_canary_label(const Vip& vip) const = 0;

   protected:
    ~Declarations() = default;
  };

  /// `declarations` must outlive this object.
  explicit BackendHealth(const Declarations& declarations) : declarations_{declarations} {}

  /// Records a refused or unanswered client connection, and may schedule probes. Returns true if
  /// that ejects the backend. A client that `bypasses_host`, as with macvlan, cannot reach this
  /// node's backends, so those failures do not count.
  bool record_failure(const Vip& vip, const Endpoint& backend, TimePoint now,
                      bool bypasses_host = false);
  /// Returns the probes to start now. Pass each result to record_probe().
  std::vector<std::pair<Vip, Endpoint>> take_due_probes(TimePoint now) {
    return probes_.take_due(now);
  }
  ProbeSchedule::Outcome record_probe(const Vip& vip, const Endpoint& backend, ProbeResult result,
                                      TimePoint now);
  /// Returns the VIPs whose backends all fail, with the start of each outage, and schedules the
  /// probes that detect outages and recoveries. Call every second.
  std::map<Vip, TimePoint> check_outages(TimePoint now);
  /// Schedules probes of the outliers whose minimum time has passed. Returns the VIPs of those that
  /// are restored without a probe, because the schedule is full.
  std::vector<Vip> advance(TimePoint now);
  /// Returns when advance() or take_due_probes() has work to do.
  std::optional<TimePoint> next() const;

  /// Forgets all backends of the VIP except `backends`, which must be sorted.
  void retain(const Vip& vip, std::span<const Endpoint> backends);
  /// Returns false if retain() has nothing to forget.
  bool tracks(const Vip& vip) const { return outliers_.knows(vip) || probes_.knows(vip); }

  /// Replaces the backends that only the kernel has kept from the previous run. They are probed and
  /// ejected like protected backends. Returns the VIPs that had such backends before.
  std::vector<Vip> set_inherited(std::map<Vip, std::set<Endpoint>> backends);
  bool has_inherited(const Vip& vip) const { return inherited_.contains(vip); }
  /// Returns true if network policy may deny connections to this backend. Failures of clients then
  /// prove nothing, so only probes eject it.
  bool is_protected(const Vip& vip, const Endpoint& backend) const;

  /// Returns the failing backends. An ejection takes precedence over the outage check's result.
  std::map<Endpoint, FailureCause> failures(const Vip& vip) const;
  Ejections ejected_for_timeouts(const Vip& vip) const;
  Ejections ejected_for_refusals(const Vip& vip) const;
  std::size_t ejected_count() const noexcept {
    return outliers_.resting() + probes_.ejected_count();
  }
  /// Returns true while repeated overloads delay the VIP's ejections for timeouts.
  bool was_overloaded(const Vip& vip) const { return outliers_.was_overloaded(vip); }
  /// Returns the VIPs to which connections have recently failed.
  std::set<Vip> suspect_vips() const;
  const Outliers& outliers() const noexcept { return outliers_; }

 private:
  /// Includes the inherited backends. Empty for a UDP VIP.
  std::vector<Endpoint> usable_backends(const Vip& vip, bool bypasses_host = false) const;
  bool is_ejected(const Vip& vip, const Endpoint& backend) const;
  void end_ejections_on_overload(const Vip& vip, TimePoint now);
  void probe_protected(const Vip& vip, const Endpoint& backend, TimePoint now);
  void probe_neighbors(const Vip& vip, const Endpoint& backend);
  bool eject_after_silent_probe(const Vip& vip, const Endpoint& backend, TimePoint now);

  const Declarations& declarations_;
  // At most one of these two has ejected a backend.
  Outliers outliers_;
  ProbeSchedule probes_;
  VipOutages outages_;
  std::map<Vip, std::set<Endpoint>> inherited_;
  /// The protected backends that a client's failure has had probed since `recently_probed_since_`.
  std::set<std::pair<Vip, Endpoint>> recently_probed_;
  TimePoint recently_probed_since_{};
};

}  // namespace muster::lb
