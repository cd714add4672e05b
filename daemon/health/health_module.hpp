#pragma once

#include <map>
#include <optional>
#include <string_view>

#include "daemon/health/health.hpp"
#include "daemon/runtime.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {

class ClusterState;
class GossipModule;
class MesosModule;

/// Collects the findings of all modules, and logs and exports the resulting problems. It also
/// reports on the cluster state as a whole, which depends on both Mesos and gossip.
class HealthModule final : public Module {
 public:
  HealthModule(Runtime& runtime, ClusterState& state, const GossipModule& gossip,
               const MesosModule& mesos);

  void add_status(api::Status& status, TimePoint now) const override;
  void check_readiness(std::vector<std::string>& reasons) const override;

  /// Runs the health rules of all modules. Call it at least once a second.
  void evaluate();
  const HealthTracker& tracker() const noexcept { return tracker_; }
  /// Returns why the gate was closed at the latest evaluate(), or nothing if it was open.
  const std::vector<std::string>& gate_reasons() const noexcept { return gate_reasons_; }

 private:
  HealthReport collect() const;
  void note_mesos_outage(TimePoint now);

  Runtime& runtime_;
  ClusterState& state_;
  const GossipModule& gossip_;
  const MesosModule& mesos_;
  HealthTracker tracker_;
  std::vector<std::string> gate_reasons_{"the health check has not run yet"};
  metrics::GaugeFamily& gauges_ = metrics::gauge_family(
      runtime_.registry, "muster_problem",
      "1 while this node has a problem of this kind, as listed in /v1/status");
  std::map<std::string_view, prometheus::Gauge*> gauge_by_kind_;  // Add() is expensive
  prometheus::Counter& dropped_log_lines_ =
      metrics::counter(runtime_.registry, "muster_log_dropped_lines_total",
                       "Log lines dropped because stderr was blocked or closed");
  bool logged_ready_ = false;
  bool has_noted_outage_ = false;
  std::optional<TimePoint> outage_changed_at_;  // since when `has_noted_outage_` is outdated
};

}  // namespace muster::daemon
