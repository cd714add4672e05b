#pragma once

#include <optional>

#include "daemon/runtime.hpp"
#include "gossip/io/node.hpp"

namespace muster::daemon {

/// Restarts the daemon if its detected address has changed and the other nodes are unreachable. A
/// host may get its address only after the daemon has started. Control thread only.
class AddressWatcher {
 public:
  explicit AddressWatcher(Runtime& runtime) : runtime_{runtime} {}

  /// Call it if the configuration specifies no address. `current` is the detected one, if any.
  void enable(const std::optional<IpAddress>& current);
  /// Call it periodically. `alone` is true if this node knows no other live node.
  void poll(const gossip::Node& node, bool alone);

 private:
  void compare(const std::optional<IpAddress>& detected, bool from_peer_route);

  Runtime& runtime_;
  std::optional<IpAddress> current_;
  std::optional<IpAddress> last_detected_;
  bool alone_ = true;
  TimePoint next_check_ = TimePoint::max();
};

}  // namespace muster::daemon
