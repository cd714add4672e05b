#pragma once

#include <cstdint>
#include <utility>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/io/task_group.hpp"

namespace muster::testing {

/// The base of fake TCP servers. It listens on a free loopback port, and runs serve() for each
/// connection. Call stop() and await join() before destroying it.
class LoopbackServer {
 public:
  explicit LoopbackServer(boost::asio::io_context& context)
      : acceptor_{context, {boost::asio::ip::address_v4::loopback(), 0}},
        group_{context.get_executor()} {
    group_.spawn(accept());
  }
  virtual ~LoopbackServer() = default;

  std::uint16_t port() const { return acceptor_.local_endpoint().port(); }
  void stop() {
    acceptor_.close();
    group_.stop();
  }
  boost::asio::awaitable<void> join() { return group_.join(); }

 protected:
  using Socket = boost::asio::ip::tcp::socket;

 private:
  virtual boost::asio::awaitable<void> serve(Socket socket) = 0;

  boost::asio::awaitable<void> accept() {
    for (;;) {
      Socket socket = co_await acceptor_.async_accept(boost::asio::use_awaitable);
      group_.spawn(serve(std::move(socket)));
    }
  }

  boost::asio::ip::tcp::acceptor acceptor_;
  TaskGroup group_;
};

}  // namespace muster::testing
