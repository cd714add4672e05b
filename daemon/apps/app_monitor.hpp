#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "api/app.hpp"
#include "daemon/apps/app_health.hpp"
#include "daemon/apps/app_metrics.hpp"
#include "daemon/apps/label_faults.hpp"
#include "daemon/apps/local_app_facts.hpp"
#include "daemon/apps/task_failure_log.hpp"
#include "daemon/edge/edge_module.hpp"
#include "daemon/gossip/fact_sharing.hpp"
#include "daemon/lb/refusal_counter.hpp"
#include "daemon/queries/calls.hpp"

namespace muster::daemon {

class LbModule;
class MesosModule;
class PolicyModule;
class QueryModule;

/// Maintains the health record of each app, and serves it in /v1/apps, /v1/status and the metrics.
///
/// Every node tracks the instances itself. The few nodes that see task failures, Marathon or the
/// ingress share their facts with the others. Any node can see VIP connections fail, so those facts
/// are collected only on request.
class AppMonitor final : public Module {
 public:
  struct Dependencies {
    Runtime& runtime;
    ClusterState& state;
    GossipModule& gossip;
    MesosModule& mesos;
    Scheduler& scheduler;
    LbModule& lb;
    QueryModule& queries;
    EdgeModule& edge;
    const PolicyModule& policy;
  };

  explicit AppMonitor(const Dependencies& modules);

  void add_routes(Router& router) override;
  void start(TaskGroup& tasks) override;
  void poll() override;
  void add_status(api::Status& status, TimePoint now) const override;
  void check_health(HealthReport& report) override;
  void record(const ClusterDelta& delta);

  /// Returns the facts that this node has seen itself, optionally only about one app.
  AppFactList local_facts(const std::string& id = {}) const;
  /// Adds the facts that the other nodes share.
  AppFactList known_facts() const;
  /// Ignores the facts about other apps. An unknown app has the default record.
  AppRecord record_of(const std::string& id, AppFactList facts) const;
  /// Returns the rows of /v1/apps that have one of these names.
  api::Apps list_named(const std::set<std::string>& names) const;
  const AppTracker& tracker() const noexcept { return tracker_; }

 private:
  using FactsByApp = std::map<std::string, AppFactList>;
  using RouteTotals = std::map<edge::AppPort, edge::TrafficTotals>;

  asio::awaitable<void> tick();
  asio::awaitable<void> sample();
  void add_fact(AppFact fact);
  void sample_conditions();
  void sample_scheduler();
  std::vector<api::AppFact> export_facts(bool with_unshared) const;
  /// Returns the refusals, and the connections that backends have failed, as rows of the service
  /// map.
  asio::awaitable<std::vector<NodeCall>> add_refusals();
  asio::awaitable<void> add_backend_outages();
  void add_ingress_traffic(RouteTotals totals);
  std::string name_of(const std::string& id) const;
  void erase_resolved_routes();
  HealthContext context() const;
  asio::awaitable<void> update_records();
  /// Returns the facts of the unsettled apps, those with facts, and the first `extra` of all apps.
  FactsByApp select_apps(AppFactList facts, std::size_t extra) const;
  /// Lets other work run. Only update_records() removes apps in the meantime.
  asio::awaitable<void> pause() const;
  api::Apps list(FactsByApp apps, const HealthContext& shared) const;
  void find_empty_vips(const AppRecords& records, TimePoint now);
  asio::awaitable<Reply> list_reply(bool asks_all_nodes);

  Dependencies modules_;
  AppTracker tracker_;
  bool has_settled_records_ = false;  // the latest update found no fault, and no task has changed
  TimePoint changed_at_{};            // when a task last changed
  TimePoint next_sample_{};
  LabelFaults labels_;
  bool has_outage_condition_ = false;
  std::set<std::string> launching_;  // the apps whose missing tasks the scheduler should explain
  AppFactList route_facts_;          // of the latest sample, unless they are resolved
  LocalAppFacts local_;
  TaskFailureLog task_failures_;
  FactSharing sharing_{modules_.runtime, modules_.gossip};
  std::string address_;  // of this node
  FlowNames flow_names_;
  std::shared_ptr<RefusalCounter> refusals_ = std::make_shared<RefusalCounter>();  // for a worker
  RouteTotals routes_;              // the previous sample
  VipOutageTimes backend_outages_;  // the VIPs whose backends all fail this node's connections
  std::set<std::string_view> node_faults_;  // the kinds of problem that make apps appear to fail
  VipOutageTimes vip_outages_;
  std::vector<std::string> failed_routes_;  // of this node's ingress
  std::vector<NodeCall> calls_;  // the refusals and the ingress traffic of the previous sample
  std::shared_ptr<AppMetrics> metrics_ = std::make_shared<AppMetrics>();
};

}  // namespace muster::daemon
