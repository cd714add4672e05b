// A bare UDP relay, whose cost is the lower bound for `bench/run dns --only forward`.
//
//   dns_bench_relay ADDRESS:PORT UPSTREAM:PORT
//
// It uses as many random source ports as dns::Relay, and replaces them as often. It parses nothing,
// retransmits nothing, and checks only the port and the ID of a response.

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <list>
#include <memory>
#include <random>
#include <span>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <utility>

#include "base/endpoint.hpp"
#include "dns/io/relay.hpp"
#include "dns/io/sockets.hpp"

namespace muster::dns {
namespace {

constexpr unsigned kBatch = 32;  // as in dns::Relay

[[noreturn]] void fail(const char* call) {
  std::perror(call);
  std::exit(1);
}

class BareRelay {
 public:
  BareRelay(const Endpoint& at, const Endpoint& upstream)
      : upstream_{to_socket_address(upstream.address, upstream.port)} {
    auto bound = bind_listeners(at.address, at.port, 1);
    if (!bound) fail("bind");
    listener_ = std::move(bound->front().udp);
    watch(listener_.get(), nullptr);
  }

  [[noreturn]] void run() {
    std::array<epoll_event, kBatch> events{};
    for (;;) {
      const int ready = epoll_wait(epoll_.get(), events.data(), kBatch, -1);
      for (const epoll_event& event : std::span{events}.first(count_of(ready))) {
        if (event.data.ptr != nullptr) {
          return_responses(*static_cast<SourcePort*>(event.data.ptr));
        } else {
          while (forward_queries() == kBatch) continue;
        }
      }
    }
  }

 private:
  struct Client {
    SocketAddress address{};
    std::uint16_t id = 0;
    bool is_waiting = false;
  };
  struct SourcePort {
    UniqueFd socket;
    std::uint16_t id_mask = 0;  // a query's ID is its index in `clients`, XOR this random number
    unsigned sent = 0;
    unsigned waiting = 0;
    std::array<Client, Relay::kQueriesPerSocket + kBatch> clients{};
  };

  static std::size_t count_of(int result) { return static_cast<std::size_t>(std::max(result, 0)); }

  void watch(int fd, SourcePort* port) {
    epoll_event event{.events = EPOLLIN, .data = {.ptr = port}};
    if (epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, fd, &event) != 0) fail("epoll_ctl");
  }

  /// Reads a batch, and sets the lengths for sending it on.
  std::size_t receive(int fd) {
    for (unsigned i = 0; i < kBatch; ++i) {
      io_[i] = {buffers_[i].data(), buffers_[i].size()};
      messages_[i].msg_hdr = {};
      messages_[i].msg_hdr.msg_name = &senders_[i].storage;
      messages_[i].msg_hdr.msg_namelen = sizeof senders_[i].storage;
      messages_[i].msg_hdr.msg_iov = &io_[i];
      messages_[i].msg_hdr.msg_iovlen = 1;
    }
    const std::size_t count =
        count_of(recvmmsg(fd, messages_.data(), kBatch, MSG_DONTWAIT, nullptr));
    for (std::size_t i = 0; i < count; ++i) io_[i].iov_len = messages_[i].msg_len;
    return count;
  }

  std::size_t forward_queries() {
    const std::size_t count = receive(listener_.get());
    if (count == 0) return 0;
    SourcePort*& slot = open_[random_() % open_.size()];
    if (slot == nullptr) {
      slot = &ports_.emplace_back();
      slot->socket = UniqueFd{socket(upstream_.storage.ss_family, SOCK_DGRAM, 0)};
      if (connect(slot->socket.get(), upstream_.get(), upstream_.size) != 0) fail("connect");
      slot->id_mask = static_cast<std::uint16_t>(random_());
      watch(slot->socket.get(), slot);
    }
    SourcePort& port = *slot;
    for (std::size_t i = 0; i < count; ++i) {
      msghdr& header = messages_[i].msg_hdr;
      senders_[i].size = std::exchange(header.msg_namelen, 0);
      header.msg_name = nullptr;
      const auto id = static_cast<std::uint16_t>(port.sent ^ port.id_mask);
      port.clients[port.sent++] = {senders_[i], std::exchange(buffers_[i][0], id), true};
      ++port.waiting;
    }
    sendmmsg(port.socket.get(), messages_.data(), static_cast<unsigned>(count), 0);
    if (port.sent >= Relay::kQueriesPerSocket) slot = nullptr;
    return count;
  }

  void return_responses(SourcePort& port) {
    const std::size_t count = receive(port.socket.get());
    unsigned matched = 0;
    for (std::size_t i = 0; i < count; ++i) {
      const unsigned index = buffers_[i][0] ^ port.id_mask;
      if (index >= port.sent || !std::exchange(port.clients[index].is_waiting, false)) continue;
      Client& client = port.clients[index];
      buffers_[i][0] = client.id;
      msghdr& header = messages_[matched++].msg_hdr;
      header.msg_name = &client.address.storage;
      header.msg_namelen = client.address.size;
      header.msg_iov = &io_[i];
    }
    sendmmsg(listener_.get(), messages_.data(), matched, 0);
    port.waiting -= matched;
    if (port.sent < Relay::kQueriesPerSocket || port.waiting > 0) return;
    ports_.remove_if([&port](const SourcePort& one) { return &one == &port; });
  }

  SocketAddress upstream_;
  UniqueFd epoll_{epoll_create1(EPOLL_CLOEXEC)};
  UniqueFd listener_;
  std::list<SourcePort> ports_;
  std::array<SourcePort*, Relay::kSocketsPerUpstream> open_{};  // these take new queries
  std::minstd_rand random_{std::random_device{}()};
  std::array<std::array<std::uint16_t, 1024>, kBatch> buffers_{};  // the first word is the ID
  std::array<SocketAddress, kBatch> senders_{};
  std::array<iovec, kBatch> io_{};
  std::array<mmsghdr, kBatch> messages_{};
};

}  // namespace
}  // namespace muster::dns

int main(int argc, char** argv) {
  const auto at = argc == 3 ? muster::Endpoint::parse(argv[1]) : std::nullopt;
  const auto upstream = argc == 3 ? muster::Endpoint::parse(argv[2]) : std::nullopt;
  if (at && upstream) std::make_unique<muster::dns::BareRelay>(*at, *upstream)->run();
  std::fputs("usage: dns_bench_relay ADDRESS:PORT UPSTREAM:PORT\n", stderr);
  return 2;
}
