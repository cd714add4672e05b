#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "gossip/core/effects.hpp"
#include "gossip/core/peer_filter.hpp"
#include "gossip/core/shard_store.hpp"
#include "gossip/core/sync.hpp"

namespace muster::gossip {

inline constexpr std::size_t kMaxSyncServers = 8;
inline constexpr std::size_t kMaxWantedShards = kMaxShards;

/// Transfers shards over streams: one download at a time, and up to kMaxSyncServers uploads.
/// sync.hpp has the protocol.
class ShardTransfers {
 public:
  /// The delay before the next download after one has failed.
  static constexpr Duration kRetryDelay{250};

  /// The result of applying one downloaded chunk to the store.
  struct Download {
    std::vector<ShardDelta> restamped;      // this node's own shards, which must be sent again
    std::vector<ShardAnnounce> updated;     // the shards that the chunk changed
    std::optional<Endpoint> unsigned_from;  // the peer, if it sent a shard without a valid proof
  };

  /// `own` is this node's current profile. All arguments must outlive this object.
  ShardTransfers(ShardStore& shards, GossipStats& stats, const Profile& own,
                 const AccessRule& access)
      : shards_{shards}, stats_{stats}, own_{own}, access_{access} {}

  void request(const Endpoint& peer, const std::string& shard);
  void request_all(const Endpoint& peer) { full_sync_peer_ = peer; }
  /// Forgets all requests. A running download ends at its next chunk, which is not applied.
  void cancel_downloads();
  /// Starts the next requested download, if it is due.
  void start_download(TimePoint now, Effects&);
  std::optional<TimePoint> next_deadline() const;
  void close_idle(TimePoint now, Effects&);

  /// Closes an incoming stream unless `accepting` is true.
  void on_opened(StreamId, bool accepting, TimePoint now, Effects&);
  void on_writable(StreamId, TimePoint now, Effects&);
  /// Returns a result if the chunk belongs to the download.
  std::optional<Download> on_data(StreamId, std::span<const std::byte> chunk, TimePoint now,
                                  Effects&);
  /// Returns true if this interrupted the download.
  bool on_closed(StreamId, TimePoint now);

 private:
  struct Server {
    SyncServer session;
    TimePoint last_active{};
  };
  struct Client {
    StreamId stream = 0;
    Endpoint peer;
    SyncClient session;
    std::vector<std::vector<std::byte>> unsent_requests;
    TimePoint last_active{};
    bool is_canceled = false;
  };

  bool is_download(StreamId stream) const { return client_ && client_->stream == stream; }
  Download receive_chunk(std::span<const std::byte> chunk, TimePoint now, Effects&);
  void receive_request(StreamId, std::span<const std::byte> chunk, TimePoint now, Effects&);
  void send_chunk(StreamId, Server&, TimePoint now, Effects&);
  void end_download(TimePoint now, Effects&);

  ShardStore& shards_;
  GossipStats& stats_;
  const Profile& own_;
  const AccessRule& access_;
  std::optional<Endpoint> full_sync_peer_;  // set if all shards are to be downloaded
  std::map<std::string, Endpoint> wanted_;  // the shards to download, each with its peer
  TimePoint next_download_{};
  std::optional<Client> client_;
  std::map<StreamId, Server> servers_;
  StreamId next_stream_ = 1;  // outgoing streams have odd IDs
};

}  // namespace muster::gossip
