#include "metrics/disconnect.hpp"

#include <poll.h>
#include <sys/socket.h>

#include <boost/asio/steady_timer.hpp>

#include "base/io/token.hpp"
#include "base/time.hpp"

namespace muster::metrics {
namespace {

/// Covers a round trip within a data center.
constexpr Duration kResetDelay{20};

/// With no `events`, it reports only errors and resets.
bool has_socket_event(int socket, short events) {
  pollfd wanted{.fd = socket, .events = events, .revents = 0};
  return ::poll(&wanted, 1, 0) > 0;
}

}  // namespace

boost::asio::awaitable<void> wait_for_disconnect(boost::asio::ip::tcp::socket& socket) {
  const auto [error] = co_await socket.async_wait(boost::asio::socket_base::wait_read, kToken);
  if (error) co_return;
  char byte = 0;
  if (::recv(socket.native_handle(), &byte, 1, MSG_PEEK | MSG_DONTWAIT) <= 0) co_return;
  boost::asio::steady_timer never{socket.get_executor(), TimePoint::max()};
  co_await never.async_wait(kToken);
}

boost::asio::awaitable<Presence> check_presence(boost::asio::ip::tcp::socket& socket) {
  if (!socket.is_open()) co_return Presence::gone;
  if (!has_socket_event(socket.native_handle(), POLLRDHUP)) co_return Presence::present;
  if (::send(socket.native_handle(), "H", 1, MSG_DONTWAIT | MSG_NOSIGNAL) != 1) {
    co_return errno == EAGAIN ? Presence::present : Presence::gone;
  }
  if (has_socket_event(socket.native_handle(), 0)) co_return Presence::gone;
  boost::asio::steady_timer delay{socket.get_executor(), kResetDelay};
  co_await delay.async_wait(kToken);
  co_return has_socket_event(socket.native_handle(), 0) ? Presence::gone : Presence::half_closed;
}

}  // namespace muster::metrics
