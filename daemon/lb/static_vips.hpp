#pragma once

#include <string>
#include <vector>

#include "base/io/host_cache.hpp"
#include "base/io/task_group.hpp"
#include "daemon/gossip/shard_owner.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {

class GossipModule;

/// Declares this node's `[[vip]]` entries, resolves their host names, and applies the declarations
/// of all nodes to the cluster state, whether or not a Mesos master is reachable. Control thread
/// only.
class StaticVips final : private ShardOwner {
 public:
  StaticVips(Runtime& runtime, ClusterState& state, GossipModule& gossip);

  /// Call it after the saved state is restored and before gossip starts.
  void declare_initial();
  void start(TaskGroup& tasks);
  /// Call it after the configuration has changed.
  void reload();
  /// Applies pending changes. Call it every second. Gossip's periodic update also calls it, so this
  /// class needs no timer.
  void synchronize();
  /// Returns one sentence for each entry that is ignored, conflicts with another node's, or has a
  /// host name without a current, usable address.
  std::vector<std::string> problems() const;

 private:
  void set_identity(const NodeId& self, std::uint32_t epoch, bool may_write) override;
  void receive(std::span<const cluster::RecordWrite> records) override {
    external_.receive(records);
  }
  cluster::OwnShards take_writes() override { return external_.take_own(); }
  void update(std::span<const Member> members) override;

  void declare();
  bool resolve(HostBackend& backend, const VipLabel& vip);
  void apply(TimePoint now);
  bool needs_overrides(TimePoint now);

  const Config& config_;
  ClusterState& state_;
  GossipModule& gossip_;
  cluster::Cluster& cluster_ = state_.cluster();
  cluster::External& external_ = state_.static_vips();
  HostCache hosts_;
  std::vector<Prefix> vip_ranges_;
  std::vector<ExternalVip> declared_;
  std::vector<std::string> host_problems_;
  bool must_declare_ = false;
  bool overriding_ = false;
  bool publisher_works_ = false;
  TimePoint publisher_changed_ = Clock::now();  // when publisher_works_ last changed
};

}  // namespace muster::daemon
