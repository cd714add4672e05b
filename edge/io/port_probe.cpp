#include "edge/io/port_probe.hpp"

#include <cerrno>
#include <cstring>
#include <netinet/in.h>
#include <sys/socket.h>

#include "base/io/unique_fd.hpp"

namespace muster::edge {
namespace {

/// Returns the errno of socket(2) or bind(2), or 0.
int try_bind(const IpAddress& address, std::uint16_t port) {
  sockaddr_in v4{};
  sockaddr_in6 v6{};
  if (address.is_v4()) {
    v4.sin_family = AF_INET;
    v4.sin_port = htons(port);
    std::memcpy(&v4.sin_addr, address.octets().data(), sizeof v4.sin_addr);
  } else {
    v6.sin6_family = AF_INET6;
    v6.sin6_port = htons(port);
    std::memcpy(&v6.sin6_addr, address.octets().data(), sizeof v6.sin6_addr);
  }
  const UniqueFd fd{::socket(address.is_v4() ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  if (!fd.valid()) return errno;
  const int on = 1;
  (void)::setsockopt(fd.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (address.is_v6() && address.is_unspecified()) {
    (void)::setsockopt(fd.get(), IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
  }
  const int result = address.is_v4()
                         ? ::bind(fd.get(), reinterpret_cast<const sockaddr*>(&v4), sizeof v4)
                         : ::bind(fd.get(), reinterpret_cast<const sockaddr*>(&v6), sizeof v6);
  return result == 0 ? 0 : errno;
}

}  // namespace

std::optional<BindFailure> probe_bind(const IpAddress& address, std::optional<Port> port) {
  const int error = try_bind(address, port ? port->number() : std::uint16_t{0});
  if (error == EADDRINUSE && port) return BindFailure{true, "another process on this node uses it"};
  if (error == EADDRNOTAVAIL || error == EAFNOSUPPORT || error == EINVAL || error == ENODEV) {
    return BindFailure{false, "this node cannot listen on the address " + address.to_string()};
  }
  return std::nullopt;
}

}  // namespace muster::edge
