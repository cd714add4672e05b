#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"

/// The kernel's table of flows. Errors: what the kernel said.
namespace muster::conntrack {

enum class FlowEnd : std::uint8_t { source, destination };
/// One end of a flow, out of CTA_TUPLE_ORIG or _REPLY; none: of another protocol (IPPROTO_).
std::optional<Endpoint> flow_end(netlink::Bytes tuple, Family family, std::uint8_t protocol,
                                 FlowEnd which);

/// Hands each flow of `protocol` (IPPROTO_) in conntrack's table to `each`, with the attributes
/// that begin behind its nfgenmsg. Filtered by the kernel from 5.8 on.
Result<void> each_flow(netlink::Socket& socket, Family family, std::uint8_t protocol,
                       const std::function<void(netlink::Bytes)>& each);

/// By where a udp flow was sent, and the server that answers it: none if that cannot be said.
using IsStale = std::function<bool(const Endpoint& dialled, const std::optional<Endpoint>& server)>;
/// Forgets each udp flow that is stale, so that its next packet is translated anew: a client that
/// holds on to its socket would otherwise send to the same place for ever. tcp needs no such thing.
/// Returns how many flows went.
Result<std::size_t> forget_udp(netlink::Socket& socket, Family family, const IsStale& is_stale);

/// Deletes one flow, given the attributes that each_flow() passed for it. Fails with ENOENT if the
/// flow has ended meanwhile.
Result<void> delete_flow(netlink::Socket& socket, Family family, netlink::Bytes attributes);

}  // namespace muster::conntrack
