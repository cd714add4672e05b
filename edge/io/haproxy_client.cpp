#include "edge/io/haproxy_client.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <boost/system/errc.hpp>

#include "base/io/unique_fd.hpp"

namespace muster::edge {
namespace {

namespace errc = boost::system::errc;

constexpr std::size_t kMaxResponse = std::size_t{64} << 20;

Result<void> connect_to(const std::string& socket, const UniqueFd& fd) {
  if (!fd.valid()) return errno_code();
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (socket.size() >= sizeof address.sun_path) return make_error_code(errc::filename_too_long);
  std::memcpy(address.sun_path, socket.data(), socket.size());
  if (::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0) {
    return {};
  }
  // EAGAIN means that the backlog is full, so the process is not accepting connections.
  return errno == EAGAIN ? make_error_code(errc::timed_out) : errno_code();
}

/// Waits for `events`, until `end` at the latest.
Result<void> await(int fd, short events, TimePoint end) {
  for (;;) {
    const auto left = std::chrono::duration_cast<Duration>(end - Clock::now());
    if (left <= Duration{0}) return make_error_code(errc::timed_out);
    pollfd one{fd, events, 0};
    const int ready = ::poll(&one, 1, static_cast<int>(left.count()));
    if (ready > 0) return {};
    if (ready < 0 && errno != EINTR) return errno_code();
  }
}

/// Reads until end of file, and discards data beyond `max_bytes` bytes.
Result<std::string> read_all(int fd, std::size_t max_bytes, TimePoint end) {
  std::string all;
  std::array<char, 65536> part{};
  for (;;) {
    if (const auto ready = await(fd, POLLIN, end); !ready) return ready.error();
    const ssize_t got = ::read(fd, part.data(), part.size());
    if (got < 0 && (errno == EINTR || errno == EAGAIN)) continue;
    if (got < 0) return errno_code();
    if (got == 0) return all;
    all.append(part.data(), std::min(static_cast<std::size_t>(got), max_bytes - all.size()));
  }
}

}  // namespace

Result<std::string> query_socket(const std::string& socket, std::string_view line, Duration limit) {
  const TimePoint end = Clock::now() + limit;
  const UniqueFd fd{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (const auto done = connect_to(socket, fd); !done) return done.error();
  std::string text{line};
  text += '\n';
  for (std::string_view left = text; !left.empty();) {
    if (const auto ready = await(fd.get(), POLLOUT, end); !ready) return ready.error();
    const ssize_t sent = ::send(fd.get(), left.data(), left.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno != EINTR && errno != EAGAIN) return errno_code();
    if (sent > 0) left.remove_prefix(static_cast<std::size_t>(sent));
  }
  // The master process keeps the connection open until the client shuts it down.
  ::shutdown(fd.get(), SHUT_WR);
  return read_all(fd.get(), kMaxResponse, end);
}

bool has_no_listener(const std::string& socket) {
  const UniqueFd fd{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  const auto done = connect_to(socket, fd);
  return !done && (done.error() == errc::connection_refused ||
                   done.error() == errc::no_such_file_or_directory);
}

}  // namespace muster::edge
