#pragma once

#include <filesystem>
#include <map>
#include <memory>
#include <optional>

#include "base/io/background_job.hpp"
#include "base/io/log_once.hpp"
#include "cluster/core/task_gate.hpp"
#include "cluster/core/unwanted_tasks.hpp"
#include "cluster/core/watch.hpp"
#include "daemon/gossip/shard_owner.hpp"
#include "daemon/marathon/access_check.hpp"
#include "daemon/marathon/marathon_discovery.hpp"
#include "daemon/marathon/marathon_status.hpp"
#include "daemon/runtime.hpp"
#include "daemon/scheduler.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {

class ClusterState;
class GossipModule;

/// Applies Marathon's state to the cluster view, from the local client if this node is the watcher
/// and from replicated records otherwise.
class MarathonModule final : public Module, public Scheduler, private ShardOwner {
 public:
  /// `observer` is null if no masters are configured.
  MarathonModule(Runtime& runtime, ClusterState& state, GossipModule& gossip,
                 const mesos::Observer* observer);

  void start(TaskGroup& tasks) override;
  void poll() override;
  void add_status(api::Status& status, TimePoint now) const override;
  void check_health(HealthReport& report) override;

  /// Call this with every delta before applying it. If it adds tasks that must wait for Marathon,
  /// returns a replacement in which they are pending.
  std::optional<ClusterDelta> hold_new_tasks(const ClusterDelta& delta);

  Connection connection() const override;
  AppName parse_app(const std::string& text) const override;
  const MarathonApp* find_app(const FrameworkId& framework, const std::string& id) const override;
  bool is_suspended(const FrameworkId& framework, const std::string& id) const override;
  std::vector<std::pair<FrameworkId, const MarathonApp*>> suspended_apps() const override;
  std::map<std::string, std::optional<std::uint32_t>> instance_counts() const override;
  std::map<std::string, std::string> explain_launches(const std::set<std::string>& apps) override {
    return client_ == nullptr ? discovery_->clients().explain_launches(apps)
                              : client_->explain_launches(apps);
  }
  std::set<std::string> unqueued_apps() const override {
    return client_ == nullptr ? discovery_->clients().unqueued_apps() : client_->unqueued_apps();
  }
  bool has_app_list(const FrameworkId& framework) const override;
  std::string health_reason(const TaskKey& key) const override;
  std::set<TaskKey> canceled_tasks() const override;
  bool is_failing_last_resort(const TaskKey& key) const override;
  std::optional<std::size_t> configured_instances(
      std::span<const std::shared_ptr<const Task>> tasks) const override;

 private:
  void set_identity(const NodeId& self, std::uint32_t epoch, bool may_write) override;
  void set_epoch(std::uint32_t epoch) override;
  void receive(std::span<const cluster::RecordWrite> records) override;
  bool lost(const cluster::ShardId& shard) override;
  cluster::OwnShards take_writes() override { return checks_.take_own(); }
  bool members_changed(std::span<const Member> changed) override;
  void after_election(std::span<const Member> members) override;
  void update(std::span<const Member> members) override;

  MarathonStatus current_status() const;
  void update_status(std::span<const Member> members);
  void deliver(cluster::Checks::Changes changes);
  void poll_discovery();
  void release_held_tasks();
  void exclude_unwanted_tasks();
  void clear_removed_marathons();
  void restore_results();
  void save_results();
  FrameworkId find_framework(const std::vector<TaskId>& tasks) const;

  Runtime& runtime_;
  ClusterState& state_;
  GossipModule& gossip_;
  cluster::Checks checks_;
  cluster::TaskGate gate_;
  cluster::UnwantedTasks unwanted_;
  TimePoint next_unwanted_check_{};
  std::unique_ptr<marathon::Client> client_;      // null without `marathon.urls`
  std::unique_ptr<MarathonAccessCheck> access_;   // likewise
  std::unique_ptr<MarathonDiscovery> discovery_;  // null with `marathon.urls`
  std::unique_ptr<cluster::Watch> election_;      // null without gossip or without a client
  MarathonStatus status_;                         // without the local client's part
  std::filesystem::path saved_results_;           // empty without a state directory
  TaskGroup* tasks_ = nullptr;                    // set by start()
  BackgroundJob save_job_{runtime_.control()};
  metrics::GaugeFamily& reachable_ =
      metrics::gauge_family(runtime_.registry, "muster_marathon_reachable",
                            "1 while the querying node can reach this Marathon");
  std::map<FrameworkId, prometheus::Gauge*> reachable_series_;
  LogOnce log_once_;
};

}  // namespace muster::daemon
