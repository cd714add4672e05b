#pragma once

#include <cstddef>
#include <string_view>

#include "base/result.hpp"
#include "lb/core/forward.hpp"

namespace muster::lb {

/// Maintains the nftables tables `TABLE_outside`, which masquerade connections from clients outside
/// the cluster to VIPs. A backend on another node would otherwise respond past this node, which
/// translated the connection. The rules match the connection's original destination, so they work
/// with every driver. The tables also set kMidStreamMark.
///
/// They also drop other hosts' new connections to the restricted VIPs, because the rules of
/// `lb.forward_accept` keep the host's firewall from doing so.
///
/// Removes the tables if they have no rules. Returns the number of tables changed. Blocks on the
/// kernel; errors are the kernel's.
Result<std::size_t> reconcile_outside_clients(std::string_view table,
                                              const forward::OutsideClients& outside);

}  // namespace muster::lb
