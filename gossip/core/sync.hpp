#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "gossip/core/message.hpp"
#include "gossip/core/shard_store.hpp"

/// Bulk transfer of shards over a stream: the client names what it holds, the server sends what
/// is newer, in chunks, each asked for by the transport when the one before is on its way.
namespace muster::gossip {

inline constexpr std::size_t kChunkBytes =
    std::size_t{64} * 1024;  // aimed at; one value may exceed it
inline constexpr std::size_t kMaxChunk = kChunkBytes + kMaxValue + 4096;
inline constexpr std::size_t kMaxSyncBytes =
    std::size_t{256} * 1024 * 1024;  // one client takes, then hangs up
inline constexpr std::size_t kMaxSyncShards = kMaxShards;
inline constexpr std::size_t kMaxUnproven = 16;  // shards in one transfer: others have the rest too

struct SyncRequest {
  bool all = false;   // also shards that are not in `have`
  bool last = false;  // of the requests of this stream
  /// The heads' proofs are wanted too.
  bool proofs = false;
  std::vector<ShardAnnounce> have;
};
/// A whole shard, in parts if it is large. `first` discards what came before.
struct SnapshotPart {
  std::string shard;
  ShardHead head;
  bool first = false;
  bool last = false;
  std::vector<ShardOp> records;
};
struct SyncDeltas {
  std::vector<ShardDelta> deltas;
  bool proofs = false;  // of the heads, behind the rest
};
struct SyncSnapshots {
  std::vector<SnapshotPart> parts;
  bool proofs = false;
};
struct SyncEnd {};
using SyncMessage = std::variant<SyncRequest, SyncDeltas, SyncSnapshots, SyncEnd>;

std::vector<std::byte> encode_sync(const SyncMessage&);
Result<SyncMessage, DecodeError> decode_sync(std::span<const std::byte>);

/// The answering side of one stream.
class SyncServer {
 public:
  /// False: nonsense, hang up.
  bool on_request(const SyncRequest&);
  bool ready() const noexcept { return asked_all_; }
  /// The next chunk; the one with SyncEnd is the last. Only when ready().
  std::vector<std::byte> next_chunk(const ShardStore&);
  bool done() const noexcept { return done_; }
  /// Returns the client's tag "replica". It is empty if the client has none.
  std::string_view client_replica() const;

 private:
  bool add_part(const ShardStore::Shard&, const std::string& id, SyncSnapshots&,
                std::size_t& bytes);

  bool all_ = false;
  bool proofs_ = false;
  bool asked_all_ = false;
  bool done_ = false;
  std::map<std::string, ShardHead> have_;
  std::optional<std::string> cursor_;     // the shard sent last
  std::optional<std::string> part_from_;  // inside it: the key sent last
  ShardHead part_head_;
};

/// The asking side.
class SyncClient {
 public:
  /// `only` empty: all shards. `replica` is this node's tag of that name.
  static std::vector<std::vector<std::byte>> request(const ShardStore&,
                                                     const std::set<std::string>& only,
                                                     std::string_view replica = {});
  enum class Step : std::uint8_t { more, end, bad };
  Step on_chunk(std::span<const std::byte>, ShardStore&, std::vector<ShardDelta>& restamp,
                std::vector<ShardAnnounce>& taken);
  /// Shards left out because no listed key has signed them; above kMaxUnproven it hangs up.
  std::size_t unproven() const noexcept { return unproven_; }

 private:
  bool on_part(SnapshotPart&&, ShardStore&, std::vector<ShardDelta>&, std::vector<ShardAnnounce>&);

  std::size_t received_ = 0;
  std::string staging_id_;
  ShardHead staging_head_;
  ShardStore::Records staging_;
  std::size_t staging_bytes_ = 0;
  std::optional<ShardStore::Tally> staging_sums_;  // of a shard in several parts
  std::size_t unproven_ = 0;
};

}  // namespace muster::gossip
