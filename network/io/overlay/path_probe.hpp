#pragma once

#include <cstdint>
#include <optional>

#include <boost/asio/awaitable.hpp>

#include "base/endpoint.hpp"

namespace muster::network {

/// Measures the path MTU to another node, up to `size` and to within 8 bytes. Returns nothing if
/// the node does not respond at all.
///
/// The probe goes to a closed UDP port, so the other node's kernel responds without a daemon.
/// `from` and `to` are the nodes' IPv4 overlay addresses. `known` is a previous result to try
/// first.
///
/// Takes milliseconds on a healthy path and about 10 s otherwise, because the kernel limits ICMP
/// errors to about one per second.
boost::asio::awaitable<std::optional<std::uint32_t>> probe_path(IpAddress from, IpAddress to,
                                                                std::uint32_t size,
                                                                std::uint32_t known);

}  // namespace muster::network
