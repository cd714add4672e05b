// SPDX-License-Identifier: GPL-2.0-only
//
// muster-ipset maintains the ipsets and iptables rules of the IPVS guard on behalf of the daemon.
// systemd passes the listening socket (sd_listen_fds(3)), and the helper exits when it is idle.
// Each connection has its own process, so a wait for the iptables lock blocks no other connection.
//
// Each request message gets one response message: `ok` followed by result lines, or `no REASON`.
// Addresses must be numeric. The first line of a request is the command:
//
//   edit     Applies the following `add SET ELEMENT` and `del SET ELEMENT` lines in order, and
//            stops at the first failure (see Sets::edit()).
//   rules    Creates the sets, and installs the rules first in their chains. Responds with
//            `changed` if it changed any rule, and lists the chains with a DROP policy.
//   try      Checks that `rules` would succeed, without lasting changes. Lists the same chains.
//   remove   Removes all sets and rules, and lists them.
//
// `rules` and `try` take these lines:
//
//   4 ADDRESS, 6 ADDRESS          Enables a family. ADDRESS is an unused address in its VIP range.
//   accept NETWORK                Accepts connections whose original destination is in NETWORK.
//   accept ADDRESS tcp|udp PORT   Accepts connections to one VIP.

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <poll.h>
#include <sstream>
#include <string>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

#include "rules.hpp"
#include "sets.hpp"

namespace muster_ipset {
namespace {

constexpr int kListenFd = 3;  // SD_LISTEN_FDS_START
constexpr int kIdleMilliseconds = 60'000;
constexpr int kMaxConnections = 8;  // the daemon uses two, and `muster check` one
constexpr std::size_t kMaxMessage = 65'536;

/// Serializes rule changes across connections, so that a request from a daemon that has since
/// exited cannot restore rules that a later request removed.
class RulesLock {
 public:
  RulesLock() : fd_{::open("/proc/self/exe", O_RDONLY | O_CLOEXEC)} { ::flock(fd_, LOCK_EX); }
  RulesLock(const RulesLock&) = delete;
  RulesLock& operator=(const RulesLock&) = delete;
  ~RulesLock() { ::close(fd_); }

