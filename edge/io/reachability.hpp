#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "edge/core/apps.hpp"

namespace muster::edge {

/// Finds the instances that HAProxy cannot connect to. HAProxy's retry counters select the
/// suspects, and a connection attempt confirms them. A working instance is never probed.
///
/// HAProxy's own health checks would also take out an app's last instance.
class ReachabilityCheck {
 public:
  explicit ReachabilityCheck(std::string stats_socket) : socket_{std::move(stats_socket)} {}

  /// Probes the suspects and the `unreachable` instances, and returns those that fail. Blocks for
  /// up to a few seconds.
  ConnectFailures run(std::set<Endpoint> unreachable);

 private:
  std::set<Endpoint> find_suspects();

  std::string socket_;
  std::map<std::string, std::uint64_t> failures_;  // by backend, as of the last run
};

}  // namespace muster::edge
