#include "host/own_address.hpp"

#include <exception>
#include <memory>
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

asio::awaitable<std::vector<IpAddress>> resolve(std::shared_ptr<Resolver> resolver,
                                                std::string name, Duration timeout) {
  auto addresses = co_await resolver->resolve(std::move(name), timeout);
  if (!addresses) co_return std::vector<IpAddress>{};
  co_return std::move(*addresses);
}

/// Returns no addresses if the lookup fails.
std::vector<IpAddress> resolve_blocking(const std::string& name, Duration timeout) {
  std::vector<IpAddress> found;
  asio::io_context context;
  auto resolver = std::make_shared<Resolver>(context.get_executor());
  asio::co_spawn(context, resolve(std::move(resolver), name, timeout),
                 [&](const std::exception_ptr& error, std::vector<IpAddress> addresses) {
                   if (!error) found = std::move(addresses);
                   context.stop();
                 });
  context.run();
  return found;
}

}  // namespace

std::optional<OwnAddress> find_own_address(const std::vector<RouteTarget>& targets,
                                           Duration timeout) {
  const TimePoint deadline = Clock::now() + timeout;
  for (const RouteTarget& target : targets) {
    const auto literal = IpAddress::parse(target.host);
    const auto remaining = std::chrono::duration_cast<Duration>(deadline - Clock::now());
    if (!literal && remaining <= Duration{0}) continue;
    for (const IpAddress& destination :
         literal ? std::vector{*literal} : resolve_blocking(target.host, remaining)) {
      const auto source = route_source(destination);
      if (!source) continue;
      return OwnAddress{
          *source, "source address of the route to " + target.host + " (" + target.key + ')', true};
    }
  }
  for (const IpAddress& destination : {kUnassignedV4, kUnassignedV6}) {
    if (const auto source = route_source(destination)) {
      return OwnAddress{*source, "source address of the default route", false};
    }
  }
  return std::nullopt;
}

}  // namespace muster::host
