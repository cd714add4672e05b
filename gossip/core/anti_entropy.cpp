#include "gossip/core/anti_entropy.hpp"

#include <span>

namespace muster::gossip {
namespace {

/// Lets updates in flight arrive. A root that still differs after this time indicates a loss.
constexpr Duration kPropagationDelay{30};
constexpr Duration kDistrustPeriod{5'000};
constexpr std::size_t kMaxDistrusted = 1024;
constexpr std::size_t kEntriesPerDatagram = 44;  // of 25 bytes each
constexpr std::size_t kMaxEntryDatagrams = 8;
constexpr std::size_t kMaxShardEntries = 64;
/// With all headers, this fits IPv6's minimum MTU of 1,280 bytes, which kMaxPayload exceeds.
constexpr std::size_t kMaxRepairPayload = 1'170;
/// With all headers, an item of this size fits the 576 bytes that every IPv4 host must accept.
constexpr std::size_t kSmallItemBytes = 486;

}  // namespace

void AntiEntropy::compare_roots(const Endpoint& peer, std::uint32_t peer_root,
                                std::uint32_t own_root, TimePoint now, Effects& fx) {
  if (peer_root == own_root) {
    if (inconsistent_) fx.repaired.push_back(now - consistent_at_);
    inconsistent_ = false;
    consistent_at_ = now;
    digest_interval_ = context_.timing.first_repair;
    return;
  }
  const auto distrusted = distrusted_at_.find(peer);
  if (distrusted != distrusted_at_.end() && now - distrusted->second < kDistrustPeriod) return;
  inconsistent_ = true;
  const bool newcomer = context_.members.alive() <= 2;
  if (peer_root != differing_root_) {
    // The roots of a busy cluster change constantly, so wait longer, but not indefinitely.
    if (now - differing_since_ > Duration{1'000}) differing_since_ = now;
    differing_root_ = peer_root;
    if (!newcomer && now - differing_since_ < Duration{300}) return;
  } else if (!newcomer && now - differing_since_ < kPropagationDelay) {
    return;
  }
  if (now < next_digest_) return;
  differing_since_ = now;
  // Any message of the exchange can be lost, so a later heartbeat repeats it, with backoff.
  next_digest_ = now + digest_interval_;
  digest_interval_ = std::min(digest_interval_ * 2, context_.timing.repair_gap);
  send_digest(peer);
}

void AntiEntropy::send_digest(const Endpoint& peer) {
  ++context_.stats.digests;
  context_.out.send(peer, Digest{context_.members.buckets(), context_.shards.buckets()});
}

void AntiEntropy::distrust(const Endpoint& peer, TimePoint now) {
  ++context_.stats.unproven;
  if (distrusted_at_.size() >= kMaxDistrusted) distrusted_at_.clear();
  distrusted_at_.insert_or_assign(peer, now);
  if (unreported_.size() < kMaxDistrusted) unreported_.insert(peer);
}

void AntiEntropy::on_digest(const Endpoint& peer, const Digest& digest, TimePoint now) {
  std::vector<MemberHead> heads;
  for (const auto& entry : context_.members.entries()) {
    const std::size_t bucket = MemberTable::bucket(entry.uid);
    if (digest.members[bucket] != context_.members.buckets()[bucket]) heads.push_back(entry.head());
  }
  // If they do not all fit, send a different subset each time.
  if (heads.size() > kEntriesPerDatagram * kMaxEntryDatagrams) {
    const auto first = static_cast<std::ptrdiff_t>(context_.rng.below(heads.size()));
    std::rotate(heads.begin(), heads.begin() + first, heads.end());
    heads.resize(kEntriesPerDatagram * kMaxEntryDatagrams);
  }
  send_member_entries(peer, heads);
  send_shard_entries(peer, digest);
  // The peer has most likely missed a recent update. Including those saves a round trip.
  const auto recent = context_.news.recent(now);
  if (!recent.empty()) context_.out.messages.push_back({peer, join_items(recent)});
}

void AntiEntropy::send_member_entries(const Endpoint& peer, const std::vector<MemberHead>& heads) {
  for (std::size_t from = 0; from < heads.size(); from += kEntriesPerDatagram) {
    const std::size_t to = std::min(heads.size(), from + kEntriesPerDatagram);
    Entries entries;
    entries.members.assign(heads.begin() + static_cast<std::ptrdiff_t>(from),
                           heads.begin() + static_cast<std::ptrdiff_t>(to));
    context_.out.send(peer, entries);
  }
}

void AntiEntropy::send_shard_entries(const Endpoint& peer, const Digest& digest) {
  Entries entries;
  std::size_t bytes = 0;
  std::size_t sent = 0;
  bool all_empty = true;
  for (std::size_t i = 0; i < kBuckets; ++i) all_empty = all_empty && digest.shards[i] == 0;
  for (const auto& [id, shard] : context_.shards.shards()) {
    const std::size_t bucket = ShardStore::bucket(id);
    if (digest.shards[bucket] == context_.shards.buckets()[bucket]) continue;
    // A peer that still has records of an empty shard is corrected after this node's own digest.
    if (shard.records.empty()) continue;
    // A stream is faster for a peer that is new or far behind. One shard is listed even then,
    // because the peer may be empty from having deleted these records.
    if (sent >= (all_empty ? 1 : kMaxShardEntries)) {
      entries.more_shards = true;
      break;
    }
    if (bytes + id.size() + 64 > kMaxPayload) {
      context_.out.send(peer, std::exchange(entries, {}));
      bytes = 0;
    }
    entries.shards.push_back({id, shard.head});
    bytes += id.size() + 64;
    ++sent;
  }
  // Sent even if it is empty, for a peer that has shards unknown to this node.
  context_.out.send(peer, entries);
}

void AntiEntropy::on_entries(const Endpoint& peer, const Entries& entries,
                             const OnStatus& on_status) {
  Want want;
  std::vector<NodeUid> outdated;
  for (const MemberHead& head : entries.members) {
    const auto* known = context_.members.find(head.uid);
    if (known == nullptr) {
      if (head.status == MemberStatus::alive) want.members.push_back(head.uid);
    } else if (newer(known->head(), head)) {
      outdated.push_back(head.uid);
    } else if (newer(head, known->head())) {
      if (head.status == MemberStatus::alive || head.epoch != known->epoch) {
        want.members.push_back(head.uid);
      } else {
        on_status(head);
      }
    }
  }
  send_members(peer, outdated);
  for (const ShardAnnounce& remote : entries.shards) {
    const auto* local = context_.shards.find(remote.shard);
    const ShardHead head = local == nullptr ? ShardHead{} : local->head;
    const bool streamed = entries.more_shards;  // the full transfer includes this shard
    if (head < remote.head && !streamed) want.shards.push_back({remote.shard, head.content});
    if (head > remote.head) send_shard(peer, remote.shard, remote.head.content);
  }
  send_want(peer, std::move(want));
}

/// Splits `want` into datagrams.
void AntiEntropy::send_want(const Endpoint& peer, Want want) {
  while (!want.shards.empty() || !want.members.empty()) {
    Want part;
    std::size_t bytes = 0;
    while (!want.members.empty() && bytes + 16 < kMaxRepairPayload) {
      part.members.push_back(want.members.back());
      want.members.pop_back();
      bytes += 16;
    }
    while (!want.shards.empty() &&
           bytes + want.shards.back().shard.size() + 12 < kMaxRepairPayload) {
      bytes += want.shards.back().shard.size() + 12;
      part.shards.push_back(std::move(want.shards.back()));
      want.shards.pop_back();
    }
    context_.out.send(peer, part);
  }
}

void AntiEntropy::on_want(const Endpoint& peer, const Want& want) {
  send_members(peer, want.members);
  for (const auto& shard : want.shards) send_shard(peer, shard.shard, shard.content);
}

void AntiEntropy::send_members(const Endpoint& peer, const std::vector<NodeUid>& uids) {
  std::vector<std::vector<std::byte>> items;
  std::vector<std::span<const std::byte>> batch;
  std::size_t bytes = 0;
  items.reserve(uids.size());
  const auto flush = [&] {
    if (!batch.empty()) context_.out.messages.push_back({peer, join_items(batch)});
    batch.clear();
    bytes = 0;
  };
  for (const NodeUid& uid : uids) {
    const auto* entry = context_.members.find(uid);
    if (entry == nullptr) continue;
    items.push_back(encode_item(MemberRecord{entry->head(), entry->profile}));
    const bool fits = bytes + items.back().size() + kItemsOverhead <= kMaxRepairPayload;
    if (!fits || batch.size() >= kMaxItems) flush();
    batch.emplace_back(items.back());
    bytes += items.back().size();
  }
  flush();
}

/// Sends a delta if it fits in a datagram. Otherwise announces the shard, for a download.
/// A large delta is announced too, because the path may drop it every time.
void AntiEntropy::send_shard(const Endpoint& peer, const std::string& id,
                             std::uint64_t peer_content) {
  const auto* shard = context_.shards.find(id);
  if (shard == nullptr) return;
  const auto delta = context_.shards.since(id, peer_content);
  const auto item =
      delta && delta->ops.size() <= kMaxDeltaOps ? encode_item(*delta) : std::vector<std::byte>{};
  if (!item.empty() && item.size() + kItemsOverhead <= kMaxPayload) {
    const std::span<const std::byte> bytes{item};
    context_.out.messages.push_back({peer, join_items({&bytes, 1})});
    if (item.size() <= kSmallItemBytes) return;
  }
  context_.out.send(peer, Items{{Item{ShardAnnounce{id, shard->head}}}});
}

}  // namespace muster::gossip
