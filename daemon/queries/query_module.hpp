#pragma once

#include <functional>
#include <string>
#include <utility>

#include "api/diagnosis.hpp"
#include "daemon/queries/local_calls.hpp"
#include "daemon/queries/rollout.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

class ClusterState;
class DnsModule;
class GossipModule;
class LbModule;
class MesosModule;
class Scheduler;

/// The read-only routes that combine several features or query all nodes.
class QueryModule final : public Module {
 public:
  /// The checks with which a deployment must agree with the diagnosis of its app.
  struct ServingChecks {
    /// Returns why this node cannot serve the tasks' VIPs, or an empty string.
    std::function<std::string(const AppTasks&)> failure;
    /// Probes the tasks, and returns a reason if one refuses connections.
    std::function<asio::awaitable<std::string>(AppTasks)> refusal;
    /// Returns the health record of the app with this ID.
    std::function<api::AppHealth(const std::string&)> health;
  };
  /// Probes the tunnel of direct return, and passes on the lines of encode_silent_tunnel(). Probes
  /// that arrived before `since` do not count.
  using TunnelProbe = std::function<void(TimePoint since, std::function<void(std::string)>)>;
  using StartLoops = std::function<void(TaskGroup&)>;
  struct Dependencies {
    Runtime& runtime;
    const ClusterState& state;
    GossipModule& gossip;
    const MesosModule& mesos;
    const Scheduler& scheduler;
    LbModule& lb;
    const DnsModule& dns;
    ServingChecks serving = {};  // see set_serving_checks()
    TunnelProbe probe_tunnel = [](TimePoint, const auto& done) { done(""); };
  };

  explicit QueryModule(const Dependencies& modules) : modules_{modules} {}

  void add_routes(Router& router) override;
  void start(TaskGroup& tasks) override { start_connectivity_tests_(tasks); }
  void poll() override { calls_.release_if_idle(); }
  /// Adds traffic that conntrack does not show to the service map.
  void add_call_source(LocalCalls::Source source) { calls_.add_source(std::move(source)); }
  void set_serving_checks(ServingChecks checks) { modules_.serving = std::move(checks); }
  void set_tunnel_probe(TunnelProbe probe) { modules_.probe_tunnel = std::move(probe); }

 private:
  Dependencies modules_;
  LocalCalls calls_;
  StartLoops start_connectivity_tests_;  // set by add_routes()
};

// Each function adds one route, and the handler of the cluster-wide query behind it. They are
// defined in the *_api.cpp files of this directory, and keep references to their arguments.
void add_tasks_route(Router& router, const QueryModule::Dependencies& modules);
void add_prometheus_route(Router& router, const QueryModule::Dependencies& modules);
void add_rollout_route(Router& router, const QueryModule::Dependencies& modules);
void add_connections_route(Router& router, const QueryModule::Dependencies& modules);
QueryModule::StartLoops add_connectivity_route(Router& router,
                                               const QueryModule::Dependencies& modules);
void add_calls_route(Router& router, const QueryModule::Dependencies& modules, LocalCalls& calls);

inline void QueryModule::add_routes(Router& router) {
  add_tasks_route(router, modules_);
  add_prometheus_route(router, modules_);
  add_rollout_route(router, modules_);
  add_connections_route(router, modules_);
  start_connectivity_tests_ = add_connectivity_route(router, modules_);
  add_calls_route(router, modules_, calls_);
}

}  // namespace muster::daemon
