#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "base/cluster_delta.hpp"
#include "base/io/task_group.hpp"
#include "cluster/core/external.hpp"
#include "daemon/config.hpp"
#include "daemon/lb/host_cache.hpp"
#include "lb/core/reserved_addresses.hpp"

namespace muster::daemon {

/// Collects the addresses that the load balancer must refuse as VIPs and cannot find in the cluster
/// state: configured servers, name servers, overlay networks and other nodes. Control thread only.
class AddressGuard {
 public:
  struct Hooks {
    std::function<std::shared_ptr<const std::vector<Member>>()> members;  // null without gossip
    std::function<void(lb::ReservedAddresses)> reserve;
    std::function<void()> replicate;  // sends External::take_own() to the other nodes
  };

  AddressGuard(const boost::asio::any_io_executor& control, const Config& config,
               cluster::External& external, Hooks hooks);

  /// Call it before the load balancer receives any task, and after the configuration or the
  /// system's name servers have changed.
  void reload(const std::vector<dns::Upstream>& system_name_servers);
  void spawn(TaskGroup& tasks);
  /// Takes every change of the cluster state.
  void note(const ClusterDelta& delta);

 private:
  boost::asio::awaitable<void> run();
  void count_claims(const Task& task, bool add);
  void report_own_addresses();
  void update_node_addresses();
  void reserve() const;

  boost::asio::any_io_executor control_;
  const Config& config_;
  cluster::External& external_;
  Hooks hooks_;
  HostCache hosts_;
  std::vector<config::Peer> peers_;
  std::vector<IpAddress> node_addresses_;    // of all gossip members
  std::map<IpAddress, std::size_t> claims_;  // the number of VIP labels with each address
};

}  // namespace muster::daemon
