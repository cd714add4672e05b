#include "lb/core/node_ranking.hpp"

#include <algorithm>
#include <compare>

#include "base/hash.hpp"

namespace muster::lb {
namespace {

struct NodeRank {
  NodeTier tier;
  std::uint64_t score;
  IpAddress address;  // breaks ties
  friend auto operator<=>(const NodeRank&, const NodeRank&) = default;
};

std::uint64_t bucket_seed(std::uint32_t bucket, const IpAddress& node) noexcept {
  std::uint64_t number = 0;
  for (const std::uint8_t byte : node.octets()) number = number << 8U | byte;
  return mix(mix(number), bucket);
}

NodeRank rank_in(std::uint32_t bucket, const RankedNode& node) {
  const std::uint64_t seed = bucket_seed(bucket, node.address);
  std::uint64_t score = mix(seed, 0);
  for (std::uint32_t task = 1; task < std::min(node.weight, kMaxNodeWeight); ++task) {
    score = std::min(score, mix(seed, task));
  }
  return {node.tier, score, node.address};
}

}  // namespace

std::uint64_t ranking_hash(std::uint32_t bucket, const IpAddress& node,
                           std::uint32_t task) noexcept {
  return mix(bucket_seed(bucket, node), task);
}

std::vector<BucketRoute> route_buckets(std::span<const RankedNode> nodes, const IpAddress& self) {
  const auto listed = std::ranges::find(nodes, self, &RankedNode::address);
  const RankedNode own_node = listed != nodes.end() ? *listed : RankedNode{self};
  std::vector<BucketRoute> routes(kReturnBuckets);
  for (std::uint32_t bucket = 0; bucket < kReturnBuckets; ++bucket) {
    const NodeRank own = rank_in(bucket, own_node);
    std::optional<NodeRank> first;
    std::optional<NodeRank> following;
    for (const RankedNode& node : nodes) {
      const NodeRank rank = rank_in(bucket, node);
      if (!first || rank < *first) first = rank;
      if (own < rank && (!following || rank < *following)) following = rank;
    }
    if (first && first->address != self) routes[bucket].first = first->address;
    if (following) routes[bucket].following = following->address;
    routes[bucket].is_following_down = following && following->tier == NodeTier::host_down;
  }
  return routes;
}

}  // namespace muster::lb
