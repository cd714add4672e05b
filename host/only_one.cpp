#include "host/only_one.hpp"

#include <algorithm>
#include <cstddef>
#include <sstream>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <utility>

#include <boost/system/errc.hpp>

#include "base/io/users.hpp"
#include "host/system_files.hpp"

namespace muster::host {
namespace {

constexpr unsigned kNetAdmin = 12;  // linux/capability.h, CAP_NET_ADMIN

struct Address {
  sockaddr_un at{};
  socklen_t size = 0;
};

/// Abstract: a zero first, and no file.
Address abstract(const std::string& name) {
  Address address;
  address.at.sun_family = AF_UNIX;
  const std::size_t length = std::min(name.size(), sizeof address.at.sun_path - 1);
  std::copy_n(name.data(), length, address.at.sun_path + 1);
  address.size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + length);
  return address;
}

/// Whether that process may change what this network namespace's kernel does. In a user namespace
/// of its own anybody has every capability, and none of them counts here.
bool may_balance(pid_t pid) {
  if (pid <= 0) return false;  // it is in no process namespace that we see
  const std::string folder = "/proc/" + std::to_string(pid) + '/';
  const std::string users = read_or_empty(folder + "uid_map");
  if (users.empty() || users != read_or_empty("/proc/self/uid_map")) return false;
  std::istringstream words{read_or_empty(folder + "status")};
  for (std::string word; words >> word;) {
    std::uint64_t effective = 0;
    if (word == "CapEff:" && words >> std::hex >> effective) {
      return (effective >> kNetAdmin & 1U) != 0;
    }
  }
  return false;
}

/// A muster, or somebody whom one could not defend against anyway. The packaged daemon runs as the
/// user `muster`; it counts also where /proc does not show it.
bool is_one_of_us(const ucred& holder) {
  if (holder.uid == 0 || holder.uid == ::geteuid() || may_balance(holder.pid)) return true;
  const auto packaged = find_user("muster");
  return packaged && holder.uid == packaged->id;
}

bool is_held_by_us(const Address& address) {
  const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return false;
  ucred holder{};
  socklen_t size = sizeof holder;
  const int connected = ::connect(fd, reinterpret_cast<const sockaddr*>(&address.at), address.size);
  // One whose queue is full (EAGAIN) does not say who it is: see dismiss().
  const bool known =
      connected == 0 && ::getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &holder, &size) == 0;
  ::close(fd);
  return known && is_one_of_us(holder);
}

}  // namespace

Result<OnlyOne> OnlyOne::acquire(const std::string& name) {
  const Address address = abstract(name);
  OnlyOne mine{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!mine.taken()) return mine;
  const auto* at = reinterpret_cast<const sockaddr*>(&address.at);
  if (::bind(mine.fd_.get(), at, address.size) == 0 && ::listen(mine.fd_.get(), SOMAXCONN) == 0)
    return mine;
  if (is_held_by_us(address)) return make_error_code(boost::system::errc::address_in_use);
  return OnlyOne{-1};
}

void OnlyOne::dismiss() const noexcept {
  if (!taken()) return;
  for (int peer = 0; (peer = ::accept4(fd_.get(), nullptr, nullptr, SOCK_CLOEXEC)) >= 0;)
    ::close(peer);
}

}  // namespace muster::host
