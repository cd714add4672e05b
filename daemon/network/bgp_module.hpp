#pragma once

#include <map>
#include <string>

#include <boost/asio/awaitable.hpp>

#include "daemon/network/bgp_health.hpp"
#include "daemon/runtime.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {

class ClusterState;
class DirectReturnModule;
class LbModule;

/// Holds the leases that make BIRD announce the VIP ranges, and monitors the sessions with
/// `bgp.peers`.
class BgpModule final : public Module {
 public:
  BgpModule(Runtime& runtime, const ClusterState& state, const LbModule& lb,
            const DirectReturnModule& direct_return);

  void start(TaskGroup& tasks) override;
  void check_health(HealthReport& report) override { check_bgp(health_, report); }

 private:
  /// Returns why the load balancer is not ready for outside clients, or an empty string.
  std::string balancer_obstacle() const;
  void update_leases(CheckRun& run);
  void update_lease(Family family);
  asio::awaitable<void> update_sessions(CheckRun& run);
  void export_sessions();

  Runtime& runtime_;
  const ClusterState& state_;
  const LbModule& lb_;
  const DirectReturnModule& direct_return_;
  BgpHealth health_;

  metrics::GaugeFamily& vips_offered_ = metrics::gauge_family(
      runtime_.registry, "muster_bgp_vips_offered",
      "1 while this node can serve outside clients and lets BIRD announce the VIP range");
  metrics::GaugeFamily& session_up_ =
      metrics::gauge_family(runtime_.registry, "muster_bgp_session_up",
                            "1 while this node has a BGP session with the peer");
  std::map<std::string, prometheus::Gauge*> session_gauges_;
};

}  // namespace muster::daemon
