#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/endpoint.hpp"

namespace muster::edge {

/// Why HAProxy could not listen on an address.
struct BindFailure {
  bool in_use = false;  // otherwise, the address itself is unusable
  std::string reason;
};

/// Queries about this node that return immediately. Everything that can block is a Scheduler::Step.
struct NodeProbes {
  /// Tests whether HAProxy could listen. Without a port, tests only the address.
  std::function<std::optional<BindFailure>(const IpAddress&, std::optional<Port>)> bind;
  /// These return false only if it is certain that no process listens on the socket.
  std::function<bool()> has_stats_socket;
  std::function<bool()> has_master_socket;
  /// Returns true if the service manager has tried to start HAProxy since the last call.
  std::function<bool()> consume_start_attempts;
  /// Returns true at the time of day for reloads that can wait.
  std::function<bool()> is_quiet_hour;
};

}  // namespace muster::edge
