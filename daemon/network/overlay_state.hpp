#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/member.hpp"
#include "cluster/core/subnets.hpp"
#include "daemon/config.hpp"
#include "daemon/network/direct_routing.hpp"
#include "daemon/network/overlay_firewall.hpp"
#include "lb/core/forward.hpp"
#include "network/io/overlay/overlay.hpp"
#include "network/io/overlay/pmtu_prober.hpp"

namespace muster::daemon {

/// A running container whose address is not in a current subnet of this node.
struct StaleContainer {
  IpAddress address;
  std::string id;
  bool reachable = false;  // its previous range is still routed
};

struct AddressPool {
  std::size_t size = 0;
  unsigned used = 0;
};

/// Everything that this node knows about the overlay, and the values that follow from it.
/// NetworkModule updates it; the status, problems and metrics only read it.
struct OverlayState {
  const Config& config;
  cluster::Subnets subnets;  // the replicated allocations
  network::PmtuProber prober;
  DirectRouting direct;
  std::unique_ptr<network::Overlay> overlay = {};  // null until a network is configured
  std::vector<ContainerNetwork> previous = {};     // see network/core/previous_ranges.hpp
  cluster::SubnetMap own_allocations = {};         // this node's part of `subnets`
  std::uint32_t link_mtu = 0;
  bool has_node_address = true;                        // a local interface has the node's address
  std::map<std::string, unsigned> announced_use = {};  // address counts, by network

  std::map<IpAddress, cluster::NetworkPart> announcements = {};  // of live members
  std::vector<std::string> unconfigured = {};      // live members that configure no network
  std::map<IpAddress, TimePoint> down_since = {};  // participants whose host is down

  OverlayFirewall firewall = {};
  std::vector<network::PathProblem> agent_problems = {};
  std::string dns_error = {};
  std::string disk_error = {};
  std::string adoption_error = {};

  /// Call it after `subnets` has changed.
  void find_own_allocations();
  void read_announcements(const std::vector<Member>& members);
  /// Updates the announced address counts in steps, because every change is gossiped to all nodes.
  void update_used_counts();
  /// Derives `previous` from the latest contents of node.json.
  void update_previous_ranges(const network::NodeFile& last);

  bool is_configured() const { return !config.networks.all.empty(); }
  std::uint32_t tunnel_mtu() const;
  /// Returns the configured networks and the previous ranges, without IPv6 if the MTU is too small.
  std::vector<ContainerNetwork> active_networks() const;
  /// Returns this node's subnets, oldest first, so that the gateway stays the same.
  std::vector<Prefix> own_subnets(const ContainerNetwork& network) const;
  /// Returns the subnets of all nodes, each with the name of the network whose range contains it.
  std::vector<network::OwnedSubnet> routed_subnets(
      const std::vector<ContainerNetwork>& networks) const;
  /// Returns the addresses that muster-cni allocates in this node's subnets.
  AddressPool cni_pool(const ContainerNetwork& network) const;
  /// Returns Docker's half of this node's first subnet, which is empty without `docker`.
  AddressPool docker_pool(const ContainerNetwork& network) const;
  bool may_have_containers_in(const Prefix& range) const;
  bool is_draining(const ContainerNetwork& network) const;
  std::vector<StaleContainer> stale_containers() const;
  cluster::NetworkPart own_announcement() const;
  network::NodeFile node_file(std::uint32_t mtu) const;
  /// Returns the traffic that a host firewall must accept.
  lb::forward::OverlayTraffic traffic() const;
};

}  // namespace muster::daemon
