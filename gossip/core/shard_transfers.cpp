#include "gossip/core/shard_transfers.hpp"

#include <set>
#include <utility>

namespace muster::gossip {
namespace {

constexpr Duration kDownloadInterval{20};  // batches the requests of a burst of announcements
constexpr Duration kStreamIdleTimeout{10'000};

}  // namespace

void ShardTransfers::request(const Endpoint& peer, const std::string& shard) {
  if (wanted_.size() >= kMaxWantedShards) return;
  wanted_.insert_or_assign(shard, peer);
}

void ShardTransfers::cancel_downloads() {
  full_sync_peer_.reset();
  wanted_.clear();
  if (client_) client_->is_canceled = true;
}

std::optional<TimePoint> ShardTransfers::next_deadline() const {
  if (client_ || (!full_sync_peer_ && wanted_.empty())) return std::nullopt;
  return next_download_;
}

void ShardTransfers::start_download(TimePoint now, Effects& fx) {
  const auto due = next_deadline();
  if (!due || now < *due) return;
  next_download_ = now + kDownloadInterval;
  // One stream fetches all shards that are wanted from one peer.
  const Endpoint peer = full_sync_peer_ ? *full_sync_peer_ : wanted_.begin()->second;
  std::set<std::string> only;
  if (full_sync_peer_) wanted_.clear();
  for (auto it = wanted_.begin(); it != wanted_.end();) {
    if (it->second != peer) {
      ++it;
      continue;
    }
    only.insert(it->first);
    it = wanted_.erase(it);
  }
  full_sync_peer_.reset();
  auto requests = SyncClient::request(shards_, only, access_ ? replica_tag(own_) : "");
  client_.emplace(Client{next_stream_, peer, {}, std::move(requests), now});
  next_stream_ += 2;
  fx.streams.emplace_back(StreamOpen{client_->stream, peer});
  ++stats_.syncs;
}

void ShardTransfers::on_opened(StreamId stream, bool accepting, TimePoint now, Effects& fx) {
  if (is_download(stream)) return on_writable(stream, now, fx);
  if (servers_.size() >= kMaxSyncServers || !accepting) {
    fx.streams.emplace_back(StreamClose{stream});
    return;
  }
  servers_.emplace(stream, Server{{}, now});
}

void ShardTransfers::on_writable(StreamId stream, TimePoint now, Effects& fx) {
  if (is_download(stream)) {
    client_->last_active = now;
    auto& requests = client_->unsent_requests;
    if (requests.empty()) return;
    fx.streams.emplace_back(StreamSend{stream, std::move(requests.front())});
    requests.erase(requests.begin());
    return;
  }
  const auto server = servers_.find(stream);
  if (server != servers_.end() && server->second.session.ready()) {
    send_chunk(stream, server->second, now, fx);
  }
}

std::optional<ShardTransfers::Download> ShardTransfers::on_data(StreamId stream,
                                                                std::span<const std::byte> chunk,
                                                                TimePoint now, Effects& fx) {
  if (is_download(stream)) return receive_chunk(chunk, now, fx);
  receive_request(stream, chunk, now, fx);
  return std::nullopt;
}

ShardTransfers::Download ShardTransfers::receive_chunk(std::span<const std::byte> chunk,
                                                       TimePoint now, Effects& fx) {
  if (client_->is_canceled) {
    end_download(now, fx);
    return {};
  }
  client_->last_active = now;
  Download download;
  const std::size_t unproven = client_->session.unproven();
  const auto step = client_->session.on_chunk(chunk, shards_, download.restamped, download.updated);
  stats_.sync_bytes += chunk.size();
  if (client_->session.unproven() > unproven) download.unsigned_from = client_->peer;
  if (step == SyncClient::Step::bad) ++stats_.malformed;
  if (step != SyncClient::Step::more) end_download(now, fx);
  return download;
}

void ShardTransfers::receive_request(StreamId stream, std::span<const std::byte> chunk,
                                     TimePoint now, Effects& fx) {
  const auto server = servers_.find(stream);
  if (server == servers_.end()) return;
  auto message = decode_sync(chunk);
  const auto* request = message ? std::get_if<SyncRequest>(&*message) : nullptr;
  if (request == nullptr || !server->second.session.on_request(*request)) {
    ++stats_.malformed;
    servers_.erase(server);
    fx.streams.emplace_back(StreamClose{stream});
    return;
  }
  server->second.last_active = now;
  if (server->second.session.ready()) send_chunk(stream, server->second, now, fx);
}

void ShardTransfers::send_chunk(StreamId stream, Server& server, TimePoint now, Effects& fx) {
  server.last_active = now;
  if (server.session.done()) return;  // the client closes the stream
  // This node's replica can change between the client's request and any chunk.
  const std::string_view client_replica = server.session.client_replica();
  if (access_ && !client_replica.empty() && !access_(client_replica, replica_tag(own_))) {
    servers_.erase(stream);
    fx.streams.emplace_back(StreamClose{stream});
    return;
  }
  auto chunk = server.session.next_chunk(shards_);
  stats_.sync_bytes += chunk.size();
  fx.streams.emplace_back(StreamSend{stream, std::move(chunk)});
}

void ShardTransfers::end_download(TimePoint now, Effects& fx) {
  fx.streams.emplace_back(StreamClose{client_->stream});
  client_.reset();
  next_download_ = now + kDownloadInterval;
}

bool ShardTransfers::on_closed(StreamId stream, TimePoint now) {
  servers_.erase(stream);
  if (!is_download(stream)) return false;
  client_.reset();
  next_download_ = now + kRetryDelay;
  return true;
}

void ShardTransfers::close_idle(TimePoint now, Effects& fx) {
  for (auto it = servers_.begin(); it != servers_.end();) {
    if (now - it->second.last_active < kStreamIdleTimeout) {
      ++it;
      continue;
    }
    fx.streams.emplace_back(StreamClose{it->first});
    it = servers_.erase(it);
  }
  if (client_ && now - client_->last_active >= kStreamIdleTimeout) end_download(now, fx);
}

}  // namespace muster::gossip
