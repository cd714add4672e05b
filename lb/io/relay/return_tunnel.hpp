#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/io/netlink.hpp"
#include "base/io/vxlan/next_hops.hpp"
#include "base/result.hpp"

namespace muster::lb::relay {

/// The address on the tunnel device that leads to each other node.
using NextHopMap = std::map<IpAddress, IpAddress>;

/// Returns the next hop of `family` that leads to the same node as `hop`, which is IPv4.
IpAddress hop_in_family(const IpAddress& hop, Family family);

/// Maintains the VXLAN device of direct return. Each other node has a next hop in
/// 169.254.112.0/20, and one in fd6d:7573:7465::/112. Both have a meaning only on this node.
///
/// Not thread-safe. Errors are the kernel's.
class ReturnTunnel {
 public:
  explicit ReturnTunnel(netlink::Socket socket) : socket_{std::move(socket)} {}

  /// Takes over the next hops of a previous run, because its maps refer to them. Returns their
  /// nodes, or nothing if the device does not exist.
  std::optional<std::set<IpAddress>> adopt();
  /// Gives each node a next hop, and frees those of all others. Changes nothing in the kernel.
  const NextHopMap& assign(const std::set<IpAddress>& nodes);

  /// Creates or repairs the device, and reads its entries.
  Result<void> verify(const IpAddress& self, std::uint32_t mtu);
  bool is_verified() const noexcept { return index_ != 0; }
  /// Adds the route to the IPv6 next hops, or with `is_wanted` false stops using them. Needs a
  /// successful verify().
  Result<void> configure_ipv6(bool is_wanted);
  /// These two apply the last assign(), and need a successful verify().
  Result<void> add_next_hops();
  Result<void> remove_stale_next_hops();

  netlink::Socket& socket() noexcept { return socket_; }

 private:
  Result<void> configure_ipv4(std::uint32_t index);
  vxlan::NextHops wanted_entries() const;
  Result<void> send(netlink::Writer& out, std::size_t messages);

  netlink::Socket socket_;
  std::uint32_t index_ = 0;  // 0 while the kernel's state is unknown
  bool has_ipv6_ = false;
  NextHopMap next_hops_;
  vxlan::NextHops applied_;
};

}  // namespace muster::lb::relay
