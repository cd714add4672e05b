#include "gossip/io/datagram_port.hpp"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <optional>
#include <utility>

#include <linux/filter.h>

#include "base/io/free_bind.hpp"
#include "base/io/to_asio.hpp"

namespace muster::gossip {
namespace {

using boost::asio::ip::udp;

constexpr int kReceiveBuffer = 4 * 1024 * 1024;  // the default holds 256 small datagrams
constexpr std::size_t kMaxPerReceive = 8192;     // 4 MB of small datagrams, with their overhead

template <class Value>
ErrorCode set_socket_option(int socket, int name, const Value& value) {
  return ::setsockopt(socket, SOL_SOCKET, name, &value, sizeof value) == 0 ? ErrorCode{}
                                                                           : errno_code();
}

/// Exceeding net.core.rmem_max needs CAP_NET_ADMIN. A smaller buffer works too.
void enlarge_receive_buffer(int socket) {
  if (set_socket_option(socket, SO_RCVBUFFORCE, kReceiveBuffer)) {
    set_socket_option(socket, SO_RCVBUF, kReceiveBuffer);
  }
}

/// The program sees the UDP payload, and returns the index of a socket in the order of binding
/// (socket(7), SO_ATTACH_REUSEPORT_CBPF).
ErrorCode steer_to_second_socket(int socket, std::size_t size) {
  std::array<sock_filter, 4> code{{
      {BPF_LD | BPF_LEN, 0, 0, 0},
      {BPF_JMP | BPF_JEQ, 0, 1, static_cast<std::uint32_t>(size)},
      {BPF_RET, 0, 0, 1},
      {BPF_RET, 0, 0, 0},
  }};
  return set_socket_option(socket, SO_ATTACH_REUSEPORT_CBPF, sock_fprog{code.size(), code.data()});
}

std::chrono::nanoseconds system_time() {
  return std::chrono::system_clock::now().time_since_epoch();
}

std::chrono::nanoseconds arrival_time(const msghdr& message) {
  const cmsghdr* const control = CMSG_FIRSTHDR(&message);
  if (control == nullptr || control->cmsg_type != SCM_TIMESTAMPNS) return system_time();
  timespec time{};
  std::memcpy(&time, CMSG_DATA(control), sizeof time);
  return std::chrono::seconds{time.tv_sec} + std::chrono::nanoseconds{time.tv_nsec};
}

/// A socket at `[::]` reports IPv4 senders with mapped addresses, which no member advertises.
std::optional<Endpoint> sender_endpoint(const udp::endpoint& from) {
  namespace ip = boost::asio::ip;
  const auto port = Port::from(from.port());
  if (!port) return std::nullopt;
  const ip::address address = from.address();
  if (address.is_v4()) return Endpoint{IpAddress{address.to_v4().to_bytes()}, *port};
  const ip::address_v6 v6 = address.to_v6();
  if (!v6.is_v4_mapped()) return Endpoint{IpAddress{v6.to_bytes()}, *port};
  return Endpoint{IpAddress{ip::make_address_v4(ip::v4_mapped, v6).to_bytes()}, *port};
}

mmsghdr message_header(udp::endpoint& peer, std::size_t peer_size, iovec& buffer) {
  mmsghdr message{};
  message.msg_hdr.msg_name = peer.data();
  message.msg_hdr.msg_namelen = static_cast<socklen_t>(peer_size);
  message.msg_hdr.msg_iov = &buffer;
  message.msg_hdr.msg_iovlen = 1;
  return message;
}

}  // namespace

ErrorCode DatagramPort::bind(const Endpoint& endpoint, bool free_bind) {
  const auto local = to_asio<udp::endpoint>(endpoint);
  ErrorCode error;
  socket_.open(local.protocol(), error);
  if (!error && free_bind) error = allow_free_bind(socket_.native_handle());
  // SO_REUSEPORT is set only later, so that this fails if another daemon has the port.
  if (!error) socket_.bind(local, error);
  if (!error) enlarge_receive_buffer(socket_.native_handle());
  return error;
}

ErrorCode DatagramPort::defer_datagrams(std::size_t size) {
  ErrorCode error;
  const udp::endpoint local = socket_.local_endpoint(error);
  if (error) return error;
  UniqueFd second{::socket(local.protocol().family(), SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  if (!second.valid()) return errno_code();
  error = allow_free_bind(second.get());
  for (const int socket : {socket_.native_handle(), second.get()}) {
    if (!error) error = set_socket_option(socket, SO_TIMESTAMPNS, 1);
    if (!error) error = set_socket_option(socket, SO_REUSEPORT, 1);
  }
  if (error) return error;
  enlarge_receive_buffer(second.get());
  if (::bind(second.get(), local.data(), static_cast<socklen_t>(local.size())) != 0) {
    return errno_code();
  }
  error = steer_to_second_socket(second.get(), size);
  if (!error) deferred_socket_ = std::move(second);
  return error;
}

void DatagramPort::close() {
  ErrorCode ignored;
  socket_.close(ignored);
  deferred_socket_ = UniqueFd{};
}

void DatagramPort::async_wait(std::function<void(ErrorCode)> on_readable) {
  socket_.async_wait(udp::socket::wait_read, std::move(on_readable));
}

void DatagramPort::Batch::refill(int socket) {
  if (!is_consumed()) return;
  std::array<iovec, kBatchSize> buffers{};
  std::array<mmsghdr, kBatchSize> messages{};
  for (std::size_t i = 0; i < kBatchSize; ++i) {
    Slot& slot = slots[i];
    buffers[i] = {slot.bytes.data(), slot.bytes.size()};
    messages[i] = message_header(slot.from, slot.from.capacity(), buffers[i]);
    messages[i].msg_hdr.msg_control = slot.control.data();
    messages[i].msg_hdr.msg_controllen = slot.control.size();
  }
  const int received = ::recvmmsg(socket, messages.data(), kBatchSize, MSG_DONTWAIT, nullptr);
  next = 0;
  count = static_cast<std::size_t>(std::max(received, 0));
  for (std::size_t i = 0; i < count; ++i) {
    slots[i].size = messages[i].msg_len;
    slots[i].arrival = arrival_time(messages[i].msg_hdr);
  }
}

const DatagramPort::Slot* DatagramPort::take_oldest() {
  const bool is_deferred =
      urgent_.is_consumed() ||
      (!deferred_.is_consumed() && deferred_.front().arrival <= urgent_.front().arrival);
  Batch& batch = is_deferred ? deferred_ : urgent_;
  return batch.is_consumed() ? nullptr : &batch.slots[batch.next++];
}

void DatagramPort::receive(const Handler& handler) {
  for (std::size_t handled = 0;; ++handled) {
    const bool has_more = urgent_.needs_refill() || deferred_.needs_refill();
    if (handled == 0 || (has_more && handled < kMaxPerReceive)) {
      // In this order, a heartbeat that arrives between the calls cannot overtake a burst.
      if (deferred_socket_.valid()) deferred_.refill(deferred_socket_.get());
      urgent_.refill(socket_.native_handle());
    }
    const Slot* const slot = take_oldest();
    if (slot == nullptr) return;
    if (const auto from = sender_endpoint(slot->from)) {
      handler(*from, std::span{slot->bytes}.first(slot->size), system_time() - slot->arrival);
    }
  }
}

std::size_t DatagramPort::send(std::span<const Datagram> datagrams) {
  std::size_t failed = 0;
  std::array<udp::endpoint, kBatchSize> peers;
  std::array<iovec, kBatchSize> buffers{};
  std::array<mmsghdr, kBatchSize> messages{};
  while (!datagrams.empty()) {
    const std::size_t count = std::min(datagrams.size(), kBatchSize);
    for (std::size_t i = 0; i < count; ++i) {
      const Datagram& datagram = datagrams[i];
      peers[i] = to_asio<udp::endpoint>(datagram.to);
      buffers[i] = {const_cast<std::byte*>(datagram.bytes.data()), datagram.bytes.size()};
      messages[i] = message_header(peers[i], peers[i].size(), buffers[i]);
    }
    const int result = ::sendmmsg(socket_.native_handle(), messages.data(),
                                  static_cast<unsigned>(count), MSG_DONTWAIT);
    // sendmmsg(2) stops at the first datagram that fails.
    const auto sent = static_cast<std::size_t>(std::max(result, 0));
    const std::size_t skipped = sent < count ? 1 : 0;
    failed += skipped;
    datagrams = datagrams.subspan(sent + skipped);
  }
  return failed;
}

}  // namespace muster::gossip
