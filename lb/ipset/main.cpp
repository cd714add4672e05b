// SPDX-License-Identifier: GPL-2.0-only
//
// muster-ipset: sets and rules around IPVS, for a daemon that asks over a socket. systemd gives it
// the socket it listens on (sd_listen_fds(3)); it ends when nobody has been connected for a while.
// Each connection has a process of its own, so that one that waits for iptables' lock holds up no
// other.
//
// A message is a request, and gets one message in answer: `ok`, or `no` and the reason, each
// followed by what there is to tell, a line each. Addresses are numbers.
//
//   edit                  then lines `add SET ELEMENT`, `del SET ELEMENT`: carried out in order, up
//                         to the first that cannot be (sets.hpp: edit())
//   rules                 makes the sets, and has the rules as they must be: the first of their
//                         chains. Then lines, as below. Tells `changed`, and chains that drop what
//                         they do not know
//   try                   whether that can be done; leaves nothing. Tells of chains as above
//     4 ADDRESS, 6 ADDRESS    a family, and an address in its range of VIPs that nobody has
//     accept NETWORK          accept connections that were opened to there
//     accept ADDRESS tcp|udp PORT
//   remove                takes sets and rules away, and tells which there were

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
#include <string_view>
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
constexpr int kMaxConnections = 8;  // a daemon has two, and `muster check` one
constexpr std::size_t kMaxMessage = 65'536;

/// One connection at a time works on rules, also if its daemon has hung up meanwhile: what is
/// removed stays so.
class Turn {
 public:
  Turn() : fd_{::open("/proc/self/exe", O_RDONLY | O_CLOEXEC)} { ::flock(fd_, LOCK_EX); }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;
  ~Turn() { ::close(fd_); }

 private:
  int fd_;
};

std::string no(const std::string& why) {
  return "no " + why;
}
/// `lines` each with its end, of which the last has no use.
std::string ok(const std::string& lines) {
  return lines.empty() ? "ok" : "ok\n" + lines.substr(0, lines.size() - 1);
}

bool is_address(const std::string& text, bool v6) {
  std::array<unsigned char, 16> octets{};
  return ::inet_pton(v6 ? AF_INET6 : AF_INET, text.c_str(), octets.data()) == 1;
}

/// `accept …` as a match of conntrack's; empty: it is none.
std::string match_of(std::istringstream& words, bool& v6) {
  std::string where;
  std::string protocol;
  unsigned port = 0;
  words >> where;
  const std::string address = where.substr(0, where.find('/'));
  v6 = address.find(':') != std::string::npos;
  const std::string length = where.size() > address.size() ? where.substr(address.size() + 1) : "";
  const bool digits = length.size() <= 3 && std::all_of(length.begin(), length.end(), [](char c) {
                        return c >= '0' && c <= '9';
                      });
  if (!is_address(address, v6) || !digits) return {};
  if (!(words >> protocol)) return "--ctorigdst " + where;
  if ((protocol != "tcp" && protocol != "udp") || !(words >> port) || port > 65535) return {};
  return "--ctproto " + protocol + " --ctorigdst " + where + " --ctorigdstport " +
         std::to_string(port);
}

/// The families that a request names; none: it is not understood.
std::vector<Wanted> families(std::istringstream& lines) {
  std::vector<Wanted> all;
  std::vector<std::string> accept[2];
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words{line};
    std::string first;
    words >> first;
    if (first == "accept") {
      bool v6 = false;
      const std::string match = match_of(words, v6);
      if (match.empty()) return {};
      accept[v6 ? 1 : 0].push_back(match);
      continue;
    }
    Wanted wanted{.v6 = first == "6"};
    if (!(words >> wanted.nobody) || (first != "4" && first != "6") ||
        !is_address(wanted.nobody, wanted.v6)) {
      return {};
    }
    all.push_back(wanted);
  }
  for (Wanted& wanted : all) wanted.accept = accept[wanted.v6 ? 1 : 0];
  return all;
}

