#pragma once

#include <cstdint>
#include <span>

#include "base/member.hpp"
#include "cluster/core/own_shards.hpp"

namespace muster::daemon {

/// A feature that replicates records of one shard kind; see GossipModule::attach(). The functions
/// are called only if gossip is enabled, and on the control thread.
class ShardOwner {
 public:
  virtual ~ShardOwner() = default;

  /// Called once, before any other function. `may_write` is true if other nodes accept this node's
  /// records.
  virtual void set_identity(const NodeId& self, std::uint32_t epoch, bool may_write) = 0;
  /// Called when other nodes have forced a higher epoch.
  virtual void set_epoch(std::uint32_t /*epoch*/) {}

  /// Applies replicated records. There is at least one.
  virtual void receive(std::span<const cluster::RecordWrite> records) = 0;
  /// Called when another node has taken over a shard of this node. Returns false to have the event
  /// treated as a conflict over a Mesos agent's tasks.
  virtual bool lost(const cluster::ShardId& /*shard*/) { return false; }
  /// Returns the pending records. It is called for every delta of the cluster state; to replicate
  /// at other times, call GossipModule::write().
  virtual cluster::OwnShards take_writes() { return {}; }

  /// Called with the members that have changed. Returns true to request an immediate refresh().
  virtual bool members_changed(std::span<const Member> /*changed*/) { return false; }
  /// Called after members_changed() has returned true, unless a role change causes an update().
  virtual void refresh() {}
  /// Called before update() if the members or GossipModule::status() may have changed.
  virtual void after_election(std::span<const Member> /*members*/) {}
  /// Called twice a second and after role changes, with this cluster's GossipModule::members(). It
  /// must not visit all of them, because it also runs in an idle daemon.
  virtual void update(std::span<const Member> members) = 0;
};

}  // namespace muster::daemon
