#pragma once

#include <cstddef>
#include <optional>
#include <set>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "network/core/node_file.hpp"
#include "network/core/tunnel_plan.hpp"

namespace muster::network {

/// The MAC addresses from which direct container traffic is accepted.
struct DirectSenders {
  std::set<Mac> macs;
  /// False while a node's daemon is unreachable. Its routes may still be direct, so addresses are
  /// then only added.
  bool is_complete = false;
  friend bool operator==(const DirectSenders&, const DirectSenders&) = default;
};

/// Accepts direct container traffic only from the MAC addresses of cluster members, as TunnelGuard
/// accepts VXLAN packets only from their IP addresses. Routers replace MAC addresses, so this is
/// possible only within a segment. The rules are in the nftables tables `muster_direct`.
///
/// Not thread-safe. Errors are the kernel's error codes.
class DirectGuard {
 public:
  /// Applies the filter to `node.direct_interface`, or removes it if `senders` is empty. Without
  /// `verify`, does nothing if `senders` is unchanged. Returns the number of tables changed.
  Result<std::size_t> reconcile(netlink::Socket& socket, const NodeFile& node,
                                const std::optional<DirectSenders>& senders, bool verify);

 private:
  std::optional<DirectSenders> applied_;
  std::set<Mac> accepted_;  // restores the tables after a firewall flush
};

}  // namespace muster::network
