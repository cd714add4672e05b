#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/app.hpp"
#include "daemon/edge/edge_directory.hpp"
#include "daemon/http/router.hpp"
#include "daemon/runtime.hpp"
#include "daemon/self_test/ingress_probe.hpp"
#include "edge/core/dns_names.hpp"
#include "edge/io/stats_collector.hpp"

namespace muster::edge {
class CertificateWatch;
class Edge;
}  // namespace muster::edge

namespace muster::daemon {

struct AppFact;
class ClusterState;
class DnsModule;
class GossipModule;
class Scheduler;

/// The ingress: HAProxy and its certificates and health port on edge nodes, and the DNS names of
/// the edge nodes on all nodes.
class EdgeModule final : public Module {
 public:
  EdgeModule(Runtime& runtime, ClusterState& state, GossipModule& gossip,
             const Scheduler& scheduler, DnsModule& dns);
  ~EdgeModule() override;

  /// Keeps HAProxy from starting at every boot with stale routes after [edge] was removed.
  void remove_stale_config() const;
  void add_routes(Router& router) override;
  void start(TaskGroup& tasks) override;
  void poll() override;
  void add_status(api::Status& status, TimePoint now) const override;
  void check_health(HealthReport& report) override;

  /// Does the bookkeeping for a delta, before apply() passes it to HAProxy.
  void record(const ClusterDelta& delta) { dns_names_.apply(delta); }
  void apply(const ClusterDelta& delta);
  /// `check` is an edge::PolicyCheck.
  void set_policy_check(std::function<bool(const Task&, const TaskPort&)> check);
  /// Returns the exposed apps that have instances which network policy closes to this node.
  std::vector<std::string> apps_denied_by_policy() const;
  /// Returns nothing without an ingress. The plan has no open ports while HAProxy does not run the
  /// current configuration.
  std::optional<self_test::IngressPlan> self_test_plan() const;
  /// Adds this node's routes of the app to `part`, if it is an edge node.
  void describe_app(const std::string& app, api::AppPart& part) const;
  /// Returns the apps whose ingress labels or ports this node rejects.
  std::vector<api::Impairment> rejected_apps() const;
  /// Returns null without an ingress.
  std::shared_ptr<const edge::StatsCollector> stats() const;
  /// Returns the ID of the port's app, and the name of its first route.
  std::pair<std::string, std::string> identify(const edge::AppPort& port) const;
  /// Makes the facts of kind `route` part of the status of their routes.
  void set_route_errors(const std::vector<AppFact>& facts);
  /// See find_unserved_routes().
  std::vector<AppFact> unserved_routes() const;
  /// Returns the cluster's edge nodes, including those that are down.
  EdgeNodeList edge_nodes() const { return directory_.list(); }

 private:
  struct HealthListener {
    std::unique_ptr<metrics::HttpServer> server;
    Endpoint endpoint;
    bool open = false;
    ErrorCode error = {};
    std::string message = {};  // for `error`; names the process that has the port
  };

  void add_health_listener(const Endpoint& endpoint);
  bool open_health_port(TaskGroup& tasks);
  asio::awaitable<void> serve_health_port(TaskGroup* tasks);
  Reply handle_health_request(const Request& request) const;
  void update_internal_networks();
  void update_knowledge();
  void update_dns_names();

  Runtime& runtime_;
  const ClusterState& state_;
  GossipModule& gossip_;
  const Scheduler& scheduler_;
  DnsModule& dns_;
  edge::DnsNames dns_names_;
  EdgeDirectory directory_{runtime_, gossip_};
  std::unique_ptr<edge::Edge> edge_;  // null without an [edge] section
  std::unique_ptr<edge::CertificateWatch> certificates_;
  prometheus::Gauge* closed_rule_files_ = nullptr;
  std::vector<HealthListener> health_listeners_;
  std::string health_port_error_;
  std::vector<Prefix> internal_networks_;  // as last passed to edge_
  std::vector<std::string> route_conflicts_;
  std::map<edge::AppPort, api::Diagnosis> route_errors_;
  TimePoint changed_at_{};  // of the last delta
  TimePoint serving_since_{};
  TimePoint first_update_{};  // when the first fresh cluster state arrived
};

}  // namespace muster::daemon
