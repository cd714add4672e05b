#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/background_job.hpp"
#include "base/io/log_once.hpp"
#include "daemon/gossip/shard_owner.hpp"
#include "daemon/network/container_settings.hpp"
#include "daemon/network/network_metrics.hpp"
#include "daemon/network/overlay_state.hpp"
#include "daemon/policy/label_counter.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

class ClusterState;
class GossipModule;
class LbModule;

/// Connects the parts of the overlay: subnet allocation, the kernel state that follows from it, and
/// the file that muster-cni reads. Does nothing if no network is configured.
class NetworkModule final : public Module, private ShardOwner {
 public:
  /// The constructor does not call these.
  struct DnsHooks {
    /// Starts serving DNS on a local address. Returns the error, or an empty string on success.
    std::function<std::string(const IpAddress&)> listen;
    std::function<void(const std::vector<Prefix>&)> set_ranges;
  };

  NetworkModule(Runtime& runtime, const ClusterState& cluster, GossipModule& gossip, LbModule& lb,
                DnsHooks dns);

  void add_routes(Router& router) override;
  void start(TaskGroup& tasks) override;
  void reload() override;
  void add_status(api::Status& status, TimePoint now) const override;
  void check_health(HealthReport& report) override;

  /// Returns the address ranges of all networks, including previous ranges that are still in use.
  std::vector<Prefix> ranges() const { return state_.traffic().ranges; }
  /// Returns the latest contents of node.json. Before the first update, they are the previous
  /// run's.
  const network::NodeFile& node_file() const noexcept { return node_file_; }
  const cluster::SubnetMap& allocations() const noexcept { return *allocations_; }
  /// Calls `listener` whenever the node file, the allocations or the members may have changed.
  void set_listener(std::function<void()> listener) { listener_ = std::move(listener); }
  /// Returns the mode that `policy.mode` has at present.
  network::PolicyMode policy_mode() const;
  bool has_policy() const { return policy_mode() != network::PolicyMode::off; }
  /// Updates the node file if the use has changed, which may turn policy on.
  void set_policy_label_use(PolicyLabelUse use);

 private:
  using MemberList = std::shared_ptr<const std::vector<Member>>;

  void set_identity(const NodeId& self, std::uint32_t epoch, bool may_write) override;
  void receive(std::span<const cluster::RecordWrite> records) override;
  bool lost(const cluster::ShardId& shard) override;
  bool members_changed(std::span<const Member> changed) override;
  void refresh() override;
  void update(std::span<const Member> /*members*/) override { refresh(); }

  void restore();
  void remove_previous_overlay() const;
  asio::awaitable<void> run();
  asio::awaitable<void> adopt();
  asio::awaitable<void> watch_agent();
  void reconcile(const MemberList& members);
  bool update_allocations(bool inputs_changed, TimePoint now);
  bool has_agent(const IpAddress& address) const;
  void log_lost_subnets(const cluster::SubnetMap& before);
  void apply();
  void set_node_file(network::NodeFile file);
  void update_probed_paths(const network::TunnelInput& input, const network::TunnelPlan& plan);
  void update_firewall_check(const network::TunnelInput& input, const network::OverlaySpec& spec);
  void serve_dns();
  void write_files();

  Runtime& runtime_;
  const Config& config_;
  const ClusterState& cluster_;
  GossipModule& gossip_;
  LbModule& lb_;
  DnsHooks dns_;
  std::function<void()> listener_;
  OverlayState state_;
  ContainerSettings container_settings_;
  std::optional<NetworkMetrics> metrics_;  // empty until a network is configured
  // reload() ends the waits of these timers.
  asio::steady_timer standalone_timer_{runtime_.context};
  asio::steady_timer adoption_timer_{runtime_.context};
  asio::steady_timer agent_timer_{runtime_.context};

  MemberList members_;  // at the last reconcile()
  /// At the last reconcile(); shared with the disk thread.
  std::shared_ptr<const cluster::SubnetMap> allocations_ = std::make_shared<cluster::SubnetMap>();
  NodeId publisher_;  // at the last allocation
  TimePoint next_allocation_{};
  std::map<std::string, std::string> tags_;  // this node's announcement
  bool dirty_ = true;
  bool stopped_ = false;
  TimePoint next_update_{};

  network::NodeFile node_file_;  // the latest contents for node.json; initially the previous run's
  network::NodeFile written_;
  PolicyLabelUse label_use_;
  bool saved_ = true;  // the allocations are saved or being saved
  BackgroundJob write_job_{runtime_.control()};
  bool write_pending_ = false;  // the files changed during a write
  TimePoint next_file_check_{};
  LogOnce log_once_;
};

}  // namespace muster::daemon
