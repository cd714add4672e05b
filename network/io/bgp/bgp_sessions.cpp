#include "network/io/bgp/bgp_sessions.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <net/if.h>
#include <netinet/in.h>

#include <linux/sock_diag.h>

#include "base/io/rtnetlink.hpp"
#include "base/io/socket_diag.hpp"

namespace muster::network {
namespace {

constexpr std::uint16_t kBgpPort = 179;
constexpr std::uint32_t kEstablishedMask = 1U << 1;  // net/tcp_states.h

struct BgpConnection {
  IpAddress remote;
  std::uint32_t interface = 0;  // 0 unless the socket is bound to one
};

struct BgpSockets {
  std::vector<BgpConnection> connections;
  bool has_listener = false;
};

/// The kernel also completes the handshake for a process that hangs.
bool has_exchanged_data(netlink::Bytes attributes) {
  // tcpi_data_segs_in and tcpi_data_segs_out, which the C library's struct tcp_info does not have.
  constexpr std::size_t kDataSegmentsOffset = 152;
  std::array<std::uint32_t, 2> segments{};
  const netlink::Bytes info = netlink::find(attributes, INET_DIAG_INFO).value;
  if (info.size() < kDataSegmentsOffset + sizeof segments) return false;
  std::memcpy(segments.data(), info.data() + kDataSegmentsOffset, sizeof segments);
  return segments[0] > 0 && segments[1] > 0;
}

void add_bgp_socket(const netlink::Message& message, BgpSockets& found) {
  const auto header = message.fixed<inet_diag_msg>();
  if (!header) return;
  if ((1U << header->idiag_state) == diag::kListening) {
    found.has_listener = true;
  } else if (has_exchanged_data(message.attributes(sizeof(inet_diag_msg)))) {
    const netlink::Bytes remote{reinterpret_cast<const std::uint8_t*>(header->id.idiag_dst),
                                header->idiag_family == AF_INET ? 4U : 16U};
    found.connections.push_back({*rtnl::parse_address(remote), header->id.idiag_if});
  }
}

/// Unlike diag::each_socket(), lets the kernel filter by port, because a node can have hundreds of
/// thousands of connections.
Result<void> read_bgp_sockets(netlink::Socket& socket, Family family, BgpSockets& found) {
  for (const bool is_inbound : {true, false}) {
    inet_diag_req_v2 request{};
    request.sdiag_family = rtnl::address_family(family);
    request.sdiag_protocol = IPPROTO_TCP;
    request.idiag_ext = 1U << (INET_DIAG_INFO - 1);
    request.idiag_states = is_inbound ? kEstablishedMask | diag::kListening : kEstablishedMask;
    (is_inbound ? request.id.idiag_sport : request.id.idiag_dport) = htons(kBgpPort);
    netlink::Writer out;
    out.begin(SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), request);
    out.end();
    auto done = socket.request(
        out.bytes(), [&found](const netlink::Message& message) { add_bgp_socket(message, found); });
    if (!done) return done;
  }
  return {};
}

bool is_connected_to(const BgpSockets& sockets, const BgpPeer& peer) {
  return std::ranges::any_of(sockets.connections, [&peer](const BgpConnection& connection) {
    return connection.remote == peer.address &&
           (peer.interface.empty() ||
            connection.interface == ::if_nametoindex(peer.interface.c_str()));
  });
}

}  // namespace

Result<BgpSessions> read_bgp_sessions(const std::vector<BgpPeer>& peers) {
  auto socket = netlink::Socket::open(NETLINK_SOCK_DIAG);
  if (!socket) return socket.error();
  BgpSockets sockets;
  for (const Family family : {Family::v4, Family::v6}) {
    if (const auto done = read_bgp_sockets(*socket, family, sockets); !done) return done.error();
  }
  BgpSessions sessions{.has_listener = sockets.has_listener};
  for (const BgpPeer& peer : peers) {
    (is_connected_to(sockets, peer) ? sessions.up : sessions.down).push_back(peer);
  }
  return sessions;
}

}  // namespace muster::network
