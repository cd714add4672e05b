#include "lb/io/bpf/sockets.hpp"

#include <bpf/bpf.h>
#include <cerrno>
#include <functional>
#include <netinet/in.h>
#include <optional>
#include <vector>

#include "base/io/socket_diag.hpp"
#include "lb/io/bpf/table.hpp"

namespace muster::lb::bpf {
namespace {

/// Sockets ended in one go; what is beyond is found by the next flush.
constexpr std::size_t kMaxStale = 100'000;

/// What connecting() in balance.bpf.c has noted about the socket.
std::optional<muster_bpf_peer> peer_of(const UniqueFd& dialled, const inet_diag_msg& socket) {
  const std::uint64_t cookie =
      std::uint64_t{socket.id.idiag_cookie[1]} << 32 | socket.id.idiag_cookie[0];
  muster_bpf_peer peer{};
  if (::bpf_map_lookup_elem(dialled.get(), &cookie, &peer) != 0) return std::nullopt;
  return peer;
}

using Which = std::function<bool(const muster_bpf_peer&)>;

Result<std::size_t> destroy_sockets(const UniqueFd& dialled, const Which& which) {
  auto socket = netlink::Socket::open(NETLINK_SOCK_DIAG);
  if (!socket) return socket.error();
  std::vector<inet_diag_msg> found;
  const auto done = diag::each_socket(IPPROTO_UDP, ~0U, 0, [&](const diag::InetSocket& one) {
    if (!one.remote || found.size() >= kMaxStale) return;
    const auto peer = peer_of(dialled, one.header);
    if (peer && which(*peer)) found.push_back(one.header);
  });
  // ENOENT means that the kernel lacks CONFIG_INET_UDP_DIAG.
  if (!done && done.error().value() == ENOENT) return netlink::errno_code(EOPNOTSUPP);
  if (!done) return done.error();
  std::size_t count = 0;
  for (const inet_diag_msg& one : found) {
    const auto gone = diag::destroy(*socket, IPPROTO_UDP, one);
    if (!gone && gone.error().value() != ENOENT) return gone.error();
    count += gone ? 1U : 0U;
  }
  return count;
}

}  // namespace

Result<std::size_t> destroy_stale_sockets(const Maps& maps, const StaleJudge& judge) {
  if (judge.keep().empty()) return std::size_t{0};
  return destroy_sockets(maps.dialled, [&judge](const muster_bpf_peer& peer) {
    const auto vip = decode(peer.vip);
    const auto backend = decode(peer.backend);
    return vip && backend && judge.is_stale(*vip, backend->endpoint);
  });
}

Result<std::size_t> destroy_all_sockets(const UniqueFd& dialled) {
  return destroy_sockets(dialled, [](const muster_bpf_peer&) { return true; });
}

}  // namespace muster::lb::bpf
