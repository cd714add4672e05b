#include "lb/io/ipset/client.hpp"

#include <cerrno>
#include <cstring>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>
#include <utility>

#include "base/io/netlink.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb::ipset {
namespace {

/// The helper never sends a larger message.
constexpr std::size_t kMaxReply = 65'536;

bool is_disconnect(const ErrorCode& error) {
  return error.value() == ECONNRESET || error.value() == EPIPE || error.value() == ENOTCONN;
}

}  // namespace

void Client::disconnect() {
  const std::scoped_lock lock{mutex_};
  fd_ = {};
}

void Client::cancel() {
  const std::scoped_lock lock{mutex_};
  cancelled_ = true;
  if (fd_.valid()) ::shutdown(fd_.get(), SHUT_RDWR);
}

Result<void> Client::connect() {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path_.size() >= sizeof address.sun_path) return netlink::errno_code(ENAMETOOLONG);
  std::memcpy(&address.sun_path[0], path_.data(), path_.size());
  UniqueFd fd{::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0)};
  if (!fd.valid() ||
      ::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    return errno_code();
  }
  const std::scoped_lock lock{mutex_};
  if (cancelled_) return netlink::errno_code(ECANCELED);
  fd_ = std::move(fd);
  return {};
}

Result<std::string> Client::exchange(const std::string& message, int seconds) {
  if (!fd_.valid()) {
    if (const auto connected = connect(); !connected) return connected.error();
  }
  const timeval timeout{.tv_sec = seconds, .tv_usec = 0};
  ::setsockopt(fd_.get(), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  ::setsockopt(fd_.get(), SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
  if (::send(fd_.get(), message.data(), message.size(), MSG_NOSIGNAL) < 0) {
    return netlink::errno_code(errno);
  }
  std::string reply(kMaxReply, '\0');
  ssize_t size = 0;
  do {  // SA_RESTART does not apply to a socket with a timeout
    size = ::recv(fd_.get(), reply.data(), reply.size(), 0);
  } while (size < 0 && errno == EINTR);
  if (size < 0) return netlink::errno_code(errno == EAGAIN ? ETIMEDOUT : errno);
  if (size == 0) return netlink::errno_code(ECONNRESET);
  reply.resize(static_cast<std::size_t>(size));
  return reply;
}

Result<std::vector<std::string>> Client::request(const std::string& message, int seconds) {
  detail_.clear();
  auto reply = exchange(message, seconds);
  if (!reply && is_disconnect(reply.error())) {
    disconnect();
    reply = exchange(message, seconds);
  }
  if (!reply) {
    // A late response would be mistaken for the response to the next request.
    disconnect();
    detail_ = "request to muster-ipset failed at " + path_ + ": " + reply.error().message();
    if (reply.error().value() == ETIMEDOUT) return reply.error();
    return Errc::no_ipset_helper;
  }
  auto response = parse_response(*reply);
  if (response && response->ok) return std::move(response->lines);
  detail_ = response ? response->reason : "unexpected response from muster-ipset at " + path_;
  return netlink::errno_code(EINVAL);
}

}  // namespace muster::lb::ipset
