#pragma once

// Passes records from the cluster state to gossip. A Sink has the functions own(), publish(),
// disown() and offer() of gossip::Node. The simulation has its own Sink, so this file must not use
// Asio.

#include <concepts>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cluster/core/cluster.hpp"
#include "gossip/core/shard_types.hpp"

namespace muster::daemon {

inline std::vector<gossip::RecordWrite> encode_records(std::vector<cluster::RecordWrite> records) {
  std::vector<gossip::RecordWrite> encoded;
  encoded.reserve(records.size());
  for (cluster::RecordWrite& record : records) {
    encoded.push_back({cluster::to_octets(record.shard), cluster::to_octets(record.key),
                       std::move(record.value)});
  }
  return encoded;
}

template <class Sink>
void write_own(Sink& sink, cluster::OwnShards shards) {
  for (const cluster::ShardId& shard : shards.take) sink.own(cluster::to_octets(shard));
  if (!shards.writes.empty()) sink.publish(encode_records(std::move(shards.writes)));
  for (const cluster::ShardId& shard : shards.leave) sink.disown(cluster::to_octets(shard));
}

/// Sends the pending records of `state`, and returns the number of VIP claims among them.
/// `flush_others` runs before the claims are offered.
template <class Sink, std::invocable FlushOthers>
std::size_t flush_cluster(Sink& sink, cluster::Cluster& state, FlushOthers flush_others) {
  if (auto records = state.take_writes(); !records.empty()) {
    sink.publish(encode_records(std::move(records)));
  }
  write_own(sink, state.take_own());
  flush_others();
  auto claims = state.take_claims();
  const std::size_t count = claims.size();
  if (count > 0) {
    sink.offer(cluster::to_octets(cluster::ShardId{cluster::ShardKind::claims, {}}),
               encode_records(std::move(claims)));
  }
  return count;
}

/// Parses the ID of a shard that another node has taken over. Returns nothing if the loss needs no
/// reaction: any node may take over a drain shard.
inline std::optional<cluster::ShardId> parse_lost_shard(const std::string& encoded) {
  auto shard = cluster::parse_shard(encoded);
  if (!shard || shard->kind == cluster::ShardKind::drain) return std::nullopt;
  return std::move(*shard);
}

}  // namespace muster::daemon