 private:
  int fd_;
};

std::string error_response(const std::string& reason) {
  return "no " + reason;
}
/// `lines` are newline-terminated; the response omits the last newline.
std::string ok_response(const std::string& lines) {
  return lines.empty() ? "ok" : "ok\n" + lines.substr(0, lines.size() - 1);
}

bool is_address(const std::string& text, bool v6) {
  std::array<unsigned char, 16> bytes{};
  return ::inet_pton(v6 ? AF_INET6 : AF_INET, text.c_str(), bytes.data()) == 1;
}

/// Converts the arguments of an `accept` line to a conntrack match. Returns an empty string if they
/// are malformed.
std::string parse_accept(std::istringstream& words, bool& v6) {
  std::string destination;
  std::string protocol;
  unsigned port = 0;
  words >> destination;
  const std::string address = destination.substr(0, destination.find('/'));
  v6 = address.contains(':');
  const std::string length =
      destination.size() > address.size() ? destination.substr(address.size() + 1) : "";
  const bool digits = length.size() <= 3 && std::all_of(length.begin(), length.end(), [](char c) {
                        return c >= '0' && c <= '9';
                      });
  if (!is_address(address, v6) || !digits) return {};
  if (!(words >> protocol)) return "--ctorigdst " + destination;
  if ((protocol != "tcp" && protocol != "udp") || !(words >> port) || port > 65535) return {};
  return "--ctproto " + protocol + " --ctorigdst " + destination + " --ctorigdstport " +
         std::to_string(port);
}

/// Parses the lines of a `rules` or `try` request. Returns an empty list if they are malformed.
std::vector<FamilyRules> parse_families(std::istringstream& lines) {
  std::vector<FamilyRules> families;
  std::vector<std::string> accept[2];
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words{line};
    std::string keyword;
    words >> keyword;
    if (keyword == "accept") {
      bool v6 = false;
      const std::string match = parse_accept(words, v6);
      if (match.empty()) return {};
      accept[v6 ? 1 : 0].push_back(match);
      continue;
    }
    FamilyRules wanted{.v6 = keyword == "6"};
    if (!(words >> wanted.unused_address) || (keyword != "4" && keyword != "6") ||
        !is_address(wanted.unused_address, wanted.v6)) {
      return {};
    }
    families.push_back(wanted);
  }
  for (FamilyRules& wanted : families) wanted.accept = accept[wanted.v6 ? 1 : 0];
  return families;
}

std::string handle_edit(std::istringstream& text, Sets& sets) {
  std::vector<std::string> lines;
  for (std::string line; std::getline(text, line);) {
    if (!is_valid_edit(line)) return error_response("malformed request");
    lines.push_back(line);
  }
  const std::string problem = sets.edit(lines);
  return problem.empty() ? "ok" : error_response(problem);
}

/// Removes the rules and sets that a failed request created, and keeps those that already existed.
void roll_back(const std::vector<FamilyRules>& families, Sets& sets) {
  for (const FamilyRules& wanted : families) {
    std::string removed;
    if (sets.is_new(wanted.v6)) remove(wanted.v6, removed);
  }
  sets.finish_creation(false);
}

std::string handle_rules(std::istringstream& lines, Sets& sets) {
  const std::vector<FamilyRules> families = parse_families(lines);
  if (families.empty()) return error_response("malformed request");
  std::string changed_line;
  std::string dropping;
  for (const FamilyRules& wanted : families) {
    Outcome outcome{.problem = sets.create(wanted.v6, false)};
    if (outcome.problem.empty()) outcome = install(wanted);
    if (!outcome.problem.empty()) {
      roll_back(families, sets);
      return error_response(outcome.problem);
    }
    if (outcome.changed) changed_line = "changed\n";
    dropping += outcome.dropping;
  }
  sets.finish_creation(true);
  return ok_response(changed_line + dropping);
}

std::string handle_try(std::istringstream& lines, Sets& sets) {
  const std::vector<FamilyRules> families = parse_families(lines);
  if (families.empty()) return error_response("malformed request");
  std::string dropping;
  for (const FamilyRules& wanted : families) {
    Outcome outcome{.problem = sets.create(wanted.v6, true)};
    if (outcome.problem.empty()) outcome = check_support(wanted);
    sets.finish_creation(false);
    if (!outcome.problem.empty()) return error_response(outcome.problem);
    dropping += outcome.dropping;
  }
  return ok_response(dropping);
}

/// Removes the rules first, because a set cannot be destroyed while a rule references it.
std::string handle_remove(Sets& sets) {
  std::string removed;
  std::string first_error;
  for (const bool v6 : {false, true}) {
    const std::string rules = remove(v6, removed);
    const std::string set_error = sets.destroy(v6, removed);
    if (first_error.empty() && !set_error.empty()) first_error = rules.empty() ? set_error : rules;
  }
  if (!first_error.empty()) return error_response(first_error);
  return ok_response(removed);
}

std::string handle_request(const std::string& request, Sets& sets) {
  std::istringstream lines{request};
  std::string verb;
  std::getline(lines, verb);
  if (verb == "edit") return handle_edit(lines, sets);
  const RulesLock lock;
  if (verb == "rules") return handle_rules(lines, sets);
  if (verb == "try") return handle_try(lines, sets);
  if (verb == "remove") return handle_remove(sets);
  return error_response("malformed request");
}

void serve(int connection) {
  Sets sets;
  std::vector<char> message(kMaxMessage + 1);
  for (;;) {
    const auto size = ::recv(connection, message.data(), message.size(), 0);
    if (size < 0 && errno == EINTR) continue;
    if (size <= 0) return;
    const bool fits = static_cast<std::size_t>(size) <= kMaxMessage;
    const std::string request{message.data(), static_cast<std::size_t>(size)};
    const std::string response =
        fits ? handle_request(request, sets) : error_response("request too large");
    if (response.starts_with("no")) std::fprintf(stderr, "%s\n", response.c_str() + 3);
    if (::send(connection, response.data(), std::min(response.size(), kMaxMessage), MSG_NOSIGNAL) <
        0)
      return;
  }
}

/// Reaps exited children and returns the number still running.
int reap(int running) {
  while (running > 0 && ::waitpid(-1, nullptr, WNOHANG) > 0) --running;
  return running;
}

void run_child(int connection) {
  ::prctl(PR_SET_PDEATHSIG, SIGTERM);
  ::close(kListenFd);
  serve(connection);
  std::exit(0);
}

int accept_connections() {
  int running = 0;
  for (;;) {
    // Poll at least once a second while there are children to reap.
    pollfd listener{.fd = kListenFd, .events = POLLIN, .revents = 0};
    const int ready = ::poll(&listener, 1, running > 0 ? 1000 : kIdleMilliseconds);
    running = reap(running);
    if (ready == 0 && running == 0) return 0;
    if (ready < 0 && errno != EINTR) return 1;
    if (ready <= 0) continue;
    const int connection = ::accept4(kListenFd, nullptr, nullptr, SOCK_CLOEXEC);
    if (connection < 0 && errno != EINTR && errno != ECONNABORTED && errno != EAGAIN) return 1;
    if (connection < 0) continue;
    const pid_t child = running < kMaxConnections ? ::fork() : -1;
    if (child == 0) run_child(connection);
    if (child > 0) ++running;
    ::close(connection);
  }
}

/// Returns true if systemd passed exactly one socket to this process, rather than to an ancestor.
bool is_socket_activated() {
  const auto number = [](const char* name) {
    const char* text = std::getenv(name);
    long value = -1;
    if (text != nullptr) std::from_chars(text, text + std::strlen(text), value);
    return value;
  };
  return number("LISTEN_PID") == ::getpid() && number("LISTEN_FDS") == 1;
}

}  // namespace
}  // namespace muster_ipset

int main(int argc, char** /*argv*/) {
  if (argc != 1 || !muster_ipset::is_socket_activated()) {
    std::fprintf(stderr,
                 "muster-ipset: this helper takes no arguments and requires a socket from systemd; "
                 "start muster-ipset.socket instead\n");
    return 2;
  }
  return muster_ipset::accept_connections();
}
