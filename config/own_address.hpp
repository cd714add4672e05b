#pragma once

#include <vector>

#include "base/endpoint.hpp"
#include "config/config.hpp"
#include "host/own_address.hpp"

namespace muster::config {

/// Returns the hosts whose route determines this node's address, in order of preference: the gossip
/// seeds, then the masters. Within each group, IP addresses come before host names.
std::vector<host::RouteTarget> route_targets(const Config&);

/// Fills in node.found unless node.address is set. Can block for host::kLookupTimeout. Throws
/// ConfigError if the detected address causes a port conflict.
Config with_own_address(Config);

/// Like with_own_address(), for a daemon that does not serve DNS yet. It bypasses the system
/// resolver, which may be this daemon. `queries_wait` is true if the previous run's DNS sockets are
/// still open; lookups then time out before the clients of those sockets do.
Config with_own_address_at_start(Config, bool queries_wait);

/// Throws ConfigError if two listeners have the same port at one of the node's addresses.
void check_address_conflicts(const Config&);

/// Returns the addresses that a listener binds, each with its first port. A listener without an
/// address binds the node's addresses, or loopback if the node has none.
std::vector<Endpoint> endpoints_of(const Listener&, const Config::Node&);

/// Returns the addresses that gossip binds, at least one.
std::vector<Endpoint> gossip_listen(const Config&);

/// Returns the address at which a local client reaches the daemon's HTTP API.
Endpoint http_address(const Config&);

}  // namespace muster::config
