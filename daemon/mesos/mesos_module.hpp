#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/runtime.hpp"
#include "mesos/core/label_errors.hpp"
#include "mesos/io/agent_poller.hpp"
#include "mesos/io/observer.hpp"

namespace muster::daemon {

class ClusterState;
class GossipModule;

/// Feeds the cluster state from the Mesos master and, with `source = "agent"`, from the local Mesos
/// agent. With gossip, the publisher election decides whether this node connects to the master.
class MesosModule final : public Module {
 public:
  MesosModule(Runtime& runtime, ClusterState& state, GossipModule& gossip);

  void start(TaskGroup& tasks) override;
  void poll() override;
  void add_status(api::Status& status, TimePoint now) const override;
  void check_health(HealthReport& report) override;

  /// Passes the time of the master's last message to the cluster, whose hold-down depends on it.
  void report_master_activity();
  /// Subscribes again if the cluster needs a full snapshot.
  void request_snapshot_if_needed();

  /// Returns null if no masters are configured.
  const mesos::Observer::Status* master_status() const;
  /// Returns the addresses of the live nodes whose local Mesos agent does not respond.
  std::vector<std::string> nodes_with_silent_agent() const;
  /// Returns null if no masters are configured.
  mesos::Observer* observer() noexcept { return observer_.get(); }
  bool has_label_errors() const;
  /// Returns why labels of the task were ignored. Only a node that reads the task from Mesos knows
  /// this.
  std::vector<mesos::LabelErrors::Error> label_errors(const TaskId& task) const;

 private:
  bool may_observe() const;
  asio::awaitable<void> check_master_certificates(CheckRun& run);
  void check_agent_silence();
  std::vector<std::string> stopped_reporters() const;

  Runtime& runtime_;
  ClusterState& state_;
  GossipModule& gossip_;
  std::unique_ptr<mesos::Observer> observer_;  // null if no masters are configured
  std::unique_ptr<mesos::AgentPoller> agent_;  // null unless `source = "agent"`
  TimePoint certificates_checked_{};
};

}  // namespace muster::daemon
