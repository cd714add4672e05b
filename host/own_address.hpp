#pragma once

#include <optional>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/endpoint.hpp"
#include "base/time.hpp"

namespace muster::host {

/// A host that this node must be able to reach.
struct RouteTarget {
  std::string host;  // an IP address or a host name
  std::string key;   // the configuration key that lists it
};

/// The address at which other nodes reach this one, according to the routing table.
struct OwnAddress {
  IpAddress address;
  std::string reason;        // "source address of the route to 10.0.0.1 (gossip.join)"
  bool from_target = false;  // false: it is the source address of the default route
};

/// The time that a detection waits for the host names of all targets.
inline constexpr Duration kLookupTimeout{2'000};

/// Returns the source address of the route to the first target that has one, or else that of the
/// default route. It is never a loopback address. No packet is sent to the targets. Resolving host
/// names takes at most `timeout` in total; with 0, host names are skipped. If `name_servers` is
/// empty, those of /etc/resolv.conf are used.
boost::asio::awaitable<std::optional<OwnAddress>> detect_own_address(
    std::vector<RouteTarget> targets, Duration timeout, std::vector<Endpoint> name_servers);

/// Like detect_own_address(), but blocks.
std::optional<OwnAddress> find_own_address(const std::vector<RouteTarget>& targets,
                                           Duration timeout,
                                           std::vector<Endpoint> name_servers = {});

}  // namespace muster::host
