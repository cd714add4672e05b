#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>

#include "base/endpoint.hpp"
#include "base/time.hpp"

namespace muster::lb {

/// Byte counts of one or more connections, including IP and TCP headers.
struct ByteCounts {
  std::uint64_t sent = 0;  // by the client
  std::uint64_t received = 0;
  friend auto operator<=>(const ByteCounts&, const ByteCounts&) = default;
};

/// Computes the bytes that each flow carried since the previous read, keyed by conntrack ID. Few
/// flows are missed, because conntrack keeps closed flows for two minutes.
class ByteDeltas {
 public:
  /// Further flows are not counted.
  static constexpr std::size_t kMaxFlows = 1'000'000;

  void next_reading();
  /// Returns zero during the first read, because those bytes may predate this process.
  ByteCounts update(std::uint32_t flow, const ByteCounts& now);

 private:
  std::unordered_map<std::uint32_t, ByteCounts> before_;
  std::unordered_map<std::uint32_t, ByteCounts> now_;
  int readings_ = 0;
};

/// The TCP traffic to one VIP from this node and its containers.
struct VipTraffic {
  std::uint64_t open = 0;  // currently open connections
  ByteCounts bytes = {};   // since this process started counting
  /// The median, over the open connections of host processes, of the minimum round-trip time. This
  /// approximates the duration of connect() without packet loss.
  std::optional<std::chrono::microseconds> connect = {};
};
struct Traffic {
  std::map<Vip, VipTraffic> vips;
  bool counts_bytes = false;  // net.netfilter.nf_conntrack_acct is enabled
};

/// Reads per-VIP traffic from conntrack and the socket table. Both are dumped only while a
/// connection to a VIP can be open. Not thread-safe.
class TrafficReader {
 public:
  using IsVip = std::function<bool(const Vip&)>;
  /// Returns true if a connection to a VIP may have begun since the given time.
  using HasNewConnections = std::function<bool(TimePoint)>;

  /// Returns null if it is too early for another read. Reads are spaced to use about 1% of a CPU,
  /// regardless of the number of connections.
  std::shared_ptr<const Traffic> read(const IsVip& is_vip,
                                      const HasNewConnections& has_new_connections);

 private:
  /// With more destinations than this, every read dumps the tables.
  static constexpr std::size_t kMaxLiveDestinations = 10'000;

  bool read_flows(const IsVip& is_vip);
  void read_sockets(const IsVip& is_vip);

  ByteDeltas growth_;
  Traffic traffic_;
  TimePoint due_{};
  TimePoint last_read_{};
  /// The original destinations of the unfinished flows in the last dump, or nothing if they are
  /// unknown. It includes all translated flows, because a connection can outlive its VIP, and the
  /// VIP can return.
  std::optional<std::set<Vip>> live_destinations_;
};

}  // namespace muster::lb
