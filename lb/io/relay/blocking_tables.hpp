#pragma once

#include <vector>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"

/// The forms of the table `muster_return` that relay nothing.
namespace muster::lb::relay {

/// Appends the table of hold_packets_if_flushed().
void write_holding_table(netlink::Writer& out, netlink::Socket& socket, Family family,
                         const std::vector<IpAddress>& addresses);
/// Appends the IPv6 table of a node that relays only IPv4. It drops all packets from the tunnel.
void write_ipv6_blocking_table(netlink::Writer& out, netlink::Socket& socket);

}  // namespace muster::lb::relay
