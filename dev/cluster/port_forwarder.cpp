#include "dev/cluster/port_forwarder.hpp"

#include <array>
#include <chrono>
#include <exception>
#include <utility>

#include <boost/asio/write.hpp>

#include "base/io/either.hpp"
#include "base/io/token.hpp"
#include "base/result.hpp"
#include "dev/cluster/sandbox.hpp"

namespace muster::dev {

namespace asio = boost::asio;
using asio::ip::tcp;

namespace {

/// A browser opens six connections. The limit keeps descriptors free for the cluster.
constexpr std::size_t kMaxForwardedConnections = 128;
/// Without a pause, a lack of descriptors would make the accept loop spin.
constexpr std::chrono::milliseconds kAcceptRetryDelay{100};

/// Copies until `from` ends or `to` fails. It needs no timeout, because the daemon closes idle
/// connections.
asio::awaitable<void> copy_stream(tcp::socket* from, tcp::socket* to) {
  std::array<char, 16384> buffer{};
  for (;;) {
    const auto [read_error, size] = co_await from->async_read_some(asio::buffer(buffer), kToken);
    if (read_error) co_return;
    const auto [write_error, written] =
        co_await asio::async_write(*to, asio::buffer(buffer, size), kToken);
    if (write_error) co_return;
  }
}

/// Passes on the end of the request, and then waits to be cancelled, so that a client that has
/// closed its side still receives the response.
asio::awaitable<void> copy_request(tcp::socket* client, tcp::socket* server) {
  co_await copy_stream(client, server);
  ErrorCode ignored;
  server->shutdown(tcp::socket::shutdown_send, ignored);
  co_await sleep_for(std::chrono::minutes{1});
}

}  // namespace

PortForwarder::PortForwarder(const asio::any_io_executor& executor, UniqueFd listener,
                             int target_net, std::uint16_t target_port)
    : acceptor_{executor, tcp::v4(), listener.release()},
      target_net_{target_net},
      target_port_{target_port},
      tasks_{executor} {
  tasks_.spawn(accept_clients());
}

asio::awaitable<void> PortForwarder::accept_clients() {
  for (;;) {
    auto [error, client] = co_await acceptor_.async_accept(kToken);
    if (error) {
      co_await sleep_for(kAcceptRetryDelay);
    } else if (open_connections_ < kMaxForwardedConnections) {
      tasks_.spawn(relay(std::move(client)));
    }
  }
}

asio::awaitable<void> PortForwarder::relay(tcp::socket client) {
  tcp::socket server{client.get_executor()};
  try {
    server.assign(tcp::v4(), socket_in(target_net_).release());
  } catch (const std::exception&) {  // out of descriptors; the client sees a closed connection
    co_return;
  }
  ++open_connections_;
  const tcp::endpoint target{asio::ip::address_v4::loopback(), target_port_};
  const auto [error] = co_await server.async_connect(target, kToken);
  if (!error) co_await either(copy_request(&client, &server), copy_stream(&server, &client));
  --open_connections_;
}

}  // namespace muster::dev
