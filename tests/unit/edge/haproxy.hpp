#pragma once

// Runs Debian's HAProxy, with its files and sockets in a temporary directory.

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <string>
#include <sys/socket.h>
#include <sys/types.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/support/test_folder.hpp"

namespace muster::edge::testing {

inline constexpr const char* kHaproxy = "/usr/sbin/haproxy";

inline bool has_haproxy() {
  return std::filesystem::exists(kHaproxy);
}

/// The global and defaults sections that start a test configuration.
inline const std::string kPreamble =
    "global\n  maxconn 100\ndefaults\n  timeout connect 1s\n  timeout client 5s\n"
    "  timeout server 5s\n";

class Haproxy {
 public:
  /// Writes a file to the configuration directory, and returns its path.
  std::string put(const std::string& name, const std::string& text) const {
    return directory_.put(name, text);
  }
  std::string path() const { return directory_.path().string(); }

  /// Returns the errors and warnings of `haproxy -c`, or an empty string if there are none.
  std::string check(const std::string& configuration) const { return run("-c -q", configuration); }

  /// Returns true if `haproxy -c` reports an error. Ignores warnings.
  bool rejects(const std::string& configuration) const {
    const std::string file = put("haproxy.cfg", configuration);
    const std::string command = std::string{kHaproxy} + " -c -q -f " + file + " >/dev/null 2>&1";
    return std::system(command.c_str()) != 0;
  }

  void start(const std::string& configuration) {
    const std::string errors = run("-D -p " + path() + "/pid", configuration);
    if (!errors.empty()) throw std::runtime_error{errors};
    std::ifstream{path() + "/pid"} >> pid_;
  }

  Haproxy() = default;
  Haproxy(const Haproxy&) = delete;
  Haproxy& operator=(const Haproxy&) = delete;
  ~Haproxy() {
    if (pid_ > 0) ::kill(pid_, SIGKILL);
  }

  /// Sends a request to the Unix socket `socket` in path(), and returns the whole response.
  /// `request` holds the request line and the headers, each terminated by CRLF.
  std::string send_request(const std::string& socket, const std::string& request) const {
    const int connection = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    (path() + '/' + socket).copy(address.sun_path, sizeof address.sun_path - 1);
    std::string response;
    const std::string text = request + "Connection: close\r\n\r\n";
    if (::connect(connection, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 &&
        ::send(connection, text.data(), text.size(), MSG_NOSIGNAL) > 0) {
      char buffer[4096];
      for (ssize_t got = 0; (got = ::read(connection, buffer, sizeof buffer)) > 0;) {
        response.append(buffer, static_cast<std::size_t>(got));
      }
    }
    ::close(connection);
    return response;
  }

 private:
  std::string run(const std::string& options, const std::string& configuration) const {
    const std::string file = put("haproxy.cfg", configuration);
    const std::string command =
        std::string{kHaproxy} + " -dW " + options + " -f " + file + " >" + path() + "/output 2>&1";
    if (std::system(command.c_str()) == 0) return {};
    std::stringstream output;
    output << std::ifstream{path() + "/output"}.rdbuf() << configuration;
    return output.str();
  }

  muster::testing::TestFolder directory_;
  pid_t pid_ = 0;
};

}  // namespace muster::edge::testing
