#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"

namespace muster::lb {

/// Converts one end of an inet_diag_sockid. Returns nothing for port 0. The ::ffff:a.b.c.d
/// addresses of dual-stack sockets become IPv4 addresses.
std::optional<Endpoint> diag_endpoint(std::uint8_t family, const void* address,
                                      std::uint16_t port_be);

/// A socket with a local port.
struct InetSocket {
  Port local_port;
  std::optional<Endpoint> remote = {};  // unset if the socket is not connected
  std::uint32_t inode = 0;              // 0 if no process owns the socket any more
  netlink::Bytes attributes = {};       // INET_DIAG_*
};

/// Calls `visit` for each socket in the calling thread's namespace that matches `protocol`
/// (IPPROTO_*) and `states` (a mask such as 1 << TCP_ESTABLISHED). `extensions` selects attributes,
/// such as 1 << (INET_DIAG_INFO - 1). Stops silently on errors.
void each_inet_socket(std::uint8_t protocol, std::uint32_t states, std::uint8_t extensions,
                      const std::function<void(const InetSocket&)>& visit);

/// A TCP socket with a peer.
struct TcpSocket {
  std::uint16_t local_port = 0;
  Endpoint remote;
  netlink::Bytes attributes;  // INET_DIAG_*
};

void each_tcp_socket(std::uint32_t states, std::uint8_t extensions,
                     const std::function<void(const TcpSocket&)>& visit);

}  // namespace muster::lb
