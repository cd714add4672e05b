#include "daemon/self_test/probes.hpp"

#include <array>
#include <cerrno>
#include <net/if_arp.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include <linux/filter.h>

#include "base/io/netlink.hpp"
#include "base/io/random.hpp"
#include "dns/io/sockets.hpp"

namespace muster::daemon::self_test {
namespace {

/// The kernel delivers a local packet during the system call that sends it, even on a busy host.
constexpr Duration kEchoTimeout{500};
/// A DNS response needs a worker thread, which may have to wait for a core.
constexpr Duration kQueryTimeout{1'500};
constexpr int kProbeBacklog = 8;

ErrorCode last_socket_error() {
  return netlink::errno_code(errno);
}

std::uint64_t random_nonce() {
  std::uint64_t nonce = 0;
  fill_random(&nonce, sizeof nonce);
  return nonce;
}

UniqueFd open_probe_socket(Family family, Protocol protocol) {
  const int type = protocol == Protocol::tcp ? SOCK_STREAM : SOCK_DGRAM;
  return UniqueFd{
      ::socket(family == Family::v4 ? AF_INET : AF_INET6, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
}

Result<UniqueFd> connect_to(const Endpoint& target, Protocol protocol) {
  UniqueFd socket = open_probe_socket(target.address.family(), protocol);
  if (!socket.valid()) return last_socket_error();
  // Closing with a reset leaves no socket in TIME_WAIT.
  const linger reset{1, 0};
  (void)::setsockopt(socket.get(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
  const dns::SocketAddress to = dns::to_socket_address(target.address, target.port);
  if (::connect(socket.get(), to.get(), to.size) != 0 && errno != EINPROGRESS) {
    return last_socket_error();
  }
  return socket;
}

/// Waits for `events` on `socket`. Also fails as soon as `client` has an error.
Result<void> wait_for(const UniqueFd& socket, short events, const UniqueFd& client,
                      Duration timeout = kEchoTimeout) {
  std::array<pollfd, 2> sockets{{{socket.get(), events, 0}, {client.get(), 0, 0}}};
  const int ready = ::poll(sockets.data(), sockets.size(), static_cast<int>(timeout.count()));
  if (ready < 0) return last_socket_error();
  int error = 0;
  socklen_t size = sizeof error;
  (void)::getsockopt(client.get(), SOL_SOCKET, SO_ERROR, &error, &size);
  if (error == 0 && (sockets[0].revents & events) == 0) error = ETIMEDOUT;
  return error == 0 ? Result<void>{} : netlink::errno_code(error);
}

/// Receives the nonce on `socket`, and stores the sender in `from`.
Result<void> expect_nonce(const UniqueFd& socket, const UniqueFd& client, std::uint64_t nonce,
                          dns::SocketAddress& from) {
  if (auto ready = wait_for(socket, POLLIN, client); !ready) return ready;
  std::uint64_t received = 0;
  from.size = sizeof from.storage;
  if (::recvfrom(socket.get(), &received, sizeof received, 0,
                 reinterpret_cast<sockaddr*>(&from.storage), &from.size) < 0) {
    return last_socket_error();
  }
  return received == nonce ? Result<void>{} : netlink::errno_code(EBADMSG);
}

bool accept_only_loopback(const UniqueFd& socket) {
  constexpr auto kHardwareType = static_cast<std::uint32_t>(SKF_AD_OFF + SKF_AD_HATYPE);
  std::array<sock_filter, 4> program{{{BPF_LD | BPF_W | BPF_ABS, 0, 0, kHardwareType},
                                      {BPF_JMP | BPF_JEQ | BPF_K, 0, 1, ARPHRD_LOOPBACK},
                                      {BPF_RET | BPF_K, 0, 0, 0xFFFFFFFF},
                                      {BPF_RET | BPF_K, 0, 0, 0}}};
  const sock_fprog filter{program.size(), program.data()};
  return ::setsockopt(socket.get(), SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0;
}

/// Discards late probes, and anything that a port scanner on this host has sent.
void discard_pending(const UniqueFd& socket, Protocol protocol) {
  constexpr int kMaxDiscarded = 1024;
  for (int i = 0; i < kMaxDiscarded; ++i) {
    const bool found =
        protocol == Protocol::tcp
            ? UniqueFd{::accept4(socket.get(), nullptr, nullptr, SOCK_CLOEXEC)}.valid()
            : ::recv(socket.get(), nullptr, 0, 0) >= 0;
    if (!found) return;
  }
}

}  // namespace

Result<ProbeBackend> ProbeBackend::open(const IpAddress& address, Protocol protocol) {
  UniqueFd socket = open_probe_socket(address.family(), protocol);
  dns::SocketAddress at = dns::to_socket_address(address, std::nullopt);
  if (!socket.valid() || !accept_only_loopback(socket) ||
      ::bind(socket.get(), at.get(), at.size) != 0 ||
      (protocol == Protocol::tcp && ::listen(socket.get(), kProbeBacklog) != 0) ||
      ::getsockname(socket.get(), reinterpret_cast<sockaddr*>(&at.storage), &at.size) != 0) {
    return last_socket_error();
  }
  // The port is at the same offset in both families.
  const auto port = Port::from(ntohs(reinterpret_cast<const sockaddr_in*>(at.get())->sin_port));
  return ProbeBackend{std::move(socket), {address, *port}, protocol};
}

Result<void> ProbeBackend::echo_through(const Endpoint& target) const {
  discard_pending(socket_, protocol_);
  UniqueFd accepted;  // outlives the client, whose reset closes both ends
  const auto client = connect_to(target, protocol_);
  if (!client) return client.error();
  if (protocol_ == Protocol::tcp) {
    if (auto connected = wait_for(*client, POLLOUT, *client); !connected) return connected;
    if (auto arrived = wait_for(socket_, POLLIN, *client); !arrived) return arrived;
    accepted = UniqueFd{::accept4(socket_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)};
    if (!accepted.valid()) return last_socket_error();
  }
  const UniqueFd& server = accepted.valid() ? accepted : socket_;
  const std::uint64_t nonce = random_nonce();
  if (::send(client->get(), &nonce, sizeof nonce, MSG_NOSIGNAL) < 0) return last_socket_error();
  dns::SocketAddress peer;
  if (auto received = expect_nonce(server, *client, nonce, peer); !received) return received;
  const sockaddr* const to = accepted.valid() ? nullptr : peer.get();
  if (::sendto(server.get(), &nonce, sizeof nonce, MSG_NOSIGNAL, to,
               to == nullptr ? 0 : peer.size) < 0) {
    return last_socket_error();
  }
  return expect_nonce(*client, *client, nonce, peer);
}

bool is_shortage(const ErrorCode& error) {
  return netlink::is_passing(error) || error.value() == EADDRNOTAVAIL;
}

Result<void> query_probe(const dns::LoopProbe& probe, const Endpoint& server,
                         const std::string& zone) {
  constexpr std::uint16_t kQueryId = 1;  // conntrack treats it like a client's query, unlike ID 0
  const auto name = dns::Name::parse(zone);
  const auto query = probe.make_query(name ? name->wire() : std::string_view{}, kQueryId,
                                      static_cast<std::uint16_t>(random_nonce()));
  const auto client = connect_to(server, Protocol::udp);
  if (!client) return client.error();
  if (::send(client->get(), query.data(), query.size(), 0) < 0) return last_socket_error();
  if (auto ready = wait_for(*client, POLLIN, *client, kQueryTimeout); !ready) return ready;
  std::array<std::byte, dns::kMinUdpSize> response{};
  const ssize_t size = ::recv(client->get(), response.data(), response.size(), 0);
  if (size < 0) return last_socket_error();
  const bool is_own =
      dns::LoopProbe::has_marker(std::span{response}.first(static_cast<std::size_t>(size)));
  return is_own ? Result<void>{} : netlink::errno_code(EBADMSG);
}

}  // namespace muster::daemon::self_test
