#include "edge/io/haproxy_client.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <boost/system/errc.hpp>

namespace muster::edge {
namespace {

namespace errc = boost::system::errc;

constexpr std::size_t kMaxResponse = std::size_t{64} << 20;
constexpr std::size_t kMaxOutput = std::size_t{64} << 10;

class Descriptor {
 public:
  explicit Descriptor(int fd) noexcept : fd_{fd} {}
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;
  ~Descriptor() { close(); }
  void close() {
    if (fd_ >= 0) ::close(fd_);
    fd_ = -1;
  }
  int get() const noexcept { return fd_; }

 private:
  int fd_;
};

ErrorCode last_error() {
  return {errno, boost::system::system_category()};
}

Result<void> connect_to(const std::string& socket, const Descriptor& fd) {
  if (fd.get() < 0) return last_error();
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (socket.size() >= sizeof address.sun_path) return make_error_code(errc::filename_too_long);
  std::memcpy(address.sun_path, socket.data(), socket.size());
  if (::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0) {
    return {};
  }
  // EAGAIN means that the backlog is full, so the process is not accepting connections.
  return errno == EAGAIN ? make_error_code(errc::timed_out) : last_error();
}

/// Waits for `events`, until `end` at the latest.
Result<void> await(int fd, short events, TimePoint end) {
  for (;;) {
    const auto left = std::chrono::duration_cast<Duration>(end - Clock::now());
    if (left <= Duration{0}) return make_error_code(errc::timed_out);
    pollfd one{fd, events, 0};
    const int ready = ::poll(&one, 1, static_cast<int>(left.count()));
    if (ready > 0) return {};
    if (ready < 0 && errno != EINTR) return last_error();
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
    if (got < 0) return last_error();
    if (got == 0) return all;
    all.append(part.data(), std::min(static_cast<std::size_t>(got), max_bytes - all.size()));
  }
}

int wait_for_exit(pid_t child, bool in_time) {
  if (!in_time) ::kill(child, SIGKILL);
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return in_time && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

}  // namespace

Result<std::string> query_socket(const std::string& socket, std::string_view line, Duration limit) {
  const TimePoint end = Clock::now() + limit;
  const Descriptor fd{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (const auto done = connect_to(socket, fd); !done) return done.error();
  std::string text{line};
  text += '\n';
  for (std::string_view left = text; !left.empty();) {
    if (const auto ready = await(fd.get(), POLLOUT, end); !ready) return ready.error();
    const ssize_t sent = ::send(fd.get(), left.data(), left.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno != EINTR && errno != EAGAIN) return last_error();
    if (sent > 0) left.remove_prefix(static_cast<std::size_t>(sent));
  }
  // The master process keeps the connection open until the client shuts it down.
  ::shutdown(fd.get(), SHUT_WR);
  return read_all(fd.get(), kMaxResponse, end);
}

bool has_no_listener(const std::string& socket) {
  const Descriptor fd{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  const auto done = connect_to(socket, fd);
  return !done && (done.error() == errc::connection_refused ||
                   done.error() == errc::no_such_file_or_directory);
}

ProgramResult run_program(const std::vector<std::string>& arguments, Duration limit) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return {};
  const Descriptor from{ends[0]};
  Descriptor to{ends[1]};
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_adddup2(&actions, to.get(), STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&actions, to.get(), STDERR_FILENO);
  std::vector<char*> argv;
  std::vector<std::string> texts = arguments;
  argv.reserve(texts.size() + 1);
  for (std::string& text : texts) argv.push_back(text.data());
  argv.push_back(nullptr);
  pid_t child = 0;
  const int failed = ::posix_spawnp(&child, argv[0], &actions, nullptr, argv.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  to.close();
  if (failed != 0) return {-1, std::strerror(failed)};
  const auto output = read_all(from.get(), kMaxOutput, Clock::now() + limit);
  return {wait_for_exit(child, output.has_value()), output ? *output : output.error().message()};
}

}  // namespace muster::edge
