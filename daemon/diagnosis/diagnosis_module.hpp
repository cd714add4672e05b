#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "daemon/apps/app_monitor.hpp"
#include "daemon/diagnosis/app_status.hpp"
#include "daemon/diagnosis/endpoint_probes.hpp"
#include "daemon/gossip/cluster_query.hpp"
#include "daemon/http/router.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

class HealthModule;
class SelfTestModule;

/// Collects the facts about an app or a VIP from the other modules and nodes, and serves the
/// resulting status. It works only on request.
class DiagnosisModule final : public Module {
 public:
  struct Dependencies {
    Runtime& runtime;
    const ClusterState& state;
    GossipModule& gossip;
    const MesosModule& mesos;
    const Scheduler& scheduler;
    LbModule& lb;
    QueryModule& queries;
    const EdgeModule& edge;
    const PolicyModule& policy;
    const SelfTestModule& self_test;
    const HealthModule& health;
    const AppMonitor& apps;
  };

  explicit DiagnosisModule(const Dependencies& modules);

  void add_routes(Router& router) override;

 private:
  NodeFindings node_findings() const;
  void set_vips(std::vector<lb::Balancer::VipStatus> statuses, DiagnosisInput& input) const;
  void add_check_results(DiagnosisInput& input) const;
  void add_vips(DiagnosisInput& input) const;
  std::optional<DiagnosisInput> local_input(const std::string& name) const;
  void send_local_part(const std::string& argument, const ClusterQueries::Respond& respond) const;

  Reply app_reply(const Request& request);
  Reply unknown_app_reply(const std::string& name) const;
  Reply vips_reply(const Request& request);
  asio::awaitable<Reply> complete_app(DiagnosisInput input, bool probe);
  asio::awaitable<Reply> complete_vips(DiagnosisInput input, bool probe);

  /// Probes the backends, and queries the host of the first failing one for the cause.
  asio::awaitable<void> probe_and_inspect(DiagnosisInput* input);
  void inspect_port(const std::string& argument, const ClusterQueries::Respond& respond);

  std::string serving_failure(const TaskList& tasks) const;
  asio::awaitable<std::string> refusal(TaskList tasks);

  Dependencies modules_;
  EndpointProbes probes_;
  std::shared_ptr<std::atomic_bool> is_inspecting_ = std::make_shared<std::atomic_bool>(false);
};

}  // namespace muster::daemon
