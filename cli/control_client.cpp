#include "cli/control_client.hpp"

#include <array>
#include <cerrno>
#include <cstring>
#include <string>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include "base/io/unique_fd.hpp"

namespace muster::cli {
namespace {

/// Leaves room for a response that lists every node of the largest cluster.
constexpr std::size_t kMaxControlResponse = std::size_t{2} * 1024 * 1024;
constexpr time_t kControlTimeoutSeconds = 5;

AskError socket_error(const std::string& path) {
  const int error = errno;
  return {path + ": " + std::strerror(error) +
          (error == EACCES ? "; run this command as root"
                           : "; check that the daemon is running (systemctl status muster)")};
}

}  // namespace

Result<boost::json::value, AskError> ask_control(const std::filesystem::path& path,
                                                 const api::ControlRequest& request) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::string name = path.string();
  if (name.size() >= sizeof address.sun_path) {
    return AskError{name + ": the path is too long for a Unix socket"};
  }
  std::memcpy(address.sun_path, name.c_str(), name.size());
  const UniqueFd fd{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  const timeval timeout{kControlTimeoutSeconds, 0};
  (void)::setsockopt(fd.get(), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  const std::string line = boost::json::serialize(api::to_json(request)) + '\n';
  if (::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      ::send(fd.get(), line.data(), line.size(), MSG_NOSIGNAL) != std::ssize(line)) {
    return socket_error(name);
  }
  std::string response;
  std::array<char, 4096> buffer{};
  while (!response.ends_with('\n') && response.size() < kMaxControlResponse) {
    const ssize_t size = ::recv(fd.get(), buffer.data(), buffer.size(), 0);
    if (size < 0) return socket_error(name);
    if (size == 0) break;
    response.append(buffer.data(), static_cast<std::size_t>(size));
  }
  ErrorCode error;
  boost::json::value json = boost::json::parse(response, error);
  if (error) return AskError{name + " returned invalid JSON"};
  const auto result = api::from_json<api::ControlResult>(json);
  if (!result.ok) return AskError{name + ": " + *result.error};
  return json;
}

}  // namespace muster::cli
