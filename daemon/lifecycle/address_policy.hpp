#pragma once

#include <cstdint>
#include <optional>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "daemon/lifecycle/restart_backoff.hpp"

namespace muster::daemon {

/// Decides when the daemon moves to another detected address. It performs no I/O, and outlives the
/// restarts that it requests, so that it can limit their rate.
class AddressPolicy {
 public:
  /// The delay before a move to the node's first address, or to one that replaces its address.
  static constexpr Duration kReplacementDelay{1'000};
  /// The delay before any other move. While DHCP or ifup briefly removes an address, the kernel
  /// routes through another interface or address family, and the node must not follow.
  static constexpr Duration kFallbackDelay{20'000};
  /// The interval of detections while the address is assigned. A detection may query DNS.
  static constexpr Duration kRecheckInterval{10'000};

  /// The address that the daemon uses.
  struct Current {
    std::optional<IpAddress> address;
    std::optional<std::uint32_t> interface;  // empty if the address is not assigned
    bool has_peers = false;                  // gossip reaches other nodes
  };
  /// The address that the routing table selects.
  struct Detected {
    IpAddress address;
    std::optional<std::uint32_t> interface;
    bool from_target = false;  // false: it is the source address of the default route
  };

  /// Call it at each check of the addresses. If it returns true, detect the address and call
  /// should_move().
  bool needs_detection(const Current& current, TimePoint now);
  /// Returns true if the daemon should restart at the detected address.
  bool should_move(const Current& current, const std::optional<Detected>& detected, TimePoint now);

  /// Returns true while a move waits for its delay.
  bool has_candidate() const noexcept { return candidate_.has_value(); }
  bool may_restart(TimePoint now) const { return backoff_.may_restart(now); }
  void record_restart(TimePoint now);

 private:
  Duration delay_for(const Current& current, const Detected& detected) const;

  std::optional<std::uint32_t> last_interface_;  // of the current address
  bool confirmed_ = false;  // the route to a master or seed has selected the current address
  std::optional<IpAddress> candidate_;
  TimePoint candidate_since_{};
  TimePoint next_recheck_{};
  RestartBackoff backoff_;
};

}  // namespace muster::daemon
