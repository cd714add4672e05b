#include "network/io/listeners.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <dirent.h>
#include <memory>
#include <netinet/in.h>
#include <string>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/io/socket_diag.hpp"
#include "base/io/unique_fd.hpp"
#include "network/io/state_directory.hpp"

namespace muster::network {
namespace {

/// The fast path: returns true if the port can be bound on all addresses.
bool is_free(const HostPort& port) {
  const int type = port.protocol == Protocol::tcp ? SOCK_STREAM : SOCK_DGRAM;
  const UniqueFd socket{::socket(AF_INET6, type | SOCK_CLOEXEC, 0)};
  if (!socket.valid()) return false;
  // For TCP, SO_REUSEADDR ignores TIME_WAIT sockets. For UDP, it would share the port.
  const int on = port.protocol == Protocol::tcp ? 1 : 0;
  (void)::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  sockaddr_in6 any{};
  any.sin6_family = AF_INET6;
  any.sin6_port = htons(port.port.number());
  return ::bind(socket.get(), reinterpret_cast<const sockaddr*>(&any), sizeof any) == 0;
}

/// Returns the paths of a directory's entries that begin with a digit.
std::vector<std::string> numbered_entries(const std::string& path) {
  std::vector<std::string> paths;
  const std::unique_ptr<DIR, int (*)(DIR*)> directory{::opendir(path.c_str()), ::closedir};
  if (directory == nullptr) return paths;
  // NOLINTNEXTLINE(concurrency-mt-unsafe): the stream is not shared
  while (const dirent* entry = ::readdir(directory.get())) {
    if (entry->d_name[0] >= '0' && entry->d_name[0] <= '9') {
      paths.push_back(path + '/' + entry->d_name);
    }
  }
  return paths;
}

}  // namespace

std::vector<std::uint64_t> runtime_sockets(std::string_view container_id) {
  const std::string argument = '\0' + std::string{container_id} + '\0';
  std::vector<std::uint64_t> inodes;
  for (const std::string& process : numbered_entries("/proc")) {
    if (!read_system_file(process + "/cmdline").contains(argument)) continue;
    for (const std::string& descriptor : numbered_entries(process + "/fd")) {
      struct stat info {};
      if (::stat(descriptor.c_str(), &info) == 0 && S_ISSOCK(info.st_mode)) {
        inodes.push_back(info.st_ino);
      }
    }
  }
  return inodes;
}

bool has_listener(const HostPort& port, const std::vector<std::uint64_t>& ignored) {
  if (is_free(port)) return false;
  bool found = false;
  const auto check = [&](const diag::InetSocket& one) {
    const IpAddress& at = one.local.address;
    const bool covers = at.is_unspecified() || !port.address || at == *port.address;
    found = found || (one.local.port == port.port && covers &&
                      std::ranges::count(ignored, one.header.idiag_inode) == 0);
  };
  const bool tcp = port.protocol == Protocol::tcp;
  (void)diag::each_socket(tcp ? IPPROTO_TCP : IPPROTO_UDP, tcp ? diag::kListening : diag::kClosed,
                          0, check);
  return found;
}

}  // namespace muster::network
