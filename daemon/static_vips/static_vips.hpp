#pragma once

#include <string>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "base/io/host_cache.hpp"
#include "base/io/task_group.hpp"
#include "daemon/gossip/shard_owner.hpp"
#include "daemon/state/cluster_state.hpp"
#include "daemon/static_vips/joined_vips.hpp"
#include "daemon/static_vips/resolved_entries.hpp"

namespace muster::daemon {

class GossipModule;

/// Declares this node's `[[vip]]` entries, resolves their DNS names, and applies the declarations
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
  /// Must receive every delta of the view.
  void record(const ClusterDelta& delta);
  /// Applies pending changes. Call it every second.
  void synchronize();
  /// Returns one sentence for each entry that is ignored, conflicts with another node's, has a name
  /// without current and usable addresses, or does not get its share. `balancer` may be null.
  std::vector<std::string> problems(const lb::Balancer* balancer) const;

 private:
  void set_identity(const NodeId& self, std::uint32_t epoch, bool may_write) override;
  void receive(std::span<const cluster::RecordWrite> records) override {
    external_.receive(records);
    synchronize_soon();
  }
  cluster::OwnShards take_writes() override { return external_.take_own(); }
  void update(std::span<const Member> members) override;

  void synchronize_soon();
  asio::awaitable<void> run();
  void declare();
  void apply(TimePoint now);
  bool needs_overrides(TimePoint now);

  const Config& config_;
  ClusterState& state_;
  GossipModule& gossip_;
  cluster::Cluster& cluster_ = state_.cluster();
  cluster::External& external_ = state_.static_vips();
  HostCache sources_;
  JoinedVips joined_;
  ResolvedEntries declared_;
  asio::steady_timer wake_;  // expires when there is something to synchronize
  bool must_declare_ = false;
  bool overriding_ = false;
  bool publisher_works_ = false;
  TimePoint publisher_changed_ = Clock::now();  // when publisher_works_ last changed
};

}  // namespace muster::daemon
