#pragma once

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/byte_reader.hpp"
#include "base/byte_writer.hpp"
#include "gossip/core/types.hpp"

/// Replicated records. A shard has one writer at a time and is the unit that is versioned,
/// compared and replaced; what a key or value means is nobody's business here.
namespace muster::gossip {

inline constexpr std::size_t kMaxShardId = 512;
inline constexpr std::size_t kMaxKey = 1024;
inline constexpr std::size_t kMaxValue = std::size_t{256} * 1024;
/// Two for each of as many agents as there may be members.
inline constexpr std::size_t kMaxShards = 32'768;
inline constexpr std::size_t kMaxShardBytes =
    std::size_t{64} * 1024 * 1024;  // keys and values of one shard
/// All VIPs are in one shard. It is replaced in one step, of which the bytes are the larger part.
inline constexpr std::size_t kMaxShardRecords = 131'072;
inline constexpr std::size_t kMaxDeltaOps = 4096;

/// One change of one record. Without a value: the record goes.
struct RecordWrite {
  std::string shard;
  std::string key;
  std::optional<std::vector<std::byte>> value;
  friend bool operator==(const RecordWrite&, const RecordWrite&) = default;
};

/// How far a term's counter, which starts at a publisher's Unix time, may be ahead of the reader's
/// own: 136 years, so that no clock need be right. Time moves the bound on, so whoever publishes
/// next can always go above a number forged to end all terms.
inline constexpr std::uint64_t kMostAhead = std::uint64_t{1} << 32;
inline constexpr std::uint64_t kLastVersion = std::uint64_t{1} << 62;

/// Who may write: an order, not a lock. The larger term wins wherever two meet.
struct Term {
  std::uint64_t counter = 0;
  NodeUid publisher;
  friend constexpr auto operator<=>(const Term&, const Term&) noexcept = default;
};

/// That a publisher stands by a head, and by the very records below it. Who demands none (see
/// Notary) carries it on unread.
struct HeadProof {
  using Digest = std::array<std::byte, 32>;
  std::array<std::byte, 32> signer{};  // its public key
  Digest digest{};                     // of the records' ContentSum
  std::array<std::byte, 64> signature{};
  friend bool operator==(const HeadProof&, const HeadProof&) = default;
};
/// Shared: never changed in place.
using HeadProofPtr = std::shared_ptr<const HeadProof>;
inline constexpr std::size_t kProofBytes = 130;  // as it travels

/// `content` is the sum of hash(key, value) over all records, so that it is kept up in O(change)
/// and two nodes with equal content know it, whatever way they came to it. It finds accidents;
/// against who wants to deceive there is the proof.
struct ShardHead {
  Term term;
  std::uint64_t version = 0;
  std::uint64_t content = 0;
  HeadProofPtr proof = nullptr;  // null: nobody has signed it

  /// The proof is about a head, and no part of it.
  friend bool operator==(const ShardHead& a, const ShardHead& b) noexcept {
    return a.term == b.term && a.version == b.version && a.content == b.content;
  }
  friend std::strong_ordering operator<=>(const ShardHead& a, const ShardHead& b) noexcept {
    if (const auto order = a.term <=> b.term; order != 0) return order;
    if (const auto order = a.version <=> b.version; order != 0) return order;
    return a.content <=> b.content;
  }
};

struct ShardOp {
  std::string key;
  std::optional<std::vector<std::byte>> value;
  friend bool operator==(const ShardOp&, const ShardOp&) = default;
};

/// Leads from content `base` to `head`. Without ops: the same content under a new head.
struct ShardDelta {
  std::string shard;
  ShardHead head;
  std::uint64_t base = 0;
  std::vector<ShardOp> ops;
  friend bool operator==(const ShardDelta&, const ShardDelta&) = default;
};

std::uint64_t record_hash(const std::string& key, const std::vector<std::byte>& value) noexcept;

std::string read_shard_id(ByteReader&);
/// Without its proof, which follows the other fields of the message.
void write_head(ByteWriter&, const ShardHead&);
ShardHead read_head(ByteReader&);
void write_proof(ByteWriter&, const HeadProofPtr&);
/// Null also for one of a kind that a later release knows.
HeadProofPtr read_proof(ByteReader&);
void write_op(ByteWriter&, const ShardOp&);
/// Fails the reader on a key or value above its bound.
ShardOp read_op(ByteReader&);
/// Omits the proof of the head.
void write_delta(ByteWriter&, const ShardDelta&);

}  // namespace muster::gossip
