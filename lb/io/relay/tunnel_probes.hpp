#pragma once

#include <set>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "base/time.hpp"

/// Probes of the tunnel of direct return. The tunnel carries no responses, so only the receiver
/// learns the result: its table records the probe's source in the set kProbeSet, and drops it.
namespace muster::lb::relay {

/// Sends one probe from the local address `self` to each of `nodes`, without blocking. A probe that
/// cannot be sent counts as lost.
void send_probes(const IpAddress& self, const std::vector<IpAddress>& nodes);

/// Returns the nodes whose probes have arrived within kProbeMilliseconds, and after `since`. Errors
/// are the kernel's.
Result<std::set<IpAddress>> read_probe_senders(netlink::Socket& netfilter, TimePoint since);

}  // namespace muster::lb::relay
