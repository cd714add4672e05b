#pragma once

#include "base/io/netlink.hpp"
#include "network/core/container_dns.hpp"

namespace muster::network::cni {

/// Reads the node's resolv.conf for container_dns(). The name servers are included only if
/// `network` needs a fallback, and never those on the node itself. `routes` is a socket in the
/// node's namespace.
DnsSettings host_dns(netlink::Socket& routes, const NodeNetwork& network);

}  // namespace muster::network::cni
