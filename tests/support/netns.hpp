#pragma once

#include <exception>
#include <optional>
#include <string>
#include <thread>
#include <type_traits>
#include <utility>

#include "tests/support/skip.hpp"

namespace muster::testing {

/// Why this process cannot make network namespaces; empty if it can. Tests that need them begin
/// with MUSTER_NEEDS_NETNS().
std::optional<std::string> netns_missing();

/// A network namespace of its own, with `lo` up. It has no name: nothing is left in /run/netns,
/// and it is gone with this object and the sockets opened in it, also when the process dies.
class Netns {
 public:
  Netns();
  Netns(Netns&& other) noexcept : fd_{std::exchange(other.fd_, -1)} {}
  Netns& operator=(Netns&&) = delete;
  ~Netns();

  /// Runs `function` on a new thread inside, waits for it, hands on what it returns or throws.
  /// Sockets and threads made there stay in the namespace. doctest checks may be used inside.
  template <class Function>
  auto run(Function function) const {
    using Value = std::invoke_result_t<Function>;
    if constexpr (std::is_void_v<Value>) {
      run_on_thread([](void* erased) { (*static_cast<Function*>(erased))(); }, &function);
    } else {
      std::optional<Value> value;
      run([&] { value.emplace(function()); });
      return std::move(*value);
    }
  }

  /// Moves the calling thread inside, for good.
  void enter() const;

  /// Runs a shell command inside; returns what it printed. Throws std::runtime_error, with what it
  /// printed, if it fails.
  std::string shell(const std::string& command) const;

  /// Runs `ip` commands, one per line, in a single process. Throws like shell().
  void ip(const std::string& commands) const;

  /// Writes a kernel parameter. `name` is its path below /proc/sys.
  void sysctl(const std::string& name, const std::string& value) const;

  /// What `ip` takes for this namespace after the word netns, in any process of this user.
  std::string path() const;

 private:
  /// Not a template, because std::thread and std::function compile slowly for hundreds of lambdas.
  void run_on_thread(void (*function)(void*), void* argument) const;

  int fd_ = -1;
};

/// Joins two namespaces by a veth pair, both ends up, with these addresses ("10.0.0.1/24"; more
/// than one may be given, separated by spaces).
struct VethEnd {
  const Netns& netns;
  std::string name;
  std::string addresses;
};
void connect(const VethEnd& a, const VethEnd& b);

}  // namespace muster::testing

/// Leaves a doctest test case, visibly, where namespaces cannot be made. ctest shows it as skipped.
#define MUSTER_NEEDS_NETNS()                                       \
  do {                                                             \
    if (const auto missing = ::muster::testing::netns_missing()) { \
      ::muster::testing::skip(*missing);                           \
      return;                                                      \
    }                                                              \
  } while (false)
