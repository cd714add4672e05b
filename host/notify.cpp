#include "host/notify.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <poll.h>
#include <string>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/io/state_file.hpp"

namespace muster::host {
namespace {

template <class Number>
Number number_of(const char* variable) {
  const char* text = std::getenv(variable);
  Number value = 0;
  if (text != nullptr) std::from_chars(text, text + std::strlen(text), value);
  return value;
}

constexpr std::size_t kMaxDescriptors = 253;  // of one message: the kernel's SCM_MAX_FD
constexpr int kFirstKept = 3;                 // SD_LISTEN_FDS_START
constexpr int kPatienceMs = 1000;

// Until the service manager has done what it was told before (sd_notify_barrier(3)): it closes the
// pipe's end then.
void await_manager() {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return;
  notify("BARRIER=1", std::span{ends}.subspan(1));
  close(ends[1]);
  pollfd wanted{ends[0], 0, 0};
  (void)poll(&wanted, 1, kPatienceMs);
  close(ends[0]);
}

}  // namespace

void notify(std::string_view state, std::span<const int> descriptors) {
  const char* path = std::getenv("NOTIFY_SOCKET");
  if (path == nullptr || (path[0] != '/' && path[0] != '@')) return;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::size_t size = std::strlen(path);
  if (size >= sizeof address.sun_path) return;
  std::memcpy(address.sun_path, path, size);
  if (path[0] == '@') address.sun_path[0] = '\0';  // the abstract namespace
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return;
  iovec text{const_cast<char*>(state.data()), state.size()};  // only read
  msghdr message{};
  message.msg_name = &address;
  message.msg_namelen = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + size);
  message.msg_iov = &text;
  message.msg_iovlen = 1;
  alignas(cmsghdr) std::array<char, CMSG_SPACE(kMaxDescriptors * sizeof(int))> control{};
  if (const std::size_t octets = descriptors.size_bytes(); octets != 0) {
    message.msg_control = control.data();
    message.msg_controllen = CMSG_SPACE(octets);
    cmsghdr* const rights = CMSG_FIRSTHDR(&message);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(octets);
    std::memcpy(CMSG_DATA(rights), descriptors.data(), octets);
  }
  (void)sendmsg(fd, &message, MSG_NOSIGNAL);
  close(fd);
}

bool has_service_manager() {
  return std::getenv("NOTIFY_SOCKET") != nullptr;
}

void keep_sockets(std::span<const int> sockets) {
  while (!sockets.empty()) {
    const std::size_t count = std::min(sockets.size(), kMaxDescriptors);
    notify("FDSTORE=1\nFDNAME=dns", sockets.first(count));
    sockets = sockets.subspan(count);
  }
}

std::vector<UniqueFd> take_kept_sockets() {
  std::vector<UniqueFd> out;
  const int count = number_of<int>("LISTEN_FDS");
  if (count <= 0 || number_of<pid_t>("LISTEN_PID") != getpid()) return out;
  for (int fd = kFirstKept; fd < kFirstKept + count; ++fd) {
    if (fcntl(fd, F_SETFD, FD_CLOEXEC) == 0) out.emplace_back(fd);
  }
  drop_kept_sockets();  // what is not taken over must not stay bound
  return out;
}

void drop_kept_sockets() {
  notify("FDSTOREREMOVE=1\nFDNAME=dns");
  await_manager();
}

bool is_crash_looping() {
  constexpr int kLoopFailures = 3;  // the restart delays begin here, too
  const char* const directory = std::getenv("RUNTIME_DIRECTORY");
  if (directory == nullptr) return false;
  const auto text = read_text(std::string{directory} + "/failures");
  int failures = 0;
  if (text) std::from_chars(text->data(), text->data() + text->size(), failures);
  return failures >= kLoopFailures;
}

boost::asio::awaitable<void> keep_watchdog() {
  const auto limit = std::chrono::microseconds{number_of<std::int64_t>("WATCHDOG_USEC")};
  const auto pid = number_of<pid_t>("WATCHDOG_PID");  // set for another process: not for us
  if (limit.count() <= 0 || (pid != 0 && pid != getpid())) co_return;
  boost::asio::steady_timer timer{co_await boost::asio::this_coro::executor};
  for (;;) {
    notify("WATCHDOG=1");
    timer.expires_after(limit / 2);
    const auto [error] =
        co_await timer.async_wait(boost::asio::as_tuple(boost::asio::use_awaitable));
    if (error) co_return;
  }
}

bool stderr_is_journal() {
  const char* const stream = std::getenv("JOURNAL_STREAM");
  struct stat status {};
  return stream != nullptr && fstat(STDERR_FILENO, &status) == 0 &&
         stream == std::to_string(status.st_dev) + ':' + std::to_string(status.st_ino);
}

}  // namespace muster::host
