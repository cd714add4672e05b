#include "cli/trace/probe.hpp"

#include <array>
#include <fcntl.h>
#include <optional>
#include <spawn.h>
#include <sstream>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>

#include "base/io/async.hpp"
#include "base/io/resolver.hpp"
#include "base/io/to_asio.hpp"

namespace muster::cli {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using asio::ip::udp;

asio::awaitable<Result<std::string>> dial(Endpoint target) {
  tcp::socket socket{co_await asio::this_coro::executor};
  const auto [error] = co_await socket.async_connect(to_asio<tcp::endpoint>(target),
                                                     asio::as_tuple(asio::use_awaitable));
  if (error) co_return error;
  ErrorCode unknown;
  const auto local = socket.local_endpoint(unknown);
  co_return unknown ? std::string{} : local.address().to_string();
}

double milliseconds(TimePoint from) {
  return std::chrono::duration<double, std::milli>{Clock::now() - from}.count();
}

/// What `getent ahosts HOST` prints; nothing where there is no such program. The C library would
/// load modules of the machine's name services, which a static program cannot.
std::optional<std::string> ask_getent(std::string host) {
  if (host.starts_with('-')) return "";  // no name, but an option
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return std::nullopt;
  posix_spawn_file_actions_t files;
  ::posix_spawn_file_actions_init(&files);
  ::posix_spawn_file_actions_adddup2(&files, ends[1], STDOUT_FILENO);
  std::string program{"getent"};
  std::string database{"ahosts"};
  const std::array<char*, 4> arguments{program.data(), database.data(), host.data(), nullptr};
  pid_t child = 0;
  const int error =
      ::posix_spawnp(&child, program.c_str(), &files, nullptr, arguments.data(), environ);
  ::posix_spawn_file_actions_destroy(&files);
  ::close(ends[1]);
  std::string said;
  std::array<char, 4096> part{};
  for (ssize_t got = 0; (got = ::read(ends[0], part.data(), part.size())) > 0;) {
    said.append(part.data(), static_cast<std::size_t>(got));
  }
  ::close(ends[0]);
  if (error != 0) return std::nullopt;
  ::waitpid(child, nullptr, 0);
  return said;
}

/// As a system without `getent` finds names.
std::vector<IpAddress> ask_servers(const std::string& host) {
  constexpr std::chrono::seconds kLookup{10};
  asio::io_context context;
  Resolver resolver{context.get_executor()};
  std::vector<IpAddress> out;
  asio::co_spawn(context, resolver.resolve(host, kLookup),
                 [&](const std::exception_ptr& failure, Result<std::vector<IpAddress>> found) {
                   if (!failure && found) out = std::move(*found);
                   context.stop();
                 });
  context.run();
  return out;
}

}  // namespace

std::vector<Probe> connect_to(const std::vector<Endpoint>& targets, Duration limit) {
  std::vector<Probe> out(targets.size());
  asio::io_context context;
  const TimePoint began = Clock::now();
  for (std::size_t i = 0; i < targets.size(); ++i) {
    asio::co_spawn(context, with_timeout(dial(targets[i]), limit),
                   [&probe = out[i], began](std::exception_ptr failure, Result<std::string> done) {
                     if (failure) std::rethrow_exception(failure);
                     probe.milliseconds = milliseconds(began);
                     probe.accepted = done.has_value();
                     if (done) {
                       probe.source = *done;
                     } else {
                       probe.error = done.error().message();
                     }
                   });
  }
  context.run();
  return out;
}

Probe route_to(const Endpoint& target) {
  asio::io_context context;
  udp::socket socket{context};
  ErrorCode error;
  const auto at = to_asio<udp::endpoint>(target);
  if (!socket.open(at.protocol(), error)) socket.connect(at, error);
  Probe out;
  const auto local = error ? udp::endpoint{} : socket.local_endpoint(error);
  out.accepted = !error;
  if (error) {
    out.error = error.message();
  } else {
    out.source = local.address().to_string();
  }
  return out;
}

std::vector<IpAddress> system_resolve(const std::string& host) {
  const auto listed = ask_getent(host);
  if (!listed) return ask_servers(host);
  std::vector<IpAddress> out;
  std::istringstream lines{*listed};
  for (std::string line; std::getline(lines, line);) {
    if (line.find(" STREAM") == std::string::npos) continue;  // each address stands there thrice
    if (const auto address = IpAddress::parse(line.substr(0, line.find(' ')))) {
      out.push_back(*address);
    }
  }
  return out;
}

Result<Endpoint, std::string> resolve_endpoint(const std::string& text) {
  if (const auto literal = Endpoint::parse(text)) return *literal;
  const std::size_t colon = text.find(':');
  const std::string host = text.substr(0, colon);
  const auto port = colon == std::string::npos ? std::nullopt : Port::parse(text.substr(colon + 1));
  // Digits and dots alone are a mistyped address, not a name to look up.
  const bool is_name = host.find_first_not_of("0123456789.") != std::string::npos;
  if (!port || !is_name) return "expected HOST:PORT, got \"" + text + '"';
  const std::vector<IpAddress> addresses = ask_servers(host);
  if (addresses.empty()) return "cannot resolve host \"" + host + '"';
  return Endpoint{addresses.front(), *port};
}

}  // namespace muster::cli
