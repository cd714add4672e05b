#include "base/io/socket_diag.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <netinet/in.h>

#include <linux/sock_diag.h>

#include "base/io/rtnetlink.hpp"

namespace muster::diag {
namespace {

std::optional<Endpoint> socket_end(std::uint8_t family, const void* address,
                                   std::uint16_t port_be) {
  constexpr std::array<std::uint8_t, 12> kMappedPrefix{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF};
  netlink::Bytes bytes{static_cast<const std::uint8_t*>(address), family == AF_INET ? 4U : 16U};
  if (family == AF_INET6 && std::ranges::equal(bytes.first(kMappedPrefix.size()), kMappedPrefix)) {
    bytes = bytes.subspan(kMappedPrefix.size());
  }
  const auto port = Port::from(ntohs(port_be));
  if (!port) return std::nullopt;
  return Endpoint{*rtnl::parse_address(bytes), *port};
}

}  // namespace

Result<void> each_socket(std::uint8_t protocol, std::uint32_t states, std::uint8_t extensions,
                         const std::function<void(const InetSocket&)>& visit) {
  auto socket = netlink::Socket::open(NETLINK_SOCK_DIAG);
  if (!socket) return socket.error();
  for (const std::uint8_t family : {std::uint8_t{AF_INET}, std::uint8_t{AF_INET6}}) {
    netlink::Writer out;
    out.begin(SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_DUMP, socket->next_sequence(),
              inet_diag_req_v2{family, protocol, extensions, 0, states, {}});
    out.end();
    auto done = socket->request(out.bytes(), [&](const netlink::Message& message) {
      const auto header = message.fixed<inet_diag_msg>();
      if (!header) return;
      const auto local = socket_end(family, header->id.idiag_src, header->id.idiag_sport);
      if (!local) return;
      visit({*local, socket_end(family, header->id.idiag_dst, header->id.idiag_dport), *header,
             message.attributes(sizeof(inet_diag_msg))});
    });
    if (!done && done.error().value() != EINTR) return done;
  }
  return {};
}

Result<void> destroy(netlink::Socket& diagnosis, std::uint8_t protocol,
                     const inet_diag_msg& header) {
  netlink::Writer out;
  out.begin(SOCK_DESTROY, NLM_F_REQUEST | NLM_F_ACK, diagnosis.next_sequence(),
            inet_diag_req_v2{header.idiag_family, protocol, 0, 0, ~0U, header.id});
  out.end();
  return diagnosis.transact(out.bytes());
}

}  // namespace muster::diag
