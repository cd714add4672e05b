#include "daemon/gossip/replicator.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/bulk.hpp"
#include "daemon/gossip/record_sink.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kInboxSlice = 500;  // records; about 10 ms of work
static_assert(cluster::kMaxVips <= gossip::kMaxShardRecords, "all VIPs are in one shard");

}  // namespace

void Replicator::flush(gossip::Node& node) {
  const std::size_t claims = flush_cluster(node, state_.cluster(), [&] {
    for (const Attachment& attached : owners_) write_own(node, attached.owner->take_writes());
  });
  if (claims == 0) return;
  spdlog::info(
      "cluster: {} VIP addresses assigned on this node differ from the cluster state; reporting "
      "them to the publisher",
      claims);
}

/// Returns owners_.size() for the kinds of the cluster state.
std::size_t Replicator::owner_index(cluster::ShardKind kind,
                                    std::optional<cluster::RecordKind> record) const {
  std::size_t shard_owner = owners_.size();
  for (std::size_t i = 0; i < owners_.size(); ++i) {
    if (owners_[i].kind != kind) continue;
    if (owners_[i].only == record) return i;
    if (!owners_[i].only) shard_owner = i;
  }
  return shard_owner;
}

void Replicator::receive(std::vector<gossip::RecordWrite> records, std::function<void()> on_start) {
  if (!records.empty() || on_start) inbox_.push_back({std::move(records), std::move(on_start)});
  if (!applying_) apply_slice();
}

void Replicator::apply_slice() {
  applying_ = !inbox_.empty();
  if (!applying_) return;
  Batch& batch = inbox_.front();
  if (batch.on_start) std::exchange(batch.on_start, {})();
  const std::size_t end = std::min(batch.records.size(), batch.next + kInboxSlice);
  std::vector<std::vector<cluster::RecordWrite>> by_owner(owners_.size() + 1);
  by_owner.back().reserve(end - batch.next);
  for (; batch.next < end; ++batch.next) {
    gossip::RecordWrite& record = batch.records[batch.next];
    auto parsed = cluster::parse_write(record.shard, record.key, std::move(record.value));
    if (parsed) {
      by_owner[owner_index(parsed->shard.kind, parsed->key.kind)].push_back(std::move(*parsed));
    } else {
      log_once_.warn("cluster: skipped a replicated record: " +
                     std::string{to_string(parsed.error())});
    }
  }
  if (end == batch.records.size()) {
    // Freeing thousands of strings would stall the control thread.
    asio::post(runtime_.workers, [done = std::move(batch.records)]() mutable { done.clear(); });
    inbox_.pop_front();
  }
  state_.deliver(state_.cluster().replicate(by_owner.back(), Clock::now()));
  for (std::size_t i = 0; i < owners_.size(); ++i) {
    if (!by_owner[i].empty()) owners_[i].owner->receive(by_owner[i]);
  }
  post_bulk(runtime_.control(), [this] { apply_slice(); });
}

void Replicator::on_shard_lost(const std::string& encoded_shard) {
  const auto shard = parse_lost_shard(encoded_shard);
  if (!shard) return;
  const std::size_t index = owner_index(shard->kind);
  if (index < owners_.size() && owners_[index].owner->lost(*shard)) return;
  log_once_.warn("cluster: another node is also publishing the tasks of Mesos agent " +
                 shard->agent.str() +
                 "; this node reclaims them at most every 30 s. Check that only one node polls "
                 "this Mesos agent");
  state_.cluster().own_lost(*shard, Clock::now());
  state_.deliver(state_.cluster().replicate({}, Clock::now()));
}

}  // namespace muster::daemon
