#include "host/own_address.hpp"

#include <exception>
#include <sys/socket.h>
#include <utility>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/udp.hpp>

#include "base/io/resolver.hpp"
#include "base/io/to_asio.hpp"
#include "base/io/unique_fd.hpp"

namespace muster::host {
namespace {

namespace asio = boost::asio;

// Documentation addresses (RFC 5737, RFC 3849) are never assigned, so they use the default route.
constexpr IpAddress kUnassignedV4{IpAddress::V4{192, 0, 2, 1}};
constexpr IpAddress kUnassignedV6{
    IpAddress::V6{0x20, 0x01, 0x0D, 0xB8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1}};
constexpr std::uint16_t kDiscardPort = 9;

/// Returns the source address of the route to `destination`, if other hosts can reach it.
/// Connecting a UDP socket selects the route and sends nothing.
std::optional<IpAddress> route_source(const IpAddress& destination) {
  const UniqueFd fd{
      ::socket(destination.is_v4() ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  if (!fd.valid()) return std::nullopt;
  asio::ip::udp::endpoint endpoint{to_asio(destination), kDiscardPort};
  auto size = static_cast<socklen_t>(endpoint.size());
  const bool routed = ::connect(fd.get(), endpoint.data(), size) == 0 &&
                      ::getsockname(fd.get(), endpoint.data(), &size) == 0;
  if (!routed) return std::nullopt;
  const IpAddress source = destination.is_v4() ? IpAddress{endpoint.address().to_v4().to_bytes()}
                                               : IpAddress{endpoint.address().to_v6().to_bytes()};
  return source.is_loopback() || !source.is_unicast() ? std::nullopt : std::optional{source};
}

}  // namespace

asio::awaitable<std::optional<OwnAddress>> detect_own_address(std::vector<RouteTarget> targets,
                                                              Duration timeout,
                                                              std::vector<Endpoint> name_servers) {
  const TimePoint deadline = Clock::now() + timeout;
  const auto executor = co_await asio::this_coro::executor;
  Resolver resolver{executor, Resolver::Options{std::move(name_servers)}};
  for (const RouteTarget& target : targets) {
    const auto remaining = std::chrono::duration_cast<Duration>(deadline - Clock::now());
    if (!IpAddress::parse(target.host) && remaining <= Duration{0}) continue;
    auto resolving = resolver.resolve(target.host, remaining);
    const auto destinations = co_await std::move(resolving);
    if (!destinations) continue;
    for (const IpAddress& destination : *destinations) {
      const auto source = route_source(destination);
      if (!source) continue;
      co_return OwnAddress{
          *source, "source address of the route to " + target.host + " (" + target.key + ')', true};
    }
  }
  for (const IpAddress& destination : {kUnassignedV4, kUnassignedV6}) {
    if (const auto source = route_source(destination)) {
      co_return OwnAddress{*source, "source address of the default route", false};
    }
  }
  co_return std::nullopt;
}

std::optional<OwnAddress> find_own_address(const std::vector<RouteTarget>& targets,
                                           Duration timeout, std::vector<Endpoint> name_servers) {
  std::optional<OwnAddress> found;
  asio::io_context context;
  asio::co_spawn(context, detect_own_address(targets, timeout, std::move(name_servers)),
                 [&](const std::exception_ptr& error, std::optional<OwnAddress> result) {
                   if (!error) found = std::move(result);
                   context.stop();
                 });
  context.run();
  return found;
}

}  // namespace muster::host
