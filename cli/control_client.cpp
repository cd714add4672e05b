#include "cli/control_client.hpp"

#include <array>
#include <cerrno>
#include <cstring>
#include <string>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include <boost/json.hpp>

namespace muster::cli {
namespace {

/// Leaves room for a response that lists every node of the largest cluster.
constexpr std::size_t kMaxControlResponse = std::size_t{2} * 1024 * 1024;
constexpr time_t kControlTimeoutSeconds = 5;

}  // namespace

Result<boost::json::value, AskError> ask_control(const std::filesystem::path& path,
                                                 const boost::json::object& request) {
  sockaddr_un at{};
  at.sun_family = AF_UNIX;
  const std::string name = path.string();
  if (name.size() >= sizeof at.sun_path)
    return AskError{name + ": the path is too long for a Unix socket"};
  std::memcpy(at.sun_path, name.c_str(), name.size());
  const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const timeval timeout{kControlTimeoutSeconds, 0};
  (void)::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  std::string response;
  bool good = ::connect(fd, reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0;
  const std::string line = boost::json::serialize(request) + '\n';
  good = good &&
         ::send(fd, line.data(), line.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(line.size());
  std::array<char, 4096> part{};
  while (good && !response.ends_with('\n') && response.size() < kMaxControlResponse) {
    const ssize_t got = ::recv(fd, part.data(), part.size(), 0);
    good = got >= 0;
    if (got <= 0) break;
    response.append(part.data(), static_cast<std::size_t>(got));
  }
  const int error = errno;
  ::close(fd);
  if (!good) {
    return AskError{name + ": " + std::strerror(error) +
                    (error == EACCES
                         ? "; run this command as root"
                         : "; check that the daemon is running (systemctl status muster)")};
  }
  ErrorCode wrong;
  boost::json::value value = boost::json::parse(response, wrong);
  if (wrong) return AskError{name + " returned invalid JSON"};
  if (!is_true(value, "ok")) return AskError{name + ": " + text(value, "error")};
  return value;
}

}  // namespace muster::cli
