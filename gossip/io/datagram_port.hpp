#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <functional>
#include <span>
#include <sys/socket.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/udp.hpp>

#include "base/endpoint.hpp"
#include "base/io/unique_fd.hpp"
#include "base/result.hpp"
#include "gossip/core/link.hpp"

namespace muster::gossip {

/// A UDP port on which heartbeats can arrive without waking the thread.
///
/// Wakeups are the largest cost of an idle node. The kernel therefore steers datagrams of one size
/// to a second socket, which is read along with the first but never waited on.
class DatagramPort {
 public:
  /// `age` is the time since the datagram arrived. It is wrong if the system clock was just set.
  using Handler = std::function<void(const Endpoint& from, std::span<const std::byte> bytes,
                                     std::chrono::nanoseconds age)>;

  explicit DatagramPort(boost::asio::io_context& context) : socket_{context} {}

  /// Fails if any other socket has the port. `free_bind` allows an address that the host lacks.
  ErrorCode bind(const Endpoint& endpoint, bool free_bind);
  /// Makes datagrams of this size wait for the next receive(). After an error, the port still
  /// works, and they end async_wait() like all others.
  ErrorCode defer_datagrams(std::size_t size);
  void close();

  void async_wait(std::function<void(ErrorCode)> on_readable);
  /// Passes on the queued datagrams of both sockets in order of arrival, because Link rejects a
  /// datagram that 64 others have overtaken. The handler must not call receive().
  void receive(const Handler& handler);
  /// Returns the number of datagrams that could not be sent.
  std::size_t send(std::span<const Datagram> datagrams);

 private:
  static constexpr std::size_t kBatchSize = 16;  // one period brings about ten heartbeats

  struct Slot {
    boost::asio::ip::udp::endpoint from;
    std::chrono::nanoseconds arrival{};  // since the Unix epoch
    std::size_t size = 0;
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(timespec))> control{};
    std::array<std::byte, kMaxDatagram + 1> bytes{};  // one more reveals an oversized datagram
  };
  /// The result of one recvmmsg(2).
  struct Batch {
    void refill(int socket);
    bool is_consumed() const noexcept { return next == count; }
    /// Returns true if the socket's next datagram may still be in the kernel.
    bool needs_refill() const noexcept { return next == kBatchSize; }
    const Slot& front() const noexcept { return slots[next]; }

    std::size_t next = 0;
    std::size_t count = 0;
    std::array<Slot, kBatchSize> slots;
  };

  /// Returns null if both batches are consumed.
  const Slot* take_oldest();

  boost::asio::ip::udp::socket socket_;
  UniqueFd deferred_socket_;  // not an Asio socket, which epoll would always watch
  Batch urgent_;
  Batch deferred_;
};

}  // namespace muster::gossip
