#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "base/container_network.hpp"
#include "base/io/netlink.hpp"
#include "base/io/nft/table_watch.hpp"
#include "base/result.hpp"

namespace muster::network {

/// Monitors other processes' changes to the tunnel, its entries and the overlay's nftables tables.
class TunnelWatch {
 public:
  /// The netlink ports of the sockets whose changes are ignored.
  struct OwnPorts {
    std::uint32_t routes = 0;
    std::vector<std::uint32_t> tables;
  };
  static Result<TunnelWatch> open(const OwnPorts& own);

  /// These descriptors become readable when drain() has notifications to read.
  int routes() const noexcept { return routes_.fd(); }
  int tables() const noexcept { return tables_.fd(); }
  /// In order of urgency.
  enum class Change : std::uint8_t {
    none,
    other,   // any other route, link or address
    host,    // a container's link, a competing route or rule, forwarding or the host firewall
    tunnel,  // the tunnel or its entries; also if their notifications were lost
    tables,  // the overlay's tables; also if their notifications were lost
  };
  /// Reads the notifications and returns the most urgent change. `device` is the tunnel's index,
  /// and `uplink` that of the direct routes' interface, or 0.
  Change drain(std::uint32_t device, std::uint32_t uplink,
               const std::vector<ContainerNetwork>& networks);

 private:
  TunnelWatch(netlink::Socket routes, nft::TableWatch tables, std::uint32_t own_port)
      : routes_{std::move(routes)}, tables_{std::move(tables)}, own_port_{own_port} {}
  bool changes_tunnel(const netlink::Message& message, std::uint32_t device) const;

  netlink::Socket routes_;
  nft::TableWatch tables_;
  std::uint32_t own_port_;
};

}  // namespace muster::network
