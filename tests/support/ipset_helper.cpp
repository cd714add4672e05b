#include "tests/support/ipset_helper.hpp"

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <list>
#include <memory>
#include <mutex>
#include <poll.h>
#include <stdexcept>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

#include "base/assert.hpp"

namespace muster::testing {
namespace {

ino_t own_namespace() {
  struct stat found {};
  MUSTER_ASSERT(::stat("/proc/thread-self/ns/net", &found) == 0);
  return found.st_ino;
}

/// Imitates systemd's socket activation: starts muster-ipset when a connection arrives.
class Activation {
 public:
  explicit Activation(ino_t netns)
      : netns_{netns},
        path_{"/tmp/muster-ipset-" + std::to_string(::getpid()) + "-" + std::to_string(netns) +
              ".sock"} {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::memcpy(&address.sun_path[0], path_.data(), path_.size());
    listener_ = ::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    ::unlink(path_.c_str());
    if (::bind(listener_, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
        ::listen(listener_, 16) != 0) {
      throw std::runtime_error{path_ + ": " + std::strerror(errno)};
    }
    thread_ = std::thread{[this] { run(); }};
  }
  Activation(const Activation&) = delete;
  Activation& operator=(const Activation&) = delete;
  ~Activation() {
    stopped_ = true;
    kill(SIGTERM);
    thread_.join();
    ::close(listener_);
    ::unlink(path_.c_str());
  }
  ino_t netns() const { return netns_; }
  const std::string& path() const { return path_; }
  void kill(int signal) {
    const pid_t child = child_;
    if (child > 0) ::kill(child, signal);
  }

 private:
  void run() {
    while (!stopped_) {
      pollfd waiting{.fd = listener_, .events = POLLIN, .revents = 0};
      if (::poll(&waiting, 1, 50) <= 0) continue;
      const pid_t child = ::fork();
      if (child == 0) start();
      child_ = child;
      if (stopped_) kill(SIGTERM);
      while (::waitpid(child, nullptr, 0) < 0 && errno == EINTR) continue;
      child_ = 0;
    }
  }
  /// Uses a shell, which can set LISTEN_PID to its own PID. $MUSTER_IPSET overrides the program.
  [[noreturn]] void start() const {
    if (listener_ == 3) ::fcntl(3, F_SETFD, 0);
    if (listener_ != 3) ::dup2(listener_, 3);
    ::execl("/bin/sh", "sh", "-c",
            "LISTEN_PID=$$ LISTEN_FDS=1 exec \"${MUSTER_IPSET:-" MUSTER_IPSET "}\"", nullptr);
    ::_exit(127);
  }

  ino_t netns_;
  std::string path_;
  int listener_ = -1;
  std::atomic<pid_t> child_ = 0;
  std::atomic<bool> stopped_ = false;
  std::thread thread_;
};

/// A test uses at most two namespaces with a driver at a time.
constexpr std::size_t kMaxActivations = 4;

struct Activations {
  std::mutex mutex;
  std::list<std::unique_ptr<Activation>> activations;
  Activation& for_this_namespace() {
    const ino_t netns = own_namespace();
    for (const auto& one : activations) {
      if (one->netns() == netns) return *one;
    }
    if (activations.size() == kMaxActivations) activations.pop_front();
    return *activations.emplace_back(std::make_unique<Activation>(netns));
  }
};
Activations& all() {
  static Activations all;
  return all;
}

}  // namespace

std::string ipset_helper() {
  const std::scoped_lock lock{all().mutex};
  return all().for_this_namespace().path();
}

void kill_ipset_helper() {
  const std::scoped_lock lock{all().mutex};
  all().for_this_namespace().kill(SIGKILL);
}

}  // namespace muster::testing
