#pragma once

#include "base/io/netlink.hpp"
#include "lb/core/calls.hpp"

namespace muster::lb {

/// Reads the conntrack entries for the VIPs in `book`, in the calling thread's network namespace.
/// Returns an empty or partial result if conntrack cannot be read.
Flows read_flows(const AddressBook& book);

/// Returns how long conntrack keeps a UDP flow that has not become a stream: muster's timeout
/// policy if there is one, or else the host's setting. `socket` is a netfilter socket.
double udp_retention_seconds(netlink::Socket& socket);

}  // namespace muster::lb
