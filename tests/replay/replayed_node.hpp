#pragma once

#include <set>
#include <string>

#include "base/io/task_group.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/marathon/marathon_module.hpp"
#include "daemon/mesos/mesos_module.hpp"
#include "daemon/state/cluster_state.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::testing::replay {

/// The daemon's modules from the Mesos and Marathon clients to the VIP table. It has no kernel
/// driver and no peers.
class ReplayedNode {
 public:
  explicit ReplayedNode(daemon::Runtime& runtime);
  ReplayedNode(const ReplayedNode&) = delete;
  ReplayedNode& operator=(const ReplayedNode&) = delete;
  ~ReplayedNode() = default;

  void start();
  /// Call this on the control executor, and let the modules' loops end before the node is
  /// destroyed.
  void stop() { tasks_.stop(); }
  /// Does what gossip would do if the host at `address` ran a daemon.
  void add_live_host(const IpAddress& address);
  /// Returns the addresses that receive new connections to a VIP such as "web.marathon:80".
  std::set<std::string> backends(const std::string& vip) const;

 private:
  void deliver(const ClusterDelta& delta);

  daemon::Runtime& runtime_;
  daemon::ClusterState state_;
  daemon::GossipModule gossip_{runtime_, state_};
  daemon::MesosModule mesos_{runtime_, state_, gossip_};
  daemon::MarathonModule marathon_{runtime_, state_, gossip_, mesos_.observer()};
  lb::VipTable vips_;
  TaskGroup tasks_{runtime_.control()};
};

}  // namespace muster::testing::replay
