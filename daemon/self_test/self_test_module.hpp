#pragma once

#include <map>
#include <memory>
#include <optional>

#include <boost/asio/awaitable.hpp>

#include "daemon/runtime.hpp"
#include "daemon/self_test/tester.hpp"
#include "daemon/self_test/traffic.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {

class DnsModule;
class EdgeModule;
class LbModule;

/// Tests the node's traffic paths every few seconds, so that its status reflects what happens to
/// packets, and not only what the other modules have configured.
class SelfTestModule final : public Module {
 public:
  SelfTestModule(Runtime& runtime, LbModule& lb, const DnsModule& dns, const EdgeModule& edge);

  void start(TaskGroup& tasks) override;
  void add_status(api::Status& status, TimePoint now) const override;
  void check_health(HealthReport& report) override;

  bool host_vips_fail() const {
    return results_.failures(self_test::Path::host_vip) >=
           self_test::Results::kFailuresBeforeProblem;
  }

 private:
  asio::awaitable<void> test_paths(CheckRun& run);
  self_test::Plan make_plan();
  void plan_vip_probes(lb::Balancer& balancer, self_test::Plan& plan);
  asio::awaitable<void> watch_traffic(CheckRun& run);
  self_test::TrafficPlan plan_traffic();
  void add_vip(const Vip& vip, self_test::TrafficPlan& plan) const;
  void export_metrics();

  Runtime& runtime_;
  LbModule& lb_;
  const DnsModule& dns_;
  const EdgeModule& edge_;
  self_test::Results results_;
  bool has_run_ = false;
  std::map<Vip, std::shared_ptr<const self_test::ProbeBackend>> backends_;

  std::optional<Vip> sample_start_;  // the latest sample of VIPs starts behind this one
  std::optional<Vip> sample_end_;
  bool has_suspicion_ = false;  // the sample then does not advance

  metrics::GaugeFamily& passed_ =
      metrics::gauge_family(runtime_.registry, "muster_self_test_passed",
                            "1 if the self-test of a traffic path passes, and 0 if it fails");
  metrics::GaugeFamily& timestamp_ =
      metrics::gauge_family(runtime_.registry, "muster_self_test_timestamp_seconds",
                            "Time of the latest self-test result, in seconds since the Unix epoch");
};

}  // namespace muster::daemon
