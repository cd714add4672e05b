#include "config/own_address.hpp"

#include <algorithm>
#include <cstring>
#include <exception>
#include <memory>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include "base/io/resolver.hpp"
#include "mesos/core/zk_url.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;

// Documentation's (RFC 5737, RFC 3849): nobody has them, and the way there is the way to anybody.
constexpr IpAddress kAnybodyV4{IpAddress::V4{192, 0, 2, 1}};
constexpr IpAddress kAnybodyV6{
    IpAddress::V6{0x20, 0x01, 0x0D, 0xB8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1}};
constexpr std::uint16_t kAnyPort = 9;

template <class Address>
std::optional<Address> bound_towards(int family, Address to) {
  const int fd = ::socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return std::nullopt;
  socklen_t size = sizeof to;
  auto* const raw = reinterpret_cast<sockaddr*>(&to);
  const bool found = ::connect(fd, raw, size) == 0 && ::getsockname(fd, raw, &size) == 0;
  ::close(fd);
  return found ? std::optional{to} : std::nullopt;
}

/// What the kernel sends from to `to`, by its routes; nothing is sent.
std::optional<IpAddress> source_towards(const IpAddress& to) {
  std::optional<IpAddress> source;
  if (to.is_v4()) {
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_port = htons(kAnyPort);
    std::memcpy(&at.sin_addr, to.octets().data(), to.octets().size());
    if (const auto bound = bound_towards(AF_INET, at)) {
      IpAddress::V4 octets{};
      std::memcpy(octets.data(), &bound->sin_addr, octets.size());
      source.emplace(octets);
    }
  } else {
    sockaddr_in6 at{};
    at.sin6_family = AF_INET6;
    at.sin6_port = htons(kAnyPort);
    std::memcpy(&at.sin6_addr, to.octets().data(), to.octets().size());
    if (const auto bound = bound_towards(AF_INET6, at)) {
      IpAddress::V6 octets{};
      std::memcpy(octets.data(), &bound->sin6_addr, octets.size());
      source.emplace(octets);
    }
  }
  // Nobody else reaches this node by those.
  if (source && (source->is_loopback() || !source->is_unicast())) source.reset();
  return source;
}

asio::awaitable<std::vector<IpAddress>> resolve(std::shared_ptr<Resolver> resolver,
                                                std::string host, Duration limit) {
  auto addresses = co_await resolver->resolve(std::move(host), limit);
  if (!addresses) co_return std::vector<IpAddress>{};
  co_return std::move(*addresses);
}

/// None where nobody knows.
std::vector<IpAddress> look_up(const std::string& host, Duration limit) {
  std::vector<IpAddress> found;
  asio::io_context context;
  auto resolver = std::make_shared<Resolver>(context.get_executor());
  asio::co_spawn(context, resolve(std::move(resolver), host, limit),
                 [&](const std::exception_ptr& failed, std::vector<IpAddress> addresses) {
                   if (!failed) found = std::move(addresses);
                   context.stop();
                 });
  context.run();
  return found;
}

/// `host:port`, where IPv6 has brackets.
std::string host_of(const std::string& text) {
  if (const auto endpoint = Endpoint::parse(text)) return endpoint->address.to_string();
  return text.substr(0, text.rfind(':'));
}

void add(std::vector<Peer>& peers, std::vector<std::string> hosts, const std::string& option) {
  std::stable_partition(hosts.begin(), hosts.end(),
                        [](const std::string& host) { return IpAddress::parse(host).has_value(); });
  for (std::string& host : hosts) peers.push_back({std::move(host), option});
}

}  // namespace

std::vector<Peer> named_peers(const Config& config) {
  std::vector<Peer> peers;
  std::vector<std::string> others;
  others.reserve(config.gossip.join.size());
  for (const std::string& at : config.gossip.join) others.push_back(host_of(at));
  if (config.gossip.enabled) add(peers, std::move(others), "gossip.join");
  std::vector<std::string> masters;
  for (const std::string& url : config.mesos.masters) {
    const std::size_t scheme = url.find("://");
    const std::string rest = scheme == std::string::npos ? url : url.substr(scheme + 3);
    masters.push_back(host_of(rest.substr(0, rest.find('/'))));
  }
  if (!config.mesos.zookeeper.empty()) {
    if (const auto url = mesos::ZkUrl::parse(config.mesos.zookeeper)) {
      for (const auto& server : url->servers) masters.push_back(server.host);
    }
  }
  add(peers, std::move(masters), "mesos.masters");
  return peers;
}

std::optional<OwnAddress> find_own_address(const std::vector<Peer>& peers, Duration patience) {
  const TimePoint end = Clock::now() + patience;
  for (const Peer& peer : peers) {
    const auto literal = IpAddress::parse(peer.host);
    const auto left = std::chrono::duration_cast<Duration>(end - Clock::now());
    if (!literal && left <= Duration{0}) continue;
    for (const IpAddress& to : literal ? std::vector{*literal} : look_up(peer.host, left)) {
      const auto source = source_towards(to);
      if (!source) continue;
      return OwnAddress{
          *source, "source address of the route to " + peer.host + " (" + peer.option + ')', true};
    }
  }
  for (const IpAddress& anybody : {kAnybodyV4, kAnybodyV6}) {
    if (const auto source = source_towards(anybody)) {
      return OwnAddress{*source, "source address of the default route", false};
    }
  }
  return std::nullopt;
}

Config with_own_address(Config config) {
  if (config.node.own()) return config;
  const auto found = find_own_address(named_peers(config), kFindAddress);
  if (found) config.node.found = found->address;
  return config;
}

std::vector<Endpoint> gossip_listen(const Config& config) {
  if (config.gossip.listen) return {*config.gossip.listen};
  std::vector<Endpoint> out;
  for (const auto& at : {config.node.v4, config.node.v6, config.node.found}) {
    if (at) out.push_back({*at, *Port::from(kGossipPort)});
  }
  if (out.empty())
    out.push_back({IpAddress{IpAddress::V4{127, 0, 0, 1}}, *Port::from(kGossipPort)});
  return out;
}

}  // namespace muster::daemon
