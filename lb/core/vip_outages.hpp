#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/endpoint.hpp"
#include "base/probe_schedule.hpp"
#include "base/time.hpp"

namespace muster::lb {

/// Detects TCP VIPs whose backends all refuse connections or time out, although Mesos considers
/// them healthy. Deterministic; times are passed in.
///
/// A failed client connection starts an investigation, in which the VIP's backends are probed. The
/// first successful probe ends it. If every backend fails, the VIP has an outage. The outage
/// outlasts the replacement of backends, so that an app in a restart loop does not hide it.
class VipOutages {
 public:
  /// Further VIPs are not investigated until others recover.
  static constexpr std::size_t kMaxVips = 1000;
  /// Leaves half of the concurrent probes to ejected backends.
  static constexpr std::size_t kMaxProbesPerCheck = ProbeSchedule::kMaxInFlight / 2;
  /// Bounds the time until the recovery of a backend is noticed.
  static constexpr Duration kProbeInterval{5'000};
  /// A VIP that has had no backends for this long was removed rather than restarted.
  static constexpr Duration kRestartGap{120'000};

  void record_client_failure(const Vip& vip, TimePoint now);
  void record_probe(const Vip& vip, const Endpoint& backend, ProbeResult result, TimePoint now);

  /// Returns the sorted backends that may receive a VIP's connections.
  using UsableBackends = std::function<std::vector<Endpoint>(const Vip&)>;
  struct Result {
    std::map<Vip, TimePoint> outages;  // with their start times
    std::vector<std::pair<Vip, Endpoint>> probes;
  };
  /// Call every second. Pass the result of each returned probe to record_probe().
  Result check(const UsableBackends& usable_backends, TimePoint now);

  /// Returns the backends whose last probe failed, with true for a refusal.
  std::map<Endpoint, bool> failures(const Vip& vip) const;
  /// Adds the VIPs that are being investigated.
  void add_vips(std::set<Vip>& vips) const {
    for (const auto& entry : investigations_) vips.insert(entry.first);
  }

 private:
  struct Failure {
    TimePoint time;
    bool refused = false;
  };
  struct Investigation {
    std::map<Endpoint, Failure> failures;
    TimePoint last_client_failure;
    TimePoint last_had_backends;
    std::optional<TimePoint> outage_start;
  };
  struct DueProbe {
    TimePoint last_probed;
    Vip vip;
    Endpoint backend;
  };

  static bool has_expired(const Investigation& investigation, TimePoint now);
  static void add_due_probes(const Vip& vip, const Investigation& investigation,
                             const std::vector<Endpoint>& usable, TimePoint now,
                             std::vector<DueProbe>& due);

  std::map<Vip, Investigation> investigations_;
};

}  // namespace muster::lb
