#include "host/port_owner.hpp"

#include <algorithm>
#include <fstream>
#include <netinet/in.h>
#include <optional>
#include <vector>

#include <boost/system/errc.hpp>

#include "base/io/socket_diag.hpp"
#include "base/io/users.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kMaxProcesses = 1'000'000;  // looked into

bool overlaps(const diag::InetSocket& socket, const Endpoint& wanted) {
  const bool is_v6_only = netlink::find(socket.attributes, INET_DIAG_SKV6ONLY).u8() == 1;
  if (is_v6_only && wanted.address.is_v4()) return false;
  const Endpoint& bound = socket.local;
  return bound.port == wanted.port &&
         (bound.address == wanted.address || bound.address.is_unspecified() ||
          wanted.address.is_unspecified());
}

/// Returns the first socket that keeps another from being bound to one of `wanted`.
std::optional<inet_diag_msg> find_socket(std::uint8_t protocol,
                                         const std::vector<Endpoint>& wanted) {
  std::optional<inet_diag_msg> found;
  const std::uint32_t states = protocol == IPPROTO_TCP ? diag::kListening : ~0U;
  (void)diag::each_socket(protocol, states, 0, [&](const diag::InetSocket& socket) {
    const auto conflicts = [&socket](const Endpoint& at) { return overlaps(socket, at); };
    if (!found && std::ranges::any_of(wanted, conflicts)) found = socket.header;
  });
  return found;
}

bool has_socket(const fs::path& process, const std::string& socket) {
  std::error_code closed;  // another user's, or gone meanwhile
  for (fs::directory_iterator fd{process / "fd", closed}, last; !closed && fd != last;
       fd.increment(closed)) {
    std::error_code unread;
    if (fs::read_symlink(fd->path(), unread) == socket) return true;
  }
  return false;
}

// systemd may keep a service's sockets beside the service, from its start or over its restarts
// (systemd.socket(5), FileDescriptorStoreMax): who answers there is the other one.
std::string holder(const fs::path& proc, const std::string& inode) {
  const std::string wanted = "socket:[" + inode + ']';
  std::error_code error;
  std::size_t seen = 0;
  std::string keeper;
  for (fs::directory_iterator each{proc, error}, end; !error && each != end;
       each.increment(error)) {
    const std::string pid = each->path().filename().string();
    if (pid.find_first_not_of("0123456789") != std::string::npos) continue;
    if (++seen > kMaxProcesses) break;
    if (!has_socket(each->path(), wanted)) continue;
    std::string name;
    std::getline(std::ifstream{each->path() / "comm"}, name);
    std::string found = name + " (pid " + pid + ')';
    if (name != "systemd") return found;
    keeper = std::move(found);
  }
  return keeper;
}

}  // namespace

std::string port_owner(const std::vector<Endpoint>& wanted, Transport transport,
                       const fs::path& proc) {
  auto socket = find_socket(IPPROTO_TCP, wanted);
  if (!socket && transport != Transport::tcp) socket = find_socket(IPPROTO_UDP, wanted);
  if (!socket) return {};
  if (std::string program = holder(proc, std::to_string(socket->idiag_inode)); !program.empty()) {
    return program;
  }
  const auto user = find_user(uid_t{socket->idiag_uid});
  return "a process of user " + (user ? user->name : std::to_string(socket->idiag_uid));
}

std::string bind_advice(const ErrorCode& error, const std::vector<Endpoint>& wanted,
                        const std::string& option) {
  namespace errc = boost::system::errc;
  if (error == errc::address_in_use) {
    const std::string owner = port_owner(wanted);
    return ": " + (owner.empty() ? "another process" : owner) +
           " is using it; stop that process, or set a different address in " + option;
  }
  if (error == errc::address_not_available) {
    return ": this host does not have that address; correct " + option;
  }
  if (error == errc::permission_denied) {
    return ": ports below 1024 require root or CAP_NET_BIND_SERVICE, which muster.service grants; "
           "without them, set a higher port in " +
           option;
  }
  return {};
}

}  // namespace muster::host
