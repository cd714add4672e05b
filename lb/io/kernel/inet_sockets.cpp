#include "lb/io/kernel/inet_sockets.hpp"

#include <cstring>
#include <netinet/in.h>
#include <optional>

#include <linux/inet_diag.h>
#include <linux/sock_diag.h>

namespace muster::lb {
namespace {

std::optional<Endpoint> remote_of(const inet_diag_msg& socket) {
  const auto port = Port::from(ntohs(socket.id.idiag_dport));
  if (!port) return std::nullopt;
  const auto* bytes = reinterpret_cast<const std::uint8_t*>(socket.id.idiag_dst);
  in6_addr address{};
  std::memcpy(&address, bytes, sizeof address);
  // Dual-stack sockets represent IPv4 peers as ::ffff:10.0.0.1.
  const bool mapped = socket.idiag_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&address);
  if (socket.idiag_family == AF_INET || mapped) {
    IpAddress::V4 v4{};
    std::memcpy(v4.data(), bytes + (mapped ? sizeof address - v4.size() : 0), v4.size());
    return Endpoint{IpAddress{v4}, *port};
  }
  IpAddress::V6 v6{};
  std::memcpy(v6.data(), bytes, v6.size());
  return Endpoint{IpAddress{v6}, *port};
}

}  // namespace

void each_inet_socket(std::uint8_t protocol, std::uint32_t states, std::uint8_t extensions,
                      const std::function<void(const InetSocket&)>& visit) {
  auto socket = netlink::Socket::open(NETLINK_SOCK_DIAG);
  if (!socket) return;
  for (const std::uint8_t family : {std::uint8_t{AF_INET}, std::uint8_t{AF_INET6}}) {
    inet_diag_req_v2 request{};
    request.sdiag_family = family;
    request.sdiag_protocol = protocol;
    request.idiag_ext = extensions;
    request.idiag_states = states;
    netlink::Writer out;
    out.begin(SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_DUMP, socket->next_sequence(), request);
    out.end();
    const auto done = socket->request(out.bytes(), [&](const netlink::Message& message) {
      const auto diag = message.fixed<inet_diag_msg>();
      const auto port = diag ? Port::from(ntohs(diag->id.idiag_sport)) : std::nullopt;
      if (!port) return;
      visit({.local_port = *port,
             .remote = remote_of(*diag),
             .inode = diag->idiag_inode,
             .attributes = message.attributes(sizeof(inet_diag_msg))});
    });
    if (!done) return;
  }
}

void each_tcp_socket(std::uint32_t states, std::uint8_t extensions,
                     const std::function<void(const TcpSocket&)>& visit) {
  each_inet_socket(IPPROTO_TCP, states, extensions, [&visit](const InetSocket& socket) {
    if (!socket.remote) return;
    visit({socket.local_port.number(), *socket.remote, socket.attributes});
  });
}

}  // namespace muster::lb
