#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/io/log_once.hpp"
#include "daemon/apps/app_fact.hpp"
#include "daemon/gossip/member_cache.hpp"
#include "daemon/policy/denial_log.hpp"
#include "daemon/policy/label_counter.hpp"
#include "daemon/policy/local_policy.hpp"
#include "daemon/runtime.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {

class ClusterState;
class EdgeModule;
class GossipModule;
class NetworkModule;
class QueryModule;

/// Network policy: tells the kernel the group of every container and the addresses of nodes, and
/// reports denials. While policy is off, it has no thread and only counts the labels.
class PolicyModule final : public Module {
 public:
  PolicyModule(Runtime& runtime, const ClusterState& cluster, GossipModule& gossip,
               NetworkModule& network, QueryModule& queries, EdgeModule& edge);

  void add_routes(Router& router) override;
  void reload() override { advertise(); }
  void poll() override;
  void check_health(HealthReport& report) override;

  void apply(const ClusterDelta& delta);
  /// Returns this node's part of /v1/policy.
  api::Policy local_part() const;
  /// Returns a fact for each running task of this node whose container has been closed for a while.
  AppFactList closed_tasks() const;
  bool is_on() const noexcept { return local_.has_value(); }

 private:
  void advertise();
  void configure();
  network::PolicyEnforcer::Settings current_settings() const;
  void add_node_addresses(network::PolicyEnforcer::Settings& settings) const;
  void update_ingress(const network::PolicyEnforcer::Settings& settings);
  void track_labeled_tasks(const ClusterDelta& delta);
  void update_enforcer(const ClusterDelta& delta);
  void track_confirmation();
  bool has_current_state() const;
  bool has_recent_state() const;
  bool knows_all_nodes() const;
  bool is_needed() const;
  void on_report(const network::PolicyEnforcer::Report& report);
  void track_closed_containers(TimePoint now);
  void track_held_containers(const network::PolicyEnforcer::Report& report);
  std::vector<std::string> problems(TimePoint now) const;
  std::vector<std::string> cluster_problems() const;
  std::vector<std::string> settings_problems() const;
  std::vector<std::string> compare_settings(const std::vector<Member>& members) const;
  std::vector<std::string> problems_while_off() const;

  Runtime& runtime_;
  const ClusterState& cluster_;
  GossipModule& gossip_;
  NetworkModule& network_;
  EdgeModule& edge_;
  bool may_have_table_;  // the kernel may have a table from this or the previous run
  bool was_auto_;        // muster-cni may have added a table, even while policy was off
  std::vector<std::string> previous_task_label_networks_;  // of the previous run
  network::PolicyMode advertised_mode_ = network::PolicyMode::off;
  PolicyLabelCounter labels_;
  std::optional<LocalPolicy> local_;  // empty while policy is off
  NodeId publisher_;
  TimePoint publisher_since_{};
  bool confirmed_by_mesos_ = false;              // at any time since the daemon started
  std::map<TaskKey, std::string> labeled_apps_;  // of this node's tasks that have policy labels
  std::map<IpAddress, TimePoint> closed_since_;
  MemberCache<std::vector<std::string>> open_node_problems_;
  MemberCache<std::vector<std::string>> settings_problems_;
  DenialLog denials_;
  DenialLog local_callers_;
  std::optional<api::PolicyDenial> unidentified_;  // the latest such denial
  TimePoint unidentified_at_{};
  std::string error_;
  TimePoint repaired_at_{};
  LogOnce log_once_;
  // These are null until policy is turned on.
  metrics::CounterFamily* packets_ = nullptr;
  prometheus::Counter* repairs_ = nullptr;
  std::unique_ptr<network::PolicyEnforcer> enforcer_;
};

}  // namespace muster::daemon
