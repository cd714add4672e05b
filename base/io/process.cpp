#include "base/io/process.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.hpp"
#include "base/io/unique_fd.hpp"

namespace muster {
namespace {

Result<pid_t> spawn(std::vector<std::string>& arguments, const UniqueFd& output,
                    bool capture_stderr) {
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  posix_spawn_file_actions_t actions;
  ::posix_spawn_file_actions_init(&actions);
  ::posix_spawn_file_actions_adddup2(&actions, output.get(), STDOUT_FILENO);
  ::posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  if (capture_stderr) {
    ::posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO);
  } else {
    ::posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  }
  // Asio opens sockets without close-on-exec, and a child must not keep their ports in use.
  ::posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
  pid_t child = 0;
  const int error = ::posix_spawnp(&child, argv[0], &actions, nullptr, argv.data(), environ);
  ::posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return ErrorCode{error, boost::system::system_category()};
  return child;
}

/// Reads until end of file. Returns false if the deadline passes first.
bool collect_output(const UniqueFd& pipe, std::size_t max_bytes, TimePoint deadline,
                    std::string& text) {
  std::array<char, 65536> buffer{};
  for (TimePoint now = Clock::now(); now < deadline; now = Clock::now()) {
    pollfd readable{pipe.get(), POLLIN, 0};
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - now);
    if (::poll(&readable, 1, static_cast<int>(left.count())) <= 0) continue;
    const ssize_t got = ::read(pipe.get(), buffer.data(), buffer.size());
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return true;
    text.append(buffer.data(), std::min(static_cast<std::size_t>(got), max_bytes - text.size()));
  }
  return false;
}

/// Polls, because a program can close its output and keep running. Returns false on a timeout.
bool wait_for_exit(pid_t child, TimePoint deadline, int& exit_status) {
  int status = 0;
  pid_t exited = 0;
  while ((exited = ::waitpid(child, &status, WNOHANG)) == 0) {
    if (Clock::now() >= deadline) return false;
    ::poll(nullptr, 0, 1);
  }
  if (exited == child && WIFEXITED(status)) exit_status = WEXITSTATUS(status);
  return true;
}

}  // namespace

Result<ProgramOutput> run_program(std::vector<std::string> arguments,
                                  const ProgramOptions& options) {
  MUSTER_ASSERT(!arguments.empty());
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return errno_code();
  const UniqueFd pipe{ends[0]};
  const auto child = spawn(arguments, UniqueFd{ends[1]}, options.capture_stderr);
  if (!child) return child.error();
  const TimePoint deadline = Clock::now() + options.timeout;
  ProgramOutput output;
  output.timed_out = !collect_output(pipe, options.max_output_bytes, deadline, output.text) ||
                     !wait_for_exit(*child, deadline, output.status);
  if (output.timed_out) {
    ::kill(*child, SIGKILL);
    while (::waitpid(*child, nullptr, 0) < 0 && errno == EINTR) {
    }
  }
  return output;
}

}  // namespace muster
