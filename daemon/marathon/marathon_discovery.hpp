#pragma once

#include <functional>
#include <vector>

#include "cluster/core/checks.hpp"
#include "daemon/runtime.hpp"
#include "marathon/core/discovery.hpp"
#include "marathon/io/discovered_clients.hpp"
#include "mesos/io/observer.hpp"

namespace muster::daemon {

class ClusterState;

/// Follows the Marathons that Mesos reports, on a node without `marathon.urls`, and withdraws their
/// results once it no longer updates them.
class MarathonDiscovery {
 public:
  struct Context {
    Runtime& runtime;
    const ClusterState& state;
    const mesos::Observer* observer;  // null if no masters are configured
    cluster::Checks& checks;
    std::function<void(cluster::Checks::Changes)> deliver;
  };
  struct Role {
    bool is_publisher = false;   // true without gossip
    bool is_configured = false;  // some member has `marathon.urls`
  };

  MarathonDiscovery(Context context, marathon::Client::Cluster cluster);

  /// Call this once a second, from a child of `tasks`.
  void poll(const Role& role, TaskGroup& tasks);

  marathon::DiscoveredClients& clients() noexcept { return clients_; }
  const marathon::DiscoveredClients& clients() const noexcept { return clients_; }

 private:
  marathon::Client::Cluster add_discovery_callbacks(marathon::Client::Cluster cluster) const;
  marathon::DiscoveredClients::Urls select_urls() const;
  void withdraw_stale_results(TimePoint now);
  bool is_master_local() const;

  Context context_;
  marathon::DiscoveredClients clients_;
  marathon::ResultExpiry expiry_;
};

}  // namespace muster::daemon
