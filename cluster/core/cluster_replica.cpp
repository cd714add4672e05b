#include <algorithm>
#include <utility>

#include "cluster/core/cluster.hpp"
#include "cluster/core/join_deltas.hpp"

// What replication brings: to a follower, who becomes what is published, and to who leads.
namespace muster::cluster {

PublisherState Cluster::standing() const noexcept {
  if (!leading()) return PublisherState::follower;
  return observed_ ? PublisherState::publishing : PublisherState::taking_over;
}

ClusterDelta Cluster::replicate(std::span<const RecordWrite> writes, TimePoint now) {
  last_now_ = now;
  hear_claims(writes);
  set_own_right(writes);
  const auto is_local = [](const RecordWrite& write) {
    return write.shard.kind == ShardKind::agent_tasks;
  };
  const auto is_drain = [](const RecordWrite& write) {
    return write.shard.kind == ShardKind::drain;
  };
  std::vector<RecordWrite> of_agents;
  std::vector<RecordWrite> rest;
  std::span<const RecordWrite> others =
      writes;  // copied only where speakers or drains are among them
  if (std::ranges::any_of(writes, is_local) || std::ranges::any_of(writes, is_drain)) {
    for (const RecordWrite& write : writes) {
      if (is_own(write.shard) || is_drain(write)) continue;
      (is_local(write) ? of_agents : rest).push_back(write);
    }
    others = rest;
  }
  ClusterDelta delta = hear_agents(of_agents);
  join(delta, hear_drains(writes));
  if (!leading()) {
    make_claims(others);
    join(delta, apply_published(others));
    watch_completeness(now);
    return finish(std::move(delta));
  }
  std::vector<RecordWrite> news;
  for (const RecordWrite& write : others) {
    if (write.shard.kind == ShardKind::claims || write.key.kind > RecordKind::speaker) continue;
    RecordWrite own = table_.read(write.shard, write.key);
    const bool same = own.value == write.value;
    const Resolution verdict =
        resolve_conflict(standing(), same, !same && editor_->has_named(write));
    if (verdict == Resolution::overwrite) writes_.push_back(std::move(own));
    if (verdict != Resolution::accept) continue;
    // What this node has published since of the same thing may stand above it by now, and gossip
    // does not bring a node its own words: so it is said again.
    writes_.push_back(write);
    news.push_back(write);
  }
  editor_->adopt_some(news);
  join(delta, apply(news));
  join(delta, hear_instances(others));
  if (!heard_claims_.empty() || !of_agents.empty()) join(delta, loop_back({}));
  return finish(std::move(delta));
}

/// While leading: takes a former publisher's late records of the tasks that this node does not
/// track yet, and overwrites all others.
ClusterDelta Cluster::hear_instances(std::span<const RecordWrite> writes) {
  ClusterDelta delta;
  for (const RecordWrite& write : writes) {
    if (write.key.kind != RecordKind::instance || !is_in_place(write)) continue;
    const auto key = parse_mark_key(write.key);
    if (!key) continue;
    RecordWrite own = table_.read_instance(*key, write.shard.agent);
    const Resolution verdict = resolve_conflict(standing(), own == write, succession_.tracks(*key));
    if (verdict == Resolution::overwrite) writes_.push_back(std::move(own));
    if (verdict != Resolution::accept) continue;
    writes_.push_back(write);
    join(delta, table_.apply({&write, 1}));
    if (!adoption_) succession_.adopt(*key);
  }
  return delta;
}

// ---- VIP addresses given in vain -------------------------------------------------------------

/// This node published, and somebody else did above it. What `writes` take from the view is what
/// that one does not know of.
void Cluster::make_claims(std::span<const RecordWrite> writes) {
  if (!claiming_) return;
  for (const RecordWrite& write : writes) {
    if (write.shard.kind != ShardKind::vips || claims_.size() >= kMaxClaims) continue;
    const auto own = table_.vip_records().find(VipName{write.key.id});
    if (own == table_.vip_records().end()) continue;
    const auto theirs = write.value ? decode_vip(write.key, *write.value) : VipRecord{};
    if (!theirs || theirs->allocation == own->second.allocation) continue;
    auto value = encode(own->second);
    if (value) claims_.push_back({{ShardKind::claims, {}}, write.key, std::move(*value)});
  }
}

std::vector<RecordWrite> Cluster::take_claims() {
  return std::exchange(claims_, {});
}

/// All nodes keep them: who publishes next may be any.
void Cluster::hear_claims(std::span<const RecordWrite> writes) {
  for (const RecordWrite& write : writes) {
    if (write.shard.kind != ShardKind::claims) continue;
    if (!write.value) {
      heard_claims_.erase({write.shard, write.key});
    } else if (heard_claims_.size() < kMaxClaims) {
      heard_claims_.insert_or_assign({write.shard, write.key}, *write.value);
    }
  }
}

std::vector<RecordWrite> Cluster::settle_claims() {
  std::vector<RecordWrite> heard;
  for (auto& [name, value] : std::exchange(heard_claims_, {})) {
    heard.push_back({name.first, name.second, std::move(value)});
  }
  auto writes = editor_->claim(heard);
  for (RecordWrite& claim : heard) {
    claim.value.reset();
    writes_.push_back(std::move(claim));
  }
  return writes;
}

void Cluster::watch_completeness(TimePoint now) {
  const auto& wanted = table_.complete_record();
  if (!wanted || table_.agents().size() < table_.unconfirmed_agents() + wanted->agents) return;
  if (table_.speakers().size() < wanted->speakers) return;
  if (!complete_ && !settled_at_) settled_at_ = now + kSettle;
  const bool any = claiming_ || !table_.all_confirmed() || table_.from_disk() > 0;
  if (any && !drop_at_) drop_at_ = now + kDropUnconfirmed;
}

}  // namespace muster::cluster
