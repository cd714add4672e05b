#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/io/host_cache.hpp"
#include "base/io/task_group.hpp"
#include "cluster/core/external.hpp"
#include "daemon/config.hpp"
#include "daemon/runtime.hpp"
#include "lb/core/reserved_addresses.hpp"

namespace muster::daemon {

class GossipModule;

/// Collects the addresses that the load balancer must refuse as VIPs and cannot find in the cluster
/// state: configured servers, name servers, overlay networks and other nodes. Control thread only.
class AddressGuard {
 public:
  using Reserve = std::function<void(lb::ReservedAddresses)>;

  AddressGuard(Runtime& runtime, cluster::External& external, GossipModule& gossip,
               Reserve reserve);

  /// Call it before the load balancer receives any task, and after the configuration or the
  /// system's name servers have changed.
  void reload(const std::vector<dns::Upstream>& system_name_servers);
  void start(TaskGroup& tasks);
  /// Takes every change of the cluster state.
  void record(const ClusterDelta& delta);

 private:
  void count_claims(const Task& task, bool add);
  void report_own_addresses();
  void update_node_addresses();
  void reserve() const;

  const Config& config_;
  cluster::External& external_;
  GossipModule& gossip_;
  Reserve reserve_;
  HostCache hosts_;
  std::vector<config::Peer> peers_;
  std::shared_ptr<const std::vector<Member>> members_;
  std::set<IpAddress> reported_;             // by members_
  std::vector<IpAddress> node_addresses_;    // of members_, including reported_
  std::map<IpAddress, std::size_t> claims_;  // the number of VIP labels with each address
};

}  // namespace muster::daemon
