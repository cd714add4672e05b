#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"

/// Access to the kernel's connection tracking table. Errors are the kernel's errno values.
namespace muster::conntrack {

enum class FlowEnd : std::uint8_t { source, destination };
/// Extracts an endpoint from a CTA_TUPLE_ORIG or CTA_TUPLE_REPLY attribute. Returns nothing unless
/// the tuple has the given `protocol` (an IPPROTO_* value).
std::optional<Endpoint> flow_end(netlink::Bytes tuple, Family family, std::uint8_t protocol,
                                 FlowEnd which);

struct TcpInfo {
  std::uint8_t state = 0;  // TCP_CONNTRACK_*
  bool has_missed_handshake = false;
  bool has_client_closed_first = false;
  bool has_unacknowledged_data = false;  // from the client
};
/// Reads the attributes of a flow. A flow without TCP state gives the defaults.
TcpInfo tcp_info(netlink::Bytes flow);

/// Calls `each` with the attributes (after the nfgenmsg) of every flow, or of every flow of
/// `protocol`. Kernels before Linux 5.8 do not filter, so `each` may also receive flows of other
/// protocols. Each call walks the kernel's whole hash table, even if it is empty.
Result<void> each_flow(netlink::Socket& socket, Family family, std::optional<std::uint8_t> protocol,
                       const std::function<void(netlink::Bytes)>& each);

/// Decides whether a UDP flow is stale, given its original destination and, if known, the server
/// that it was translated to.
using IsStale =
    std::function<bool(const Endpoint& destination, const std::optional<Endpoint>& server)>;
/// Deletes stale UDP flows, so that their next packet is translated again. A client that keeps its
/// socket would otherwise send to the same server forever. Returns the number of deleted flows.
Result<std::size_t> forget_udp(netlink::Socket& socket, Family family, const IsStale& is_stale);

/// Returns true if the kernel reports that it has no UDP flow with this tuple in either direction.
bool lacks_udp_flow(netlink::Socket& socket, const Endpoint& source, const Endpoint& destination);

/// Returns the attributes of the flow that has this tuple in either direction, or ENOENT.
Result<std::vector<std::uint8_t>> find_flow(netlink::Socket& socket, std::uint8_t protocol,
                                            const Endpoint& source, const Endpoint& destination);

/// Deletes one flow, given the attributes that each_flow() passed for it. Fails with ENOENT if the
/// flow has ended meanwhile.
Result<void> delete_flow(netlink::Socket& socket, Family family, netlink::Bytes attributes);

}  // namespace muster::conntrack
