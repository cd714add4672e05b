// SPDX-License-Identifier: GPL-2.0-only
#include "run.hpp"

#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

namespace muster_ipset {
namespace {

using Clock = std::chrono::steady_clock;

/// iptables-restore waits 5 s for its lock, for each of two tables.
constexpr std::chrono::seconds kTimeout{15};
/// A node with 100,000 rules lists 10 MB.
constexpr std::size_t kMaxOutput = 64U << 20;

class Pipe {
 public:
  Pipe() {
    if (::pipe2(ends_.data(), O_CLOEXEC) != 0) ends_ = {-1, -1};
  }
  Pipe(const Pipe&) = delete;
  Pipe& operator=(const Pipe&) = delete;
  ~Pipe() {
    close(0);
    close(1);
  }
  int end(std::size_t which) const { return ends_.at(which); }
  void close(std::size_t which) {
    if (const int fd = std::exchange(ends_.at(which), -1); fd >= 0) ::close(fd);
  }

 private:
  std::array<int, 2> ends_{};
};

[[noreturn]] void exec_child(const std::vector<std::string>& command, const Pipe& in,
                             const Pipe& out, const Pipe& err) {
  ::dup2(in.end(0), STDIN_FILENO);
  ::dup2(out.end(1), STDOUT_FILENO);
  ::dup2(err.end(1), STDERR_FILENO);
  std::vector<char*> arguments;
  arguments.reserve(command.size() + 1);
  for (const std::string& word : command) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  ::execvp(arguments[0], arguments.data());
  ::_exit(errno == ENOENT ? 127 : 126);
}

/// Appends the available data to `to`. Returns false at the end of the stream.
bool read_available(int fd, std::string& to) {
  std::array<char, 65536> part{};
  const auto size = ::read(fd, part.data(), part.size());
  if (size < 0 && (errno == EINTR || errno == EAGAIN)) return true;
  if (size <= 0) return false;
  if (to.size() < kMaxOutput) to.append(part.data(), static_cast<std::size_t>(size));
  return true;
}

/// Writes the input and reads the output until the child closes stdout and stderr. Returns false on
/// timeout.
bool communicate(Pipe& in, Pipe& out, Pipe& err, const std::string& input, CommandResult& result) {
  const auto deadline = Clock::now() + kTimeout;
  std::size_t written = 0;
  ::fcntl(in.end(1), F_SETFL, O_NONBLOCK);
  if (input.empty()) in.close(1);
  while (out.end(0) >= 0 || err.end(0) >= 0) {
    const auto left =
        std::chrono::duration_cast<std::chrono::milliseconds>(deadline - Clock::now()).count();
    if (left <= 0) return false;
    std::array<pollfd, 3> fds{
        {{out.end(0), POLLIN, 0}, {err.end(0), POLLIN, 0}, {in.end(1), POLLOUT, 0}}};
    if (::poll(fds.data(), fds.size(), static_cast<int>(left)) < 0 && errno != EINTR) return false;
    if (fds[0].revents != 0 && !read_available(out.end(0), result.out)) out.close(0);
    if (fds[1].revents != 0 && !read_available(err.end(0), result.err)) err.close(0);
    if (fds[2].revents == 0) continue;
    const auto size = ::write(in.end(1), input.data() + written, input.size() - written);
    if (size > 0) written += static_cast<std::size_t>(size);
    const bool broken = size < 0 && errno != EAGAIN && errno != EINTR;
    if (broken || written == input.size()) in.close(1);
  }
  return true;
}

}  // namespace

CommandResult run(const std::vector<std::string>& command, const std::string& input) {
  CommandResult result;
  Pipe in;
  Pipe out;
  Pipe err;
  if (in.end(0) < 0 || out.end(0) < 0 || err.end(0) < 0) return result;
  const pid_t child = ::fork();
  if (child < 0) return result;
  if (child == 0) exec_child(command, in, out, err);
  in.close(0);
  out.close(1);
  err.close(1);
  const bool finished = communicate(in, out, err, input, result);
  if (!finished) ::kill(child, SIGKILL);
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) continue;
  if (finished && WIFEXITED(status)) result.status = WEXITSTATUS(status);
  if (!finished) result.err = "timed out after " + std::to_string(kTimeout.count()) + " s";
  return result;
}

}  // namespace muster_ipset
