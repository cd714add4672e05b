#pragma once

#include <cstddef>
#include <cstdint>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/tcp.hpp>

#include "base/io/task_group.hpp"
#include "base/io/unique_fd.hpp"

namespace muster::dev {

/// Relays the connections of a listening socket to a loopback port in another network namespace.
class PortForwarder {
 public:
  /// `target_net` is a descriptor of that namespace, and must outlive this object.
  PortForwarder(const boost::asio::any_io_executor& executor, UniqueFd listener, int target_net,
                std::uint16_t target_port);

  /// Returns the listening port.
  std::uint16_t port() const { return acceptor_.local_endpoint().port(); }

 private:
  boost::asio::awaitable<void> accept_clients();
  boost::asio::awaitable<void> relay(boost::asio::ip::tcp::socket client);

  boost::asio::ip::tcp::acceptor acceptor_;
  int target_net_;
  std::uint16_t target_port_;
  std::size_t open_connections_ = 0;
  TaskGroup tasks_;
};

}  // namespace muster::dev
