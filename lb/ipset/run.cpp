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
constexpr std::chrono::seconds kPatience{15};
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

[[noreturn]] void become(const std::vector<std::string>& command, const Pipe& in, const Pipe& out,
                         const Pipe& err) {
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

/// Takes what there is; false: it was the end.
bool take(int fd, std::string& to) {
  std::array<char, 65536> part{};
  const auto size = ::read(fd, part.data(), part.size());
  if (size < 0 && (errno == EINTR || errno == EAGAIN)) return true;
  if (size <= 0) return false;
  if (to.size() < kMaxOutput) to.append(part.data(), static_cast<std::size_t>(size));
  return true;
}

/// Feeds and listens until the program has closed both ends. False: it takes too long.
bool talk(Pipe& in, Pipe& out, Pipe& err, const std::string& input, Done& done) {
  const auto limit = Clock::now() + kPatience;
  std::size_t written = 0;
  ::fcntl(in.end(1), F_SETFL, O_NONBLOCK);
  if (input.empty()) in.close(1);
  while (out.end(0) >= 0 || err.end(0) >= 0) {
    const auto left =
        std::chrono::duration_cast<std::chrono::milliseconds>(limit - Clock::now()).count();
    if (left <= 0) return false;
    std::array<pollfd, 3> all{
        {{out.end(0), POLLIN, 0}, {err.end(0), POLLIN, 0}, {in.end(1), POLLOUT, 0}}};
    if (::poll(all.data(), all.size(), static_cast<int>(left)) < 0 && errno != EINTR) return false;
    if (all[0].revents != 0 && !take(out.end(0), done.out)) out.close(0);
    if (all[1].revents != 0 && !take(err.end(0), done.err)) err.close(0);
    if (all[2].revents == 0) continue;
    const auto size = ::write(in.end(1), input.data() + written, input.size() - written);
    if (size > 0) written += static_cast<std::size_t>(size);
    const bool broken = size < 0 && errno != EAGAIN && errno != EINTR;
    if (broken || written == input.size()) in.close(1);
  }
  return true;
}

}  // namespace

Done run(const std::vector<std::string>& command, const std::string& input) {
  Done done;
  Pipe in;
  Pipe out;
  Pipe err;
  if (in.end(0) < 0 || out.end(0) < 0 || err.end(0) < 0) return done;
  const pid_t child = ::fork();
  if (child < 0) return done;
  if (child == 0) become(command, in, out, err);
  in.close(0);
  out.close(1);
  err.close(1);
  const bool ended = talk(in, out, err, input, done);
  if (!ended) ::kill(child, SIGKILL);
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) continue;
  if (ended && WIFEXITED(status)) done.status = WEXITSTATUS(status);
  if (!ended) done.err = "timed out after " + std::to_string(kPatience.count()) + " s";
  return done;
}

}  // namespace muster_ipset
