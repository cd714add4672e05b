#include "host/assigned_addresses.hpp"

#include <linux/netlink.h>

#include "base/io/rtnetlink.hpp"

namespace muster::host {

Result<AssignedAddresses> AssignedAddresses::read() {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  AssignedAddresses assigned{*std::move(socket)};
  for (const Family family : {Family::v4, Family::v6}) {
    const auto addresses = rtnl::addresses(assigned.socket_, family);
    if (!addresses) return addresses.error();
    for (const rtnl::Address& one : *addresses) assigned.interfaces_.emplace(one.address, one.link);
  }
  return assigned;
}

std::optional<std::uint32_t> AssignedAddresses::interface_of(const IpAddress& address) {
  const auto found = interfaces_.find(address);
  const bool listed = found != interfaces_.end();
  if (listed && address.is_v4()) return found->second;
  if (!rtnl::is_local(socket_, address)) return std::nullopt;
  return listed ? found->second : 0;
}

}  // namespace muster::host
