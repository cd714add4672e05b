#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include <linux/inet_diag.h>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"

/// Lists and destroys the sockets of the calling thread's network namespace.
namespace muster::diag {

/// Masks of the states in net/tcp_states.h. An unconnected UDP socket is closed.
inline constexpr std::uint32_t kListening = 1U << 10;
inline constexpr std::uint32_t kClosed = 1U << 7;

/// A socket with a local port. The ::ffff:a.b.c.d addresses of dual-stack sockets become IPv4.
struct InetSocket {
  Endpoint local;
  std::optional<Endpoint> remote;  // empty if the socket is not connected
  inet_diag_msg header;
  netlink::Bytes attributes;  // INET_DIAG_*; valid only during the visit
};

/// Calls `visit` for each socket of both families that matches `protocol` (IPPROTO_*) and `states`.
/// `extensions` selects attributes, such as 1 << (INET_DIAG_INFO - 1).
Result<void> each_socket(std::uint8_t protocol, std::uint32_t states, std::uint8_t extensions,
                         const std::function<void(const InetSocket&)>& visit);

/// Aborts a socket. Its header has a cookie, so a newer socket with the same addresses is safe.
/// `diagnosis` is a NETLINK_SOCK_DIAG socket.
Result<void> destroy(netlink::Socket& diagnosis, std::uint8_t protocol,
                     const inet_diag_msg& header);

}  // namespace muster::diag
