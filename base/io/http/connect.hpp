#pragma once

#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/tcp.hpp>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "base/time.hpp"

namespace muster::http {

/// Connects to the first address that accepts. Attempts are staggered and alternate between IPv4
/// and IPv6, so that an unresponsive address does not block the others (Happy Eyeballs, RFC 8305 §4
/// and §5).
///
/// Fails with timed_out after `limit`, or with the last error if all addresses fail.
boost::asio::awaitable<Result<boost::asio::ip::tcp::socket>> connect_to_first(
    std::vector<IpAddress> addresses, Port port, Duration limit);

}  // namespace muster::http