std::string answer_edit(std::istringstream& text, Sets& sets) {
  std::vector<std::string> lines;
  for (std::string line; std::getline(text, line);) {
    if (!is_edit(line)) return no("malformed request");
    lines.push_back(line);
  }
  const std::string problem = sets.edit(lines);
  return problem.empty() ? "ok" : no(problem);
}

/// Of what could not be done whole nothing is to stay, but for what was there before.
void undo(const std::vector<Wanted>& all, Sets& sets) {
  for (const Wanted& wanted : all) {
    std::string removed;
    if (sets.is_new(wanted.v6)) remove(wanted.v6, removed);
  }
  sets.settle(false);
}

std::string answer_rules(std::istringstream& lines, Sets& sets) {
  const std::vector<Wanted> all = families(lines);
  if (all.empty()) return no("malformed request");
  std::string told;
  std::string dropping;
  for (const Wanted& wanted : all) {
    Outcome outcome{.problem = sets.create(wanted.v6, false)};
    if (outcome.problem.empty()) outcome = put(wanted);
    if (!outcome.problem.empty()) {
      undo(all, sets);
      return no(outcome.problem);
    }
    if (outcome.changed) told = "changed\n";
    dropping += outcome.dropping;
  }
  sets.settle(true);
  return ok(told + dropping);
}

std::string answer_try(std::istringstream& lines, Sets& sets) {
  const std::vector<Wanted> all = families(lines);
  if (all.empty()) return no("malformed request");
  std::string dropping;
  for (const Wanted& wanted : all) {
    Outcome outcome{.problem = sets.create(wanted.v6, true)};
    if (outcome.problem.empty()) outcome = try_out(wanted);
    sets.settle(false);
    if (!outcome.problem.empty()) return no(outcome.problem);
    dropping += outcome.dropping;
  }
  return ok(dropping);
}

/// Rules first: a set that one looks into cannot go.
std::string answer_remove(Sets& sets) {
  std::string removed;
  std::string first;
  for (const bool v6 : {false, true}) {
    const std::string rules = remove(v6, removed);
    const std::string left = sets.destroy(v6, removed);
    if (first.empty() && !left.empty()) first = rules.empty() ? left : rules;
  }
  if (!first.empty()) return no(first);
  return ok(removed);
}

std::string answer(const std::string& request, Sets& sets) {
  std::istringstream lines{request};
  std::string verb;
  std::getline(lines, verb);
  if (verb == "edit") return answer_edit(lines, sets);
  const Turn turn;
  if (verb == "rules") return answer_rules(lines, sets);
  if (verb == "try") return answer_try(lines, sets);
  if (verb == "remove") return answer_remove(sets);
  return no("malformed request");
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
    const std::string said = fits ? answer(request, sets) : no("request too large");
    if (said.starts_with("no")) std::fprintf(stderr, "%s\n", said.c_str() + 3);
    if (::send(connection, said.data(), std::min(said.size(), kMaxMessage), MSG_NOSIGNAL) < 0)
      return;
  }
}

/// Whoever has ended; returns how many are left.
int reap(int running) {
  while (running > 0 && ::waitpid(-1, nullptr, WNOHANG) > 0) --running;
  return running;
}

void begin(int connection) {
  ::prctl(PR_SET_PDEATHSIG, SIGTERM);
  ::close(kListenFd);
  serve(connection);
  std::exit(0);
}

int listen() {
  int running = 0;
  for (;;) {
    // Those that end meanwhile are counted a second later at most.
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
    if (child == 0) begin(connection);
    if (child > 0) ++running;
    ::close(connection);
  }
}

/// systemd has given this process, and not a parent of it, exactly one socket.
bool was_given_socket() {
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
  if (argc != 1 || !muster_ipset::was_given_socket()) {
    std::fprintf(stderr,
                 "muster-ipset: this helper takes no arguments and requires a socket from systemd; "
                 "start muster-ipset.socket instead\n");
    return 2;
  }
  return muster_ipset::listen();
}
