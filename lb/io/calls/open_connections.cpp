#include "lb/io/calls/open_connections.hpp"

#include <algorithm>
#include <chrono>
#include <netinet/in.h>
#include <set>
#include <utility>

#include <boost/asio/post.hpp>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "base/io/exceptions.hpp"
#include "base/io/local_addresses.hpp"
#include "base/io/netlink.hpp"
#include "base/io/socket_diag.hpp"
#include "lb/io/kernel/conntrack.hpp"

namespace muster::lb {
namespace {

namespace asio = boost::asio;

constexpr int kReadPauseFactor = 20;  // the pause is this multiple of the last read's duration
/// Queries and the daemon's shutdown wait only a few seconds.
constexpr Duration kMaxReadPause{2'000};

/// The TCP states in which one side may still send, from the kernel's net/tcp_states.h.
constexpr std::uint32_t kTcpEstablished = 1;
constexpr std::uint32_t kTcpSynSent = 2;
constexpr std::uint32_t kTcpFinWait1 = 4;
constexpr std::uint32_t kTcpFinWait2 = 5;
constexpr std::uint32_t kTcpCloseWait = 8;
constexpr std::uint32_t kTcpLastAck = 9;
constexpr std::uint32_t kSendingStates = 1U << kTcpEstablished | 1U << kTcpSynSent |
                                         1U << kTcpFinWait1 | 1U << kTcpFinWait2 |
                                         1U << kTcpCloseWait | 1U << kTcpLastAck;

bool is_open_flow(netlink::Bytes attributes) {
  const std::uint8_t state = conntrack::tcp_info(attributes).state;
  return state >= TCP_CONNTRACK_SYN_SENT && state <= TCP_CONNTRACK_LAST_ACK;
}

void count_for_published_ports(const PublishedPorts& ports, OpenConnections& open) {
  const auto own = local_addresses();
  for (const auto& [port, container] : ports) {
    const auto found = open.find(container);
    if (port.protocol != Protocol::tcp || found == open.end()) continue;
    const std::size_t outgoing = found->second.outgoing;
    for (const IpAddress& address : own) {
      const Endpoint local{address, port.endpoint.port};
      if (address == port.endpoint.address || (port.endpoint.address.is_unspecified() &&
                                               address.is_v4() == container.address.is_v4())) {
        open[local].outgoing += outgoing;
      }
    }
  }
}

}  // namespace

OpenConnections read_open_connections() {
  OpenConnections open;
  const auto own = local_addresses();
  const auto is_own = [&own](const Endpoint& at) {
    return std::ranges::find(own, at.address) != own.end();
  };
  std::set<std::pair<Endpoint, std::uint16_t>> tracked;  // destination and client port
  const auto count_flow = [&](netlink::Bytes attributes, Family family) {
    if (!is_open_flow(attributes)) return;
    const netlink::Bytes original = netlink::find(attributes, CTA_TUPLE_ORIG).value;
    const netlink::Bytes reply = netlink::find(attributes, CTA_TUPLE_REPLY).value;
    const auto client = flow_end(original, family, IPPROTO_TCP, FlowEnd::source);
    const auto dialed = flow_end(original, family, IPPROTO_TCP, FlowEnd::destination);
    const auto server = flow_end(reply, family, IPPROTO_TCP, FlowEnd::source);
    if (!client || !dialed || !server) return;
    tracked.emplace(*server, client->port.number());
    const bool is_incoming = is_own(*dialed) && !is_own(*client);
    ConnectionCount& count = open[is_incoming ? *dialed : *server];
    ++(is_incoming ? count.incoming : count.outgoing);
  };
  if (auto socket = netlink::Socket::open(NETLINK_NETFILTER)) {
    for (const Family family : {Family::v4, Family::v6}) {
      (void)each_flow(*socket, family, IPPROTO_TCP,
                      [&](netlink::Bytes attributes) { count_flow(attributes, family); });
    }
  }
  (void)diag::each_socket(IPPROTO_TCP, kSendingStates, 0, [&](const diag::InetSocket& socket) {
    if (!socket.remote || tracked.contains({*socket.remote, socket.local.port.number()})) return;
    ++open[*socket.remote].outgoing;
  });
  return open;
}

void ConnectionReader::read(Done done) {
  waiting_.push_back(std::move(done));
  if (std::exchange(reading_, true)) return;
  timer_.expires_at(std::max(due_, Clock::now()));
  timer_.async_wait([self = shared_from_this()](const ErrorCode& error) {
    if (!error) self->begin();
  });
}

void ConnectionReader::begin() {
  // Later requests wait for the next read, because this one may miss their connections.
  asio::post(pool_, [self = shared_from_this(), waiting = std::exchange(waiting_, {})]() mutable {
    const TimePoint started = Clock::now();
    OpenConnections counts = read_open_connections();
    if (self->read_ports_) count_for_published_ports(self->read_ports_(), counts);
    auto open = std::make_shared<const OpenConnections>(std::move(counts));
    const auto elapsed = std::chrono::ceil<Duration>(Clock::now() - started);
    asio::post(self->control_,
               [self, waiting = std::move(waiting), open = std::move(open), elapsed] {
                 self->due_ = Clock::now() + std::min(elapsed * kReadPauseFactor, kMaxReadPause);
                 self->reading_ = false;
                 for (const Done& done : waiting) {
                   run_isolated("a request for open connections", [&] { done(*open); });
                 }
                 if (!self->waiting_.empty()) {
                   Done next = std::move(self->waiting_.back());
                   self->waiting_.pop_back();
                   self->read(std::move(next));
                 }
               });
  });
}

}  // namespace muster::lb
