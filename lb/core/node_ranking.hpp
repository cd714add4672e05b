#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "base/endpoint.hpp"

/// Weighted rendezvous hashing for direct return. The kernel hashes a packet into a bucket, and
/// each bucket has its own order of the nodes. Nodes compute these orders independently, so no
/// release may change the hash, the constants or the order.
namespace muster::lb {

/// With this many, a node with one of 50 tasks is 4.5 standard deviations below 1.5 times its
/// share.
inline constexpr std::uint32_t kReturnBuckets = 4096;
/// Further tasks do not increase a node's share. This bounds the cost of a ranking.
inline constexpr std::uint32_t kMaxNodeWeight = 64;

/// In every bucket, a node precedes all nodes of later tiers.
enum class NodeTier : std::uint8_t {
  relaying,
  former,  // it has stopped relaying, but may still have connections
  host_down,
};

struct RankedNode {
  IpAddress address;
  std::uint32_t weight = 1;  // its number of serving tasks; 0 counts as 1
  NodeTier tier = NodeTier::relaying;
  friend bool operator==(const RankedNode&, const RankedNode&) = default;
};

/// Returns the score of one of a node's tasks. The node with the lowest score comes first.
std::uint64_t ranking_hash(std::uint32_t bucket, const IpAddress& node,
                           std::uint32_t task) noexcept;

/// Where one node sends the packets of a bucket.
struct BucketRoute {
  /// Receives outside clients' packets. Empty if this node is the first.
  std::optional<IpAddress> first;
  /// Receives the packets that this node does not keep. Empty if this node is the last.
  std::optional<IpAddress> following;
  bool is_following_down = false;  // its tier is NodeTier::host_down
  friend bool operator==(const BucketRoute&, const BucketRoute&) = default;
};

/// Returns the route of each bucket for the node `self`. If `nodes` omits it, its `following` is
/// that of a node with one task, because other nodes may still rank it.
std::vector<BucketRoute> route_buckets(std::span<const RankedNode> nodes, const IpAddress& self);

}  // namespace muster::lb
