#pragma once

#include <netinet/in.h>
#include <sys/socket.h>

#include "base/io/unique_fd.hpp"
#include "base/result.hpp"

namespace muster {

/// Lets the socket bind an address that the host does not have yet, for example before a DHCP lease
/// arrives. Linux accepts the IPv4 option for both address families (ip(7), IP_FREEBIND).
inline ErrorCode allow_free_bind(int socket) noexcept {
  const int on = 1;
  return ::setsockopt(socket, IPPROTO_IP, IP_FREEBIND, &on, sizeof on) == 0 ? ErrorCode{}
                                                                            : errno_code();
}

}  // namespace muster
