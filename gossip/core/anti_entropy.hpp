#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/rng.hpp"
#include "gossip/core/effects.hpp"
#include "gossip/core/member_table.hpp"
#include "gossip/core/news.hpp"
#include "gossip/core/options.hpp"
#include "gossip/core/outbox.hpp"
#include "gossip/core/shard_store.hpp"

namespace muster::gossip {

/// Repairs the state after lost updates.
///
/// Every heartbeat carries the root hash of its sender's state. A node whose root differs sends a
/// Digest with one hash per bucket. The peer responds with the Entries of the differing buckets.
/// The node then sends the entries that are newer here, and requests the others with a Want.
class AntiEntropy {
 public:
  struct Context {
    const MemberTable& members;
    const ShardStore& shards;
    News& news;
    const Timing& timing;
    Rng& rng;
    Outbox& out;
    GossipStats& stats;
  };
  /// Receives a newer status of a known member that is not alive.
  using OnStatus = std::function<void(const MemberHead&)>;

  AntiEntropy(Context context, TimePoint now)
      : context_{context}, digest_interval_{context.timing.first_repair}, consistent_at_{now} {}

  void compare_roots(const Endpoint& peer, std::uint32_t peer_root, std::uint32_t own_root,
                     TimePoint now, Effects&);
  /// Starts a repair, regardless of the backoff.
  void send_digest(const Endpoint& peer);
  void on_digest(const Endpoint& peer, const Digest&, TimePoint now);
  void on_entries(const Endpoint& peer, const Entries&, const OnStatus&);
  void on_want(const Endpoint& peer, const Want&);

  /// Shortens the backoff so that a digest may be sent from `time` on.
  void allow_digest_at(TimePoint time) { next_digest_ = std::min(next_digest_, time); }
  /// Records that `peer` sent a shard without a valid proof, and suspends repairs from it. Each
  /// repair would otherwise transfer the rejected state again.
  void distrust(const Endpoint& peer, TimePoint now);
  /// Returns the peers passed to distrust() since the last call.
  std::set<Endpoint> take_distrusted() { return std::exchange(unreported_, {}); }
  /// The last time that a peer had the same root as this node.
  TimePoint consistent_at() const noexcept { return consistent_at_; }

 private:
  void send_member_entries(const Endpoint& peer, const std::vector<MemberHead>&);
  void send_shard_entries(const Endpoint& peer, const Digest&);
  void send_want(const Endpoint& peer, Want);
  void send_members(const Endpoint& peer, const std::vector<NodeUid>&);
  void send_shard(const Endpoint& peer, const std::string& id, std::uint64_t peer_content);

  Context context_;
  TimePoint next_digest_{};
  Duration digest_interval_;
  std::uint32_t differing_root_ = 0;  // the last peer root that differed from this node's
  TimePoint differing_since_{};
  TimePoint consistent_at_;
  bool inconsistent_ = false;  // a root has differed since consistent_at_
  std::map<Endpoint, TimePoint> distrusted_at_;
  std::set<Endpoint> unreported_;
};

}  // namespace muster::gossip
