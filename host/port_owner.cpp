#include "host/port_owner.hpp"

#include <algorithm>
#include <array>
#include <fstream>
#include <sstream>
#include <string_view>
#include <vector>

#include <boost/system/errc.hpp>

#include "base/io/users.hpp"
#include "base/text.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kListens = "0A";       // TCP_LISTEN, in /proc/net/tcp
constexpr std::size_t kMaxProcesses = 1'000'000;  // looked into

struct Socket {
  std::string inode;
  std::string user;
};

unsigned hex(std::string_view text) {
  return parse_number<unsigned>(text, 16).value_or(0);
}

// `0100007F:0035`: the octets of each 32 bits are in the order of this machine.
bool in_the_way(std::string_view local, const Endpoint& wanted) {
  const std::size_t colon = local.find(':');
  if (colon == std::string_view::npos || hex(local.substr(colon + 1)) != wanted.port.number()) {
    return false;
  }
  const std::string_view address = local.substr(0, colon);
  if (address.find_first_not_of('0') == std::string_view::npos) return true;  // all addresses
  if (wanted.address.is_unspecified()) return true;
  const auto octets = wanted.address.octets();
  if (address.size() != 2 * octets.size()) return false;
  for (std::size_t i = 0; i < octets.size(); ++i) {
    const std::size_t at = 4 * (i / 4) + (3 - i % 4);
    if (hex(address.substr(2 * at, 2)) != octets[i]) return false;
  }
  return true;
}

std::string name_of(const std::string& uid) {
  const auto user = find_user(static_cast<uid_t>(std::strtoul(uid.c_str(), nullptr, 10)));
  return user ? user->name : uid;
}

// The first socket in the way. Fields: proc(5), /proc/net/tcp.
Socket find_socket(const fs::path& table, bool tcp, const std::vector<Endpoint>& wanted) {
  std::ifstream in{table};
  std::string line;
  std::getline(in, line);  // the heads of the columns
  while (std::getline(in, line)) {
    std::istringstream words{line};
    std::array<std::string, 10> field;
    for (std::string& each : field) words >> each;
    if (tcp && field[3] != kListens) continue;
    if (std::ranges::any_of(wanted, [&](const auto& at) { return in_the_way(field[1], at); })) {
      return {field[9], name_of(field[7])};
    }
  }
  return {};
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
  for (const char* table : {"tcp", "tcp6", "udp", "udp6"}) {
    const bool tcp = std::string_view{table}.starts_with("tcp");
    if (!tcp && transport == Transport::tcp) continue;
    const Socket found = find_socket(proc / "net" / table, tcp, wanted);
    if (found.inode.empty()) continue;
    const std::string program = holder(proc, found.inode);
    return program.empty() ? "a process of user " + found.user : program;
  }
  return {};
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
    return ": ports below 1024 require root or CAP_NET_BIND_SERVICE, which muster.service grants";
  }
  return {};
}

}  // namespace muster::host
