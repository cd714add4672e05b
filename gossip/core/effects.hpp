#pragma once

// The outputs of the gossip core.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/core/answerer.hpp"
#include "gossip/core/asker.hpp"
#include "gossip/core/link.hpp"
#include "gossip/core/outbox.hpp"
#include "gossip/core/shard_store.hpp"

namespace muster::gossip {

/// A member became known, or its status, epoch or profile changed.
struct MemberChange {
  std::optional<MemberHead> before;
  MemberRecord after;
  bool is_only_reported = false;  // see MemberTable::Entry
};

using StreamId = std::uint64_t;
struct StreamOpen {
  StreamId stream;
  Endpoint to;
};
/// The I/O layer calls Gossip::on_stream_writable() when it is ready for the next chunk.
struct StreamSend {
  StreamId stream;
  std::vector<std::byte> bytes;
};
struct StreamClose {
  StreamId stream;
};
using StreamAction = std::variant<StreamOpen, StreamSend, StreamClose>;

/// The actions and events of one step, which the I/O layer must carry out or deliver.
struct Effects {
  std::vector<Datagram> datagrams;
  std::vector<HostProbe> host_probes;
  std::vector<NodeUid> forgotten;  // removed members; apply these before `members`
  std::vector<MemberChange> members;
  std::vector<RecordWrite> records;  // the changes that other nodes made, in order
  std::vector<StreamAction> streams;
  /// Must be saved before the next start. kLastNumber means that the epochs of this node ID are
  /// exhausted: other nodes ignore this node, and the next start needs a new ID.
  std::optional<std::uint32_t> epoch;
  bool superseded = false;                       // another node publishes under a higher term
  std::vector<std::string> lost_shards;          // shards of Gossip::own() that another node took
  std::vector<std::chrono::nanoseconds> echoes;  // round-trip times to the monitored nodes
  /// The duration of each period of inconsistent state that has just ended.
  std::vector<std::chrono::nanoseconds> repaired;
  std::vector<Answerer::Question> questions;  // queries from other nodes, for Gossip::answer()
  std::vector<Asker::Outcome> outcomes;       // the results of Gossip::ask_others()
};

/// Passes the events that concern the cluster state to their handlers, in the order of
/// gossip::Node's callbacks. The simulations use it too.
template <class OnMembers, class OnShardLost, class OnRecords, class OnSuperseded>
void deliver_events(Effects& fx, OnMembers on_members, OnShardLost on_shard_lost,
                    OnRecords on_records, OnSuperseded on_superseded) {
  if (!fx.members.empty()) on_members(std::move(fx.members));
  // An owner discards other nodes' records for its shard, so it must learn of the loss first.
  for (std::string& shard : fx.lost_shards) on_shard_lost(std::move(shard));
  if (!fx.records.empty()) on_records(std::move(fx.records));
  if (fx.superseded) on_superseded();
}

struct GossipStats {
  std::uint64_t alerts_raised = 0;
  std::uint64_t alerts_heard = 0;
  std::uint64_t verdicts = 0;  // reached by this node's own count
  std::uint64_t hearsay = 0;   // verdicts of other nodes that this node had to verify
  std::uint64_t refutations = 0;
  std::uint64_t late = 0;  // stalls of this process
  std::uint64_t digests = 0;
  std::uint64_t syncs = 0;
  std::uint64_t sync_bytes = 0;
  std::uint64_t malformed = 0;
  std::uint64_t unknown_kind = 0;
  std::uint64_t invalid_deltas = 0;
  std::uint64_t unproven = 0;       // updates rejected because no listed key signed them
  std::uint64_t duplicate_ids = 0;  // messages from another process with this node's ID
};

}  // namespace muster::gossip
