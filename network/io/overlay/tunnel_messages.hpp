#pragma once

// The rtnetlink messages for the tunnel's entries. Internal to network/io.

#include <cstdint>

#include "base/io/rtnetlink.hpp"
#include "base/result.hpp"
#include "network/core/tunnel_plan.hpp"

namespace muster::network::tunnel {

/// Reads the kernel's entries into the lists of `out`.
Result<void> read_entries(netlink::Socket& socket, std::uint32_t index, TunnelPlan& out);

enum class Change : std::uint8_t { add, replace, remove };
/// Appends one message.
void write_route(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                 const TunnelRoute& route, Change change);

/// Returns false for a route that drops or rejects its packets.
inline bool forwards(const TunnelRoute& route) {
  return route.gateway || route.device != 0;
}

}  // namespace muster::network::tunnel
