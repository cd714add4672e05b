#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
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
  static Result<TunnelGuard> open();

  /// Applies `plan`, and returns the number of changes. With `verify`, rereads the kernel's table
  /// first.
  Result<std::size_t> reconcile(const TunnelPlan& plan, bool verify);
  /// Deletes the table. Returns the number of tables deleted.
  Result<std::size_t> remove();

 private:
  struct Applied {
    std::string comment;  // identifies the rules
    std::vector<IpAddress> members;
  };
  explicit TunnelGuard(netlink::Socket socket) : socket_{std::move(socket)} {}
  /// Reads the kernel's table into `applied_`, which stays empty if the table is missing or
  /// outdated.
  Result<void> read(const TunnelPlan& plan);
  Result<void> replace(const TunnelPlan& plan);

  netlink::Socket socket_;
  std::optional<Applied> applied_;  // empty if unknown
};

}  // namespace muster::network
