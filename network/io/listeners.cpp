#include "network/io/listeners.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <cstring>
#include <dirent.h>
#include <memory>
#include <netinet/in.h>
#include <string>
#include <sys/socket.h>
#include <sys/stat.h>

#include <linux/inet_diag.h>
#include <linux/sock_diag.h>

#include "base/io/netlink.hpp"
#include "base/io/unique_fd.hpp"
#include "network/io/state_directory.hpp"

namespace muster::network {
namespace {

constexpr std::uint32_t kListening = 1U << 10;   // TCP_LISTEN
constexpr std::uint32_t kUnconnected = 1U << 7;  // TCP_CLOSE, the state of unconnected UDP sockets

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

/// Returns true if the socket listens on `at`. An empty `at` means every address.
bool covers(const inet_diag_msg& socket, const std::optional<IpAddress>& at) {
  const auto* bytes = reinterpret_cast<const std::uint8_t*>(socket.id.idiag_src);
  IpAddress::V6 whole{};
  std::memcpy(whole.data(), bytes, whole.size());
  const bool any = IpAddress{whole}.is_unspecified();
  if (any || !at) return true;
  const auto wanted = at->octets();
  return std::memcmp(bytes, wanted.data(), wanted.size()) == 0;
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
    if (read_system_file(process + "/cmdline").find(argument) == std::string::npos) continue;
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
  auto diagnosis = netlink::Socket::open(NETLINK_SOCK_DIAG);
  if (!diagnosis) return false;
  bool found = false;
  for (const std::uint8_t family : {std::uint8_t{AF_INET}, std::uint8_t{AF_INET6}}) {
    const bool tcp = port.protocol == Protocol::tcp;
    inet_diag_req_v2 request{};
    request.sdiag_family = family;
    request.sdiag_protocol = tcp ? IPPROTO_TCP : IPPROTO_UDP;
    request.idiag_states = tcp ? kListening : kUnconnected;
    netlink::Writer out;
    out.begin(SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_DUMP, diagnosis->next_sequence(), request);
    out.end();
    const auto done = diagnosis->request(out.bytes(), [&](const netlink::Message& message) {
      const auto one = message.fixed<inet_diag_msg>();
      const bool same = one && ntohs(one->id.idiag_sport) == port.port.number();
      if (!same || std::ranges::find(ignored, one->idiag_inode) != ignored.end()) return;
      if (covers(*one, port.address)) found = true;
    });
    if (!done) return found;
  }
  return found;
}

}  // namespace muster::network
