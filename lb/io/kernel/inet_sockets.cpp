#include "lb/io/kernel/inet_sockets.hpp"

#include <algorithm>
#include <array>
#include <netinet/in.h>
#include <optional>

#include <linux/inet_diag.h>
#include <linux/sock_diag.h>

#include "lb/io/kernel/routes_message.hpp"

namespace muster::lb {

std::optional<Endpoint> diag_endpoint(std::uint8_t family, const void* address,
                                      std::uint16_t port_be) {
  constexpr std::array<std::uint8_t, 12> kMappedPrefix{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF};
  const auto port = Port::from(ntohs(port_be));
  if (!port) return std::nullopt;
  netlink::Bytes bytes{static_cast<const std::uint8_t*>(address), family == AF_INET ? 4U : 16U};
  if (family == AF_INET6 && std::ranges::equal(bytes.first(kMappedPrefix.size()), kMappedPrefix)) {
    bytes = bytes.subspan(kMappedPrefix.size());
  }
  return Endpoint{*routes::address_of(bytes), *port};
}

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
             .remote = diag_endpoint(family, diag->id.idiag_dst, diag->id.idiag_dport),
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
