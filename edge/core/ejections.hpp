#pragma once

#include <map>
#include <set>
#include <vector>

#include "base/probe_schedule.hpp"
#include "edge/core/apps.hpp"
#include "edge/core/traffic_counters.hpp"

namespace muster::edge {

/// Ejects the instances that HAProxy cannot connect to. HAProxy's counters select the suspects, and
/// a probe confirms them. HAProxy's own health checks would also take out an app's last instance.
///
/// A firewall may admit HAProxy but not the probes. An ejection therefore also ends after a time,
/// which doubles if the instance fails again. If the probes time out, that time is
/// ProbeSchedule::kMaxSilence.
class Ejections {
 public:
  static constexpr Duration kProbeTimeout{1'500};  // TCP repeats a lost SYN after one second
  static constexpr Duration kMinDuration{20'000};
  static constexpr Duration kMaxDuration{300'000};

  /// Schedules probes of the suspects, and ends the ejections that are over. `apps` must have the
  /// current failures().
  void review(const RecentTraffic& traffic, const Apps& apps, TimePoint now);
  /// Returns the probes to start now. Pass each result to record().
  std::vector<Endpoint> take_due(TimePoint now);
  /// Returns true if failures() has changed.
  bool record(const Endpoint& instance, ProbeResult result, TimePoint now);
  const ConnectFailures& failures() const noexcept { return failures_; }

 private:
  struct Penalty {
    TimePoint last_failure{};
    Duration duration{};
    ConnectFailure failure = ConnectFailure::none;
    bool is_silent = false;  // a probe has timed out, and none was refused since

    Duration wait(bool has_alternative) const;
  };

  bool eject(const Endpoint& instance, ConnectFailure failure, TimePoint now);

  ProbeSchedule schedule_;
  ConnectFailures failures_;
  std::map<Endpoint, Penalty> penalties_;  // kept for kMaxDuration after the ejection
};

}  // namespace muster::edge
