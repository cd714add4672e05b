#pragma once

#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "dns/io/server.hpp"

namespace muster::daemon {

/// Tests that `options.upstreams` and each zone have a server that responds, without waiting for a
/// client's query to fail. Returns the first failure and its fix, or an empty string. `listeners`
/// are the daemon's own addresses.
boost::asio::awaitable<std::string> probe_upstreams(dns::ServerOptions options,
                                                    std::vector<Endpoint> listeners);

}  // namespace muster::daemon
