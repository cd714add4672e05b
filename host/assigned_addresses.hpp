#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"

namespace muster::host {

/// The addresses of this host's interfaces. Unlike getifaddrs(3), reading them does not list the
/// interfaces, of which a node has one per container.
class AssignedAddresses {
 public:
  static Result<AssignedAddresses> read();

  /// Returns the index of the interface that has the address, or nothing if the address is not
  /// usable. An IPv6 address is unusable during duplicate address detection. The index is 0 for an
  /// address that is local only through a route, such as 127.0.0.2.
  std::optional<std::uint32_t> interface_of(const IpAddress& address);

 private:
  explicit AssignedAddresses(netlink::Socket socket) : socket_{std::move(socket)} {}

  netlink::Socket socket_;
  std::map<IpAddress, std::uint32_t> interfaces_;
};

}  // namespace muster::host
