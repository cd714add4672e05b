#include "cli/trace/probe.hpp"

#include <optional>
#include <sstream>
#include <utility>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/ip/unicast.hpp>

#include "base/io/process.hpp"
#include "base/io/resolver.hpp"
#include "base/io/to_asio.hpp"
#include "base/io/token.hpp"
#include "base/policy_labels.hpp"
#include "base/text.hpp"
#include "cli/block_on.hpp"
#include "cli/trace/trace_report.hpp"

namespace muster::cli {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using asio::ip::udp;

Operation dial(Endpoint target, std::string& source) {
  tcp::socket socket{co_await asio::this_coro::executor};
  const auto remote = to_asio<tcp::endpoint>(target);
  ErrorCode ignored;  // async_connect() reports a failure to open the socket
  socket.open(remote.protocol(), ignored);
  socket.set_option(asio::ip::unicast::hops{kProbeTtl}, ignored);
  const auto [error] = co_await socket.async_connect(remote, kToken);
  if (error) co_return error;
  ErrorCode unknown;
  const auto local = socket.local_endpoint(unknown);
  if (!unknown) source = local.address().to_string();
  co_return ErrorCode{};
}

/// What `getent ahosts HOST` prints; nothing where there is no such program. The C library would
/// load modules of the machine's name services, which a static program cannot.
std::optional<std::string> ask_getent(std::string host) {
  if (host.starts_with('-')) return "";  // no name, but an option
  // The resolver's own timeouts apply first.
  auto output = run_program({"getent", "ahosts", host}, {.timeout = std::chrono::minutes{2}});
  if (!output) return std::nullopt;
  return std::move(output->text);
}

Operation look_up(std::string host, Duration limit, std::vector<IpAddress>& addresses) {
  Resolver resolver{co_await asio::this_coro::executor};
  auto resolving = resolver.resolve(std::move(host), limit);
  auto found = co_await std::move(resolving);
  if (found) addresses = *std::move(found);
  co_return found.error();
}

/// As a system without `getent` finds names.
std::vector<IpAddress> ask_servers(const std::string& host) {
  constexpr std::chrono::seconds kLookup{10};
  std::vector<IpAddress> out;
  block_on(look_up(host, kLookup, out), kLookup);
  return out;
}

}  // namespace

std::vector<Probe> connect_to(const std::vector<Endpoint>& targets, Duration limit) {
  std::vector<Probe> out(targets.size());
  std::vector<Operation> dials;
  for (std::size_t i = 0; i < targets.size(); ++i) dials.push_back(dial(targets[i], out[i].source));
  const std::vector<Completion> done = block_on(std::move(dials), limit);
  for (std::size_t i = 0; i < targets.size(); ++i) {
    out[i].accepted = !done[i].error;
    out[i].is_refused = done[i].error == std::errc::connection_refused;
    out[i].milliseconds = done[i].milliseconds;
    if (done[i].error) out[i].error = done[i].error.message();
  }
  return out;
}

std::string describe_connection(const Endpoint& target, const Probe& probe) {
  return to_string(target) + (probe.accepted ? " connected in " + format_latency(probe.milliseconds)
                                             : ": " + probe.error);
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

std::optional<Endpoint> resolve_url(const Url& url) {
  if (const auto literal = IpAddress::parse(trim(url.host, "[]")))
    return Endpoint{*literal, url.port};
  const std::vector<IpAddress> found = system_resolve(url.host);
  if (found.empty()) return std::nullopt;
  return Endpoint{found.front(), url.port};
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
