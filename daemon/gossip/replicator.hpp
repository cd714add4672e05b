#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/io/log_once.hpp"
#include "daemon/gossip/shard_owner.hpp"
#include "daemon/runtime.hpp"
#include "gossip/io/node.hpp"

namespace muster::daemon {

class ClusterState;

/// Moves records between the gossip node and their owners. The cluster state owns all shard kinds
/// that have no attached owner. Control thread only.
class Replicator {
 public:
  struct Attachment {
    cluster::ShardKind kind;
    std::optional<cluster::RecordKind> only;
    ShardOwner* owner;
  };

  Replicator(Runtime& runtime, ClusterState& state) : runtime_{runtime}, state_{state} {}

  void attach(const Attachment& attachment) { owners_.push_back(attachment); }
  const std::vector<Attachment>& owners() const noexcept { return owners_; }

  /// Sends the pending records of all owners.
  void flush(gossip::Node& node);
  /// Queues replicated records. They are applied in order, in slices. `on_start` runs after all
  /// earlier records and before these, even if there are none.
  void receive(std::vector<gossip::RecordWrite> records, std::function<void()> on_start = {});
  void on_shard_lost(const std::string& encoded_shard);

 private:
  struct Batch {
    std::vector<gossip::RecordWrite> records;
    std::function<void()> on_start;
    std::size_t next = 0;  // the first record that has not been applied
  };

  std::size_t owner_index(cluster::ShardKind kind,
                          std::optional<cluster::RecordKind> record = {}) const;
  void apply_slice();

  Runtime& runtime_;
  ClusterState& state_;
  std::vector<Attachment> owners_;
  std::deque<Batch> inbox_;
  bool applying_ = false;
  LogOnce log_once_;
};

}  // namespace muster::daemon
