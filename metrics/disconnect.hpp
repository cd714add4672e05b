#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/tcp.hpp>

// Detects HTTP clients that no longer wait for their response.
namespace muster::metrics {

/// Completes when the client disconnects. If the client sends more data instead, that data stays
/// unread and this function waits until it is cancelled.
boost::asio::awaitable<void> wait_for_disconnect(boost::asio::ip::tcp::socket& socket);

enum class Presence : unsigned char {
  present,
  half_closed,  // it still reads, and has received the first byte of the response
  gone,
};

/// A client that has closed its socket looks like one that has only finished sending, as netcat
/// does. The function then sends the `H` of the status line, which only the former rejects.
boost::asio::awaitable<Presence> check_presence(boost::asio::ip::tcp::socket& socket);

}  // namespace muster::metrics
