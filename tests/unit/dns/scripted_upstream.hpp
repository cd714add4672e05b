#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <poll.h>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "dns/core/reply.hpp"
#include "io_support.hpp"

namespace muster::dns::testing {

using Lines = std::vector<std::string>;

/// A UDP and TCP upstream on its own thread, whose replies come from scripts.
class ScriptedUpstream {
 public:
  /// Takes a query and its number, starting at 1, and returns the replies to send in order.
  using Script = std::function<std::vector<Bytes>(const Bytes&, int count)>;

  explicit ScriptedUpstream(Script udp, Script tcp = {}, const std::string& address = "127.0.0.1")
      : udp_{std::move(udp)}, tcp_{std::move(tcp)} {
    auto bound = bind_listeners(ip(address), std::nullopt, 1);
    REQUIRE(bound.has_value());
    sockets_ = std::move(bound->front());
    thread_ = std::thread{[this] { run(); }};
  }
  ~ScriptedUpstream() {
    stop_ = true;
    thread_.join();
  }

  Endpoint at() const { return sockets_->endpoint; }
  int udp_count() const { return udp_count_; }
  int tcp_count() const { return tcp_count_; }
  std::set<std::uint16_t> ports() {
    const std::scoped_lock lock{mutex_};
    return ports_;
  }
  std::set<std::uint16_t> ids() {
    const std::scoped_lock lock{mutex_};
    return ids_;
  }

 private:
  void run() {
    while (!stop_) {
      pollfd fds[2] = {{sockets_->udp.get(), POLLIN, 0}, {sockets_->tcp.get(), POLLIN, 0}};
      if (poll(fds, 2, 20) <= 0) continue;
      if ((fds[0].revents & POLLIN) != 0) serve_udp();
      if ((fds[1].revents & POLLIN) != 0) serve_tcp();
    }
  }

  void serve_udp() {
    Bytes query(4096);
    sockaddr_storage from{};
    socklen_t size = sizeof from;
    auto* const address = reinterpret_cast<sockaddr*>(&from);
    const ssize_t got =
        recvfrom(sockets_->udp.get(), query.data(), query.size(), 0, address, &size);
    if (got < static_cast<ssize_t>(kHeaderSize)) return;
    query.resize(static_cast<std::size_t>(got));
    {
      const std::scoped_lock lock{mutex_};
      ports_.insert(ntohs(reinterpret_cast<const sockaddr_in*>(&from)->sin_port));
      ids_.insert(static_cast<std::uint16_t>(std::to_integer<unsigned>(query[0]) << 8 |
                                             std::to_integer<unsigned>(query[1])));
    }
    for (const Bytes& reply : udp_(query, ++udp_count_)) {
      sendto(sockets_->udp.get(), reply.data(), reply.size(), 0, address, size);
    }
  }

  void serve_tcp() {
    const UniqueFd client{accept4(sockets_->tcp.get(), nullptr, nullptr, SOCK_CLOEXEC)};
    if (client.get() < 0 || !tcp_) return;
    const Bytes query = read_message(client);
    if (query.empty()) return;
    for (const Bytes& reply : tcp_(query, ++tcp_count_)) {
      const Bytes out = framed(reply);
      send(client.get(), out.data(), out.size(), MSG_NOSIGNAL);
    }
  }

  Script udp_;
  Script tcp_;
  std::optional<ListenSockets> sockets_;
  std::atomic<bool> stop_{false};
  std::atomic<int> udp_count_{0};
  std::atomic<int> tcp_count_{0};
  std::mutex mutex_;
  std::set<std::uint16_t> ports_;  // guarded by mutex_
  std::set<std::uint16_t> ids_;    // guarded by mutex_
  std::thread thread_;
};

inline std::vector<Bytes> answers_one(const Bytes& query, int) {
  return {reply_of(query, 1)};
}
inline std::vector<Bytes> truncates(const Bytes& query, int) {
  Bytes cut = reply_of(query, 1);
  cut[2] |= std::byte{0x02};
  return {cut};
}
inline std::vector<Bytes> says_nothing(const Bytes&, int) {
  return {};
}

inline ServerOptions with_upstreams(std::vector<Upstream> upstreams) {
  ServerOptions options = local_options();
  options.upstreams = std::move(upstreams);
  return options;
}

}  // namespace muster::dns::testing
