#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "network/core/node_file.hpp"
#include "network/core/tunnel_plan.hpp"

namespace muster::network {

inline constexpr const char* kDirectTable = "muster_direct";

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
  static Result<DirectGuard> open();

  /// Applies the filter to `node.direct_interface`, or removes it if `senders` is empty. With
  /// `verify`, rereads the kernel's tables first. Returns the number of tables changed.
  Result<std::size_t> reconcile(const NodeFile& node, const std::optional<DirectSenders>& senders,
                                bool verify);

 private:
  struct TableState {
    bool is_current = false;  // the table exists and has the right rules
    std::set<Mac> macs;
  };
  explicit DirectGuard(netlink::Socket socket) : socket_{std::move(socket)} {}
  Result<TableState> read(const NodeFile& node, Family family);
  Result<std::size_t> reconcile_table(const NodeFile& node, Family family,
                                      const DirectSenders& senders);

  netlink::Socket socket_;
  std::optional<DirectSenders> applied_;
  std::set<Mac> accepted_;  // restores the tables after a firewall flush
};

}  // namespace muster::network
