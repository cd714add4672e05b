#pragma once

#include <cstdint>
#include <utility>

#include "base/io/netlink.hpp"
#include "base/result.hpp"

namespace muster::network {

/// Monitors other processes' changes to the tunnel, its entries and the overlay's nftables tables.
class TunnelWatch {
 public:
  /// `own_port` is the netlink port of the socket whose changes are ignored.
  static Result<TunnelWatch> open(std::uint32_t own_port);

  /// These descriptors become readable when drain() has notifications to read.
  int routes() const noexcept { return routes_.fd(); }
  int tables() const noexcept { return tables_.fd(); }
  /// In order of urgency.
  enum class Change : std::uint8_t {
    none,
    other,    // any other route, link, address or table
    host,     // a container's link, a routing rule, forwarding or the host firewall
    overlay,  // the tunnel or the overlay's tables; also if notifications were lost
  };
  /// Reads the notifications and returns the most urgent change. `device` is the tunnel's index,
  /// and `uplink` that of the direct routes' interface, or 0.
  Change drain(std::uint32_t device, std::uint32_t uplink);

 private:
  TunnelWatch(netlink::Socket routes, netlink::Socket tables, std::uint32_t own_port)
      : routes_{std::move(routes)}, tables_{std::move(tables)}, own_port_{own_port} {}
  bool changes_tunnel(const netlink::Message& message, std::uint32_t device) const;

  netlink::Socket routes_;
  netlink::Socket tables_;
  std::uint32_t own_port_;
};

}  // namespace muster::network
