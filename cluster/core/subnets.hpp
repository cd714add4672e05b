#pragma once

// Allocates the subnets of overlay networks to nodes.
//
// No two nodes may own the same subnet, and a node must keep its subnet while its containers run.
// There is no consistent store, and the cluster may be partitioned.
//
// 1. Each network has one allocator: the node that already holds its records, otherwise the
//    publisher, otherwise the smallest ID. Only nodes that may write records are eligible.
// 2. A node's subnet is derived from the low bits of its address: 10.1.2.3 gets 9.2.3.0/24. The
//    result rarely depends on join order, and a reinstalled node gets the same subnet. If the
//    subnet is taken, the search starts in the other half of the range.
// 3. The allocator writes all allocations to its own shard. The effective allocations are the union
//    of all shards, and the older record wins a conflict. After a partition heals, one allocator
//    copies the other's records before they are deleted.
// 4. A subnet stays reserved for a day after gossip and Mesos have lost its node.
// 5. After a network's `subnet` changes, the subnets of the previous range stay allocated until all
//    of their owners have the new settings and no containers in that range.
//
// A record that disappears from all shards stays in effect for a minute. If a network has no
// records at all, its last known allocations stay in effect.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/container_network.hpp"
#include "base/member.hpp"
#include "base/time.hpp"
#include "cluster/core/network_part.hpp"
#include "cluster/core/own_shards.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

using SubnetMap = std::map<SubnetKey, SubnetRecord>;

/// Encode and decode the state file. Decoding skips invalid records.
std::vector<std::byte> save_subnets(const SubnetMap& subnets);
SubnetMap load_subnets(std::span<const std::byte> saved);

/// Does no I/O and is not thread-safe.
class Subnets {
 public:
  /// A new node waits this long for existing allocations before it allocates.
  static constexpr Duration kListen{1'500};
  static constexpr Duration kForget{60'000};
  static constexpr std::int64_t kKeptSeconds = 86'400;  // reservation for a departed node
  /// How long a previous range must be unused, and an absent owner absent, before it is released.
  static constexpr std::int64_t kDrainedSeconds = 10;
  static constexpr std::int64_t kAbsentOwnerSeconds = 600;
  static constexpr unsigned kMaxPerNode = 8;
  static constexpr std::size_t kMaxKnown = 100'000;

  /// `networks` are the locally configured networks.
  Subnets(std::vector<ContainerNetwork> networks, TimePoint now)
      : networks_{std::move(networks)}, listen_until_{now + kListen} {}
  void set_networks(std::vector<ContainerNetwork> networks) { networks_ = std::move(networks); }

  /// Sets this node's ID and whether other nodes accept its records. A node without gossip never
  /// calls this, and allocates for itself.
  void set_self(const NodeId& self, bool may_write);
  /// If `adopts`, another program also allocates, and this node waits for adopt() before it does.
  void set_adopts(bool adopts) { adopts_ = adopts; }
  /// Imports the other program's allocations, except for subnets that already have another owner.
  void adopt(SubnetMap given) { adopted_ = std::move(given); }
  /// Restores the allocations that the previous run saved.
  void restore(const SubnetMap& known) { all_ = known; }

  /// Applies replicated writes to the network shards.
  void receive(std::span<const RecordWrite>);
  /// Notes that another node has taken over a shard.
  void lost(const ShardId&);

  struct Inputs {
    std::span<const Member> members;  // including this node
    NodeId publisher;                 // empty if unknown
    /// Returns true if the member's records are accepted.
    std::function<bool(const Member&)> may_write;
    /// Returns true if Mesos has an agent at the address.
    std::function<bool(const IpAddress&)> has_agent;
  };
  /// Allocates and releases subnets, and recomputes all(). Call it when membership changes, after
  /// receive(), every few seconds while has_short_timers(), and otherwise every minute.
  void decide(const Inputs& inputs, TimePoint now, std::int64_t wall_seconds);
  /// Returns true if the mere passing of seconds can change the result of decide().
  bool has_short_timers(TimePoint now) const {
    return now < listen_until_ || !missing_since_.empty() || !drained_since_.empty();
  }
  /// Returns the pending shard writes.
  OwnShards take_own() { return std::exchange(pending_writes_, {}); }

  /// Returns the effective allocations.
  const SubnetMap& all() const noexcept { return all_; }
  /// Returns the networks in which a node is waiting for a subnet and none is free.
  const std::set<std::string>& full() const noexcept { return full_; }
  /// Returns the imported subnets that already had another owner.
  const std::set<SubnetKey>& conflicts() const noexcept { return conflicts_; }
  /// Returns true if this node is the network's allocator.
  bool is_allocator(const std::string& network) const { return allocated_here_.contains(network); }

 private:
  struct Part {
    const Member* member;
    NetworkPart part;
  };
  using Parts = std::vector<Part>;

  static Parts parts_of(const Inputs& inputs);
  void merge_shards(TimePoint now);
  NodeId allocator(const std::string& network, const Parts& parts, const Inputs& inputs,
                   TimePoint now) const;
  bool has_records(const std::string& node, const std::string& network) const;
  void leave(const std::string& network, const Parts& parts);

  // The allocator's functions.
  void allocate(const ContainerNetwork& network, const Parts& parts, const Inputs& inputs,
                std::int64_t wall_seconds);
  void take_adopted(const std::string& network);
  void release_unused(const std::string& network, const Parts& parts, const Inputs& inputs,
                      std::int64_t wall_seconds);
  void release_previous_range(const ContainerNetwork& network, const Parts& parts,
                              std::int64_t wall_seconds);
  bool is_in_other_shard(const SubnetKey& key) const;
  std::optional<Prefix> choose(const ContainerNetwork& network, const IpAddress& node,
                               bool first) const;
  void take_over_dead(const Inputs& inputs);
  void write();

  std::vector<ContainerNetwork> networks_;
  TimePoint listen_until_;
  std::string self_;
  bool may_write_ = true;
  SubnetMap own_;                            // the records that this node publishes
  std::map<std::string, SubnetMap> shards_;  // the contents of each node's shard
  SubnetMap all_;
  std::map<SubnetKey, TimePoint> missing_since_;  // when a record left the last shard
  std::set<std::string> allocated_here_;
  std::set<std::string> full_;
  std::map<std::string, std::int64_t> drained_since_;  // by network, in Unix seconds
  std::set<SubnetKey> conflicts_;
  bool adopts_ = false;
  std::optional<SubnetMap> adopted_;
  bool owns_shard_ = false;  // this node owns its shard
  OwnShards pending_writes_;
};

}  // namespace muster::cluster
