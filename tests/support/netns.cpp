#include "tests/support/netns.hpp"

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fcntl.h>
#include <fstream>
#include <sched.h>
#include <sstream>
#include <stdexcept>
#include <unistd.h>

namespace muster::testing {
namespace {

[[noreturn]] void fail(const std::string& what) {
  throw std::runtime_error{what + ": " + std::strerror(errno)};
}

std::string run_shell(const std::string& command) {
  std::FILE* pipe = ::popen(("exec 2>&1; " + command).c_str(), "r");
  if (pipe == nullptr) fail("popen");
  std::string output;
  std::array<char, 4096> part{};
  while (const std::size_t size = std::fread(part.data(), 1, part.size(), pipe)) {
    output.append(part.data(), size);
  }
  const int status = ::pclose(pipe);
  if (status != 0) throw std::runtime_error{"`" + command + "` failed: " + output};
  return output;
}

}  // namespace

std::optional<std::string> netns_missing() {
  std::optional<std::string> missing;
  std::thread{[&missing] {
    if (::unshare(CLONE_NEWNET) != 0) {
      missing = std::string{"no network namespaces here (CAP_SYS_ADMIN, CONFIG_NET_NS): "} +
                std::strerror(errno);
    } else if (std::system("ip link set lo up >/dev/null 2>&1") != 0) {
      missing = "`ip link set lo up` fails in a new namespace (CAP_NET_ADMIN, iproute2)";
    } else if (::access("/proc/net/if_inet6", F_OK) != 0) {
      missing = "this kernel has no IPv6 (ipv6.disable)";
    }
  }}.join();
  return missing;
}

Netns::Netns() {
  std::string problem;
  std::thread{[this, &problem] {
    if (::unshare(CLONE_NEWNET) != 0) {
      problem = std::string{"unshare: "} + std::strerror(errno);
      return;
    }
    fd_ = ::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
    if (fd_ < 0) problem = std::string{"/proc/thread-self/ns/net: "} + std::strerror(errno);
  }}.join();
  if (fd_ < 0) throw std::runtime_error{problem};
  // Link-local addresses too are there at once, and routes do not change under a test.
  sysctl("net/ipv6/conf/all/accept_dad", "0");
  sysctl("net/ipv6/conf/default/accept_dad", "0");
  ip("link set lo up");
}

Netns::~Netns() {
  if (fd_ >= 0) ::close(fd_);
}

void Netns::enter() const {
  if (::setns(fd_, CLONE_NEWNET) != 0) fail("setns");
}

void Netns::run_on_thread(void (*function)(void*), void* argument) const {
  std::exception_ptr failure;
  std::thread{[&] {
    try {
      enter();
      function(argument);
    } catch (...) {
      failure = std::current_exception();
    }
  }}.join();
  if (failure) std::rethrow_exception(failure);
}

std::string Netns::shell(const std::string& command) const {
  return run([&command] { return run_shell(command); });
}

void Netns::ip(const std::string& commands) const {
  shell("exec ip -batch - <<'END'\n" + commands + "\nEND");
}

void Netns::sysctl(const std::string& name, const std::string& value) const {
  run([&] {
    if (!(std::ofstream{"/proc/sys/" + name} << value << std::flush)) fail("sysctl " + name);
  });
}

std::string Netns::path() const {
  return "/proc/" + std::to_string(::getpid()) + "/fd/" + std::to_string(fd_);
}

void connect(const VethEnd& a, const VethEnd& b) {
  std::string commands =
      "link add " + a.name + " type veth peer name " + b.name + " netns " + b.netns.path() + '\n';
  for (const VethEnd* end : {&a, &b}) {
    std::istringstream addresses{end->addresses};
    for (std::string address; addresses >> address;) {
      // A fresh IPv6 address cannot be used for a second while duplicates are looked for.
      const std::string nodad = address.find(':') != std::string::npos ? " nodad" : "";
      commands += "addr add " + address + " dev " + end->name + nodad + '\n';
    }
    end->netns.ip(commands + "link set " + end->name + " up");
    commands.clear();
  }
}

}  // namespace muster::testing
