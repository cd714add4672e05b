#pragma once

#include "base/io/netlink.hpp"
#include "network/core/node_file.hpp"

namespace muster::network::policy_schema {

/// Appends the chains of `policy.egress_deny`, if it has entries, to a table that already has its
/// sets. They have their own hooks, because an audited packet must still pass the other checks.
void write_egress_rules(netlink::Writer& out, netlink::Socket& socket, const NodeFile& node,
                        Family family);

}  // namespace muster::network::policy_schema
