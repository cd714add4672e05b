#pragma once

#include <cstddef>
#include <vector>

#include <boost/asio/any_io_executor.hpp>

#include "base/io/host_cache.hpp"

namespace muster::dns {

/// The limit on the SRV targets of a name, and on its addresses of each family.
inline constexpr std::size_t kMaxSourceRecords = 1000;

/// Returns the function that resolves the name of a BackendSource: a host name or `srv:NAME`.
///
/// A name without records loses its share of a VIP, whereas a failure must change nothing.
/// getaddrinfo() cannot tell these apart if only one of its two queries fails, or if a response is
/// invalid. This lookup therefore sends the queries itself, and parses the responses. Without
/// `servers`, it uses those of /etc/resolv.conf.
HostCache::Lookup make_backend_lookup(const boost::asio::any_io_executor& executor,
                                      const std::vector<Endpoint>& servers = {});

}  // namespace muster::dns
