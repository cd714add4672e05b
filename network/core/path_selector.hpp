#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "network/core/direct_routes.hpp"

namespace muster::network {

/// Schedules probes along direct routes, and selects the direct path or the tunnel for each node.
///
/// A node starts in the tunnel. Its routes are probed in turn, and it becomes direct after
/// kRequiredResponses consecutive responses that cover all of them. A lost probe is repeated at
/// once. After two losses the node is back in the tunnel, and the next attempt waits twice as long
/// as the previous one.
class PathSelector {
 public:
  static constexpr std::size_t kRequiredResponses = 3;
  static constexpr unsigned kMaxLosses = 2;
  /// The caller calls take_due() at this interval, and reports a probe as lost after the timeout.
  static constexpr Duration kTick{250};
  static constexpr Duration kProbeTimeout{1'000};
  static constexpr std::size_t kMaxProbesPerTick = 16;
  /// A kernel sends only one ICMP error per second to each address.
  static constexpr Duration kMinInterval{1'000};
  /// The time in which all direct routes are probed. It grows by kTimePerRoute above 100 routes.
  static constexpr Duration kRound{5'000};
  static constexpr Duration kTimePerRoute{50};
  static constexpr Duration kFirstBackoff{5'000};
  /// Also the time after which a working path's backoff is reset.
  static constexpr Duration kMaxBackoff{600'000};

  /// Sets a node's direct routes; none removes the node. It starts again in the tunnel unless they
  /// differ only in their MTU. Returns true if they changed.
  bool set_routes(const IpAddress& node, std::vector<TunnelRoute> routes, TimePoint now);

  struct Probe {
    IpAddress node;
    TunnelRoute route;
    std::uint64_t id = 0;
  };
  /// Returns the probes to send now, at most one per node. Each needs a call of record().
  std::vector<Probe> take_due(TimePoint now);
  /// Returns true if the node's reason() changed.
  bool record(const Probe& probe, bool responded, TimePoint now);

  /// Returns `verified`, `probing` or `no_response`, or nothing for a node without direct routes.
  std::optional<PathReason> reason(const IpAddress& node) const;
  /// Returns the route that is probed next. After a loss, it is the route that failed.
  const TunnelRoute* next_route(const IpAddress& node) const;
  /// Returns all direct routes. Those that are not in use have kStandbyMetric.
  std::vector<TunnelRoute> routes() const;
  /// Returns how often probes have moved a node from a direct path to the tunnel.
  std::uint64_t fallbacks() const noexcept { return fallbacks_; }

 private:
  struct Path {
    std::vector<TunnelRoute> routes;
    PathReason reason = PathReason::probing;
    std::size_t next = 0;       // an index into `routes`
    std::size_t responses = 0;  // consecutive
    unsigned losses = 0;        // consecutive
    std::uint64_t pending = 0;  // the ID of the probe in flight, or 0
    Duration backoff = kFirstBackoff;
    TimePoint due{};
    TimePoint verified_at{};
  };
  void record_response(Path& path, TimePoint now) const;
  void record_loss(Path& path, TimePoint now);

  std::map<IpAddress, Path> paths_;
  std::size_t route_count_ = 0;
  std::uint64_t last_id_ = 0;
  std::uint64_t fallbacks_ = 0;
};

}  // namespace muster::network
