#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "network/core/tunnel_plan.hpp"

namespace muster::network {

/// Accepts VXLAN packets only from cluster members, because VXLAN has no authentication, and keeps
/// containers from sending any under this node's address. The rules are in the nftables table
/// `muster_tunnel`, and also exempt the tunnel's packets from conntrack.
///
/// Not thread-safe. Errors are the kernel's error codes.
class TunnelGuard {
 public:
  /// Applies `plan`, and returns the number of tables changed. Without `verify`, does nothing if
  /// the plan's address, port and members are unchanged.
  Result<std::size_t> reconcile(netlink::Socket& socket, const TunnelPlan& plan, bool verify);

 private:
  std::string applied_comment_;  // identifies the rules; empty if unknown
  std::vector<IpAddress> applied_members_;
};

}  // namespace muster::network
