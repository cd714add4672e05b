#include "daemon/queries/open_connections.hpp"

#include <algorithm>
#include <chrono>
#include <netinet/in.h>
#include <set>
#include <utility>

#include <boost/asio/post.hpp>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "base/io/netlink.hpp"
#include "dns/io/sockets.hpp"
#include "lb/io/kernel/conntrack.hpp"
#include "lb/io/kernel/inet_sockets.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;

constexpr int kPause = 20;  // times what the last reading took
/// Whoever asks has some seconds of patience, and so has whoever stops the daemon meanwhile.
constexpr Duration kLongestPause{2'000};

/// Of the kernel's enum in net/tcp_states.h, which no header of the C library goes with: all in
/// which one side may still send.
constexpr std::uint32_t kEstablished = 1;
constexpr std::uint32_t kSynSent = 2;
constexpr std::uint32_t kFinWait1 = 4;
constexpr std::uint32_t kFinWait2 = 5;
constexpr std::uint32_t kCloseWait = 8;
constexpr std::uint32_t kLastAck = 9;
constexpr std::uint32_t kOpenSockets = 1U << kEstablished | 1U << kSynSent | 1U << kFinWait1 |
                                       1U << kFinWait2 | 1U << kCloseWait | 1U << kLastAck;

bool is_open(netlink::Bytes attributes) {
  const netlink::Bytes info = netlink::find(attributes, CTA_PROTOINFO).value;
  const netlink::Bytes tcp = netlink::find(info, CTA_PROTOINFO_TCP).value;
  const auto state = netlink::find(tcp, CTA_PROTOINFO_TCP_STATE).u8().value_or(0);
  return state >= TCP_CONNTRACK_SYN_SENT && state <= TCP_CONNTRACK_LAST_ACK;
}

}  // namespace

OpenConnections read_open_connections() {
  OpenConnections open;
  const auto own = dns::local_addresses();
  const auto is_own = [&own](const Endpoint& at) {
    return std::ranges::find(own, at.address) != own.end();
  };
  std::set<std::pair<Endpoint, std::uint16_t>> tracked;  // by where to, and the client's port
  const auto count_flow = [&](netlink::Bytes attributes, Family family) {
    if (!is_open(attributes)) return;
    const netlink::Bytes original = netlink::find(attributes, CTA_TUPLE_ORIG).value;
    const netlink::Bytes reply = netlink::find(attributes, CTA_TUPLE_REPLY).value;
    const auto client = lb::flow_end(original, family, IPPROTO_TCP, lb::FlowEnd::source);
    const auto dialled = lb::flow_end(original, family, IPPROTO_TCP, lb::FlowEnd::destination);
    const auto server = lb::flow_end(reply, family, IPPROTO_TCP, lb::FlowEnd::source);
    if (!client || !dialled || !server) return;
    tracked.emplace(*server, client->port.number());
    const bool comes_in = is_own(*dialled) && !is_own(*client);
    OpenConnections::Count& count = open.to[comes_in ? *dialled : *server];
    ++(comes_in ? count.from_elsewhere : count.from_here);
  };
  if (auto socket = netlink::Socket::open(NETLINK_NETFILTER)) {
    for (const Family family : {Family::v4, Family::v6}) {
      (void)lb::each_flow(*socket, family, IPPROTO_TCP,
                          [&](netlink::Bytes attributes) { count_flow(attributes, family); });
    }
  }
  lb::each_tcp_socket(kOpenSockets, 0, [&](const lb::TcpSocket& socket) {
    if (!tracked.contains({socket.remote, socket.local_port})) ++open.to[socket.remote].from_here;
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
  // Those that ask from now on wait for the next reading: this one may miss what they ask about.
  asio::post(pool_, [self = shared_from_this(), waiting = std::exchange(waiting_, {})]() mutable {
    const TimePoint began = Clock::now();
    auto open = std::make_shared<const OpenConnections>(read_open_connections());
    const auto took = std::chrono::ceil<Duration>(Clock::now() - began);
    asio::post(self->control_, [self, waiting = std::move(waiting), open = std::move(open), took] {
      self->due_ = Clock::now() + std::min(took * kPause, kLongestPause);
      self->reading_ = false;
      for (const Done& done : waiting) done(*open);
      if (!self->waiting_.empty()) {
        Done next = std::move(self->waiting_.back());
        self->waiting_.pop_back();
        self->read(std::move(next));
      }
    });
  });
}

}  // namespace muster::daemon
