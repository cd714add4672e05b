#include "network/io/path_probe.hpp"

#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <netinet/in.h>
#include <sys/socket.h>
#include <vector>

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>

#include "base/io/token.hpp"
#include "base/io/unique_fd.hpp"
#include "base/time.hpp"

namespace muster::network {
namespace {

constexpr std::uint32_t kHeaders = 28;      // IPv4 and UDP
constexpr std::uint32_t kMinPathMtu = 576;  // every IPv4 path carries this size
constexpr std::uint32_t kPrecisionBytes = 8;
constexpr std::uint16_t kDiscard = 9;  // a port that is normally closed
/// Milliseconds between polls for a response. Every third poll resends the packet.
constexpr std::array<int, 6> kPollDelays{1, 5, 30, 60, 100, 250};
constexpr Duration kIcmpInterval{1'000};

sockaddr_in socket_address(const IpAddress& address, std::uint16_t port) {
  sockaddr_in out{};
  out.sin_family = AF_INET;
  out.sin_port = htons(port);
  std::memcpy(&out.sin_addr, address.octets().data(), sizeof out.sin_addr);
  return out;
}

class ProbeSocket {
 public:
  ProbeSocket(const IpAddress& from, const IpAddress& to)
      : fd_{::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)} {
    const int discovery_mode = IP_PMTUDISC_PROBE;  // ignores the cached path MTU
    const sockaddr_in own = socket_address(from, 0);
    const sockaddr_in other = socket_address(to, kDiscard);
    good_ = fd_.valid() &&
            ::setsockopt(fd_.get(), IPPROTO_IP, IP_MTU_DISCOVER, &discovery_mode,
                         sizeof discovery_mode) == 0 &&
            ::bind(fd_.get(), reinterpret_cast<const sockaddr*>(&own), sizeof own) == 0 &&
            ::connect(fd_.get(), reinterpret_cast<const sockaddr*>(&other), sizeof other) == 0;
  }

  bool good() const noexcept { return good_; }
  /// Both functions return 0 or errno.
  int send(const std::vector<char>& packet) const {
    return ::send(fd_.get(), packet.data(), packet.size(), 0) < 0 ? errno : 0;
  }
  int poll_error() const {
    char byte = 0;
    return ::recv(fd_.get(), &byte, 1, 0) < 0 ? errno : 0;
  }

 private:
  UniqueFd fd_;
  bool good_ = false;
};

boost::asio::awaitable<bool> arrives(IpAddress from, IpAddress to, std::uint32_t size) {
  const ProbeSocket socket{from, to};
  if (!socket.good()) co_return false;
  boost::asio::steady_timer timer{co_await boost::asio::this_coro::executor};
  const std::vector<char> packet(size - kHeaders);
  for (std::size_t i = 0; i < kPollDelays.size(); ++i) {
    const int sent = i % 3 == 0 ? socket.send(packet) : 0;
    if (sent == EMSGSIZE) co_return false;
    if (sent == ECONNREFUSED) co_return true;
    timer.expires_after(Duration{kPollDelays[i]});
    const auto [error] = co_await timer.async_wait(kToken);
    if (error) co_return false;
    const int result = socket.poll_error();
    if (result == EMSGSIZE) co_return false;
    // Any error from the port or from the node's firewall proves that the packet arrived.
    if (result != EAGAIN) co_return true;
  }
  co_return false;
}

}  // namespace

boost::asio::awaitable<std::optional<std::uint32_t>> probe_path(IpAddress from, IpAddress to,
                                                                std::uint32_t size,
                                                                std::uint32_t known) {
  const bool full_size_arrives = co_await arrives(from, to, size);
  if (full_size_arrives) co_return size;
  if (size <= kMinPathMtu) co_return std::nullopt;
  const bool small = co_await arrives(from, to, kMinPathMtu);
  if (!small) co_return std::nullopt;
  const bool arrives_on_retry = co_await arrives(from, to, size);
  if (arrives_on_retry) co_return size;
  if (known > kMinPathMtu && known < size) {
    const bool still = co_await arrives(from, to, known);
    if (still) co_return known;
  }
  boost::asio::steady_timer timer{co_await boost::asio::this_coro::executor};
  std::uint32_t good = kMinPathMtu;
  std::uint32_t bad = size;
  while (bad - good > kPrecisionBytes) {
    timer.expires_after(kIcmpInterval);
    const auto [error] = co_await timer.async_wait(kToken);
    if (error) co_return std::nullopt;
    const std::uint32_t middle = good + (bad - good) / 2;
    const bool fits = co_await arrives(from, to, middle);
    if (fits) {
      good = middle;
    } else {
      bad = middle;
    }
  }
  co_return good;
}

}  // namespace muster::network
