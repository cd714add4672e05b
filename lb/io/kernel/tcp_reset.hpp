#pragma once

#include <cstddef>
#include <set>

#include "base/endpoint.hpp"
#include "base/result.hpp"

namespace muster::lb {

struct TcpResets {
  std::size_t sockets = 0;
  std::size_t flows = 0;
  ErrorCode error = {};  // the first failure; the remaining steps still ran
};

/// Resets the TCP connections to `servers` in the calling thread's network namespace, and blocks
/// while it reads the socket and conntrack tables.
///
/// It destroys the sockets at either end of such a connection, including those of clients that
/// connected through a VIP. That fails with EOPNOTSUPP without CONFIG_INET_DIAG_DESTROY.
///
/// The sockets of containers are out of reach. With `delete_flows`, their NAT entries are deleted,
/// so their next segment goes to the VIP's current backend, which responds with a reset.
TcpResets reset_tcp_connections(const std::set<Endpoint>& servers, bool delete_flows);

}  // namespace muster::lb
