#include "host/own_address.hpp"

#include <exception>
#include <utility>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include "base/io/exceptions.hpp"
#include "base/io/resolver.hpp"
#include "base/io/rtnetlink.hpp"

namespace muster::host {
namespace {

namespace asio = boost::asio;

/// Returns the source address of the route to `destination`, if other hosts can reach it.
std::optional<IpAddress> route_source(const IpAddress& destination) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  const auto route = socket ? rtnl::route_to(*socket, destination) : socket.error();
  const auto source = route ? route->source : std::nullopt;
  return source && !source->is_loopback() && source->is_unicast() ? source : std::nullopt;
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
  for (const Family family : {Family::v4, Family::v6}) {
    if (const auto source = route_source(rtnl::remote_address(family))) {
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
                   log_isolated("the detection of this node's address", error);
                   if (!error) found = std::move(result);
                   context.stop();
                 });
  context.run();
  return found;
}

}  // namespace muster::host
