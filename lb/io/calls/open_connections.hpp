#pragma once

// Counts the open TCP connections by destination, for `muster drained` and autoscalers.
//
// conntrack lists the connections of this node's processes and containers, with the backend of each
// VIP connection. The socket table adds those that bypass conntrack, as with the bpf driver. A
// backend's node also sees incoming connections. They are counted separately, so that the sum over
// all nodes includes each connection once.

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "lb/core/published_ports.hpp"

namespace muster::lb {

struct ConnectionCount {
  std::size_t outgoing = 0;  // from this node and its containers
  std::size_t incoming = 0;  // from other hosts to an address of this node
};
using OpenConnections = std::map<Endpoint, ConnectionCount>;  // by destination

/// Reads the kernel's tables, in about 0.1 s for 100,000 connections. Any thread.
OpenConnections read_open_connections();

/// Reads the connections on request. Concurrent requests share one read, and pauses between reads
/// limit the CPU usage. Control thread only.
class ConnectionReader : public std::enable_shared_from_this<ConnectionReader> {
 public:
  using Done = std::function<void(const OpenConnections&)>;
  /// `read_ports` runs on `pool`. Local clients' connections to the containers behind its ports
  /// also count for those ports, which are the endpoints that tasks declare.
  ConnectionReader(boost::asio::any_io_executor control, boost::asio::thread_pool& pool,
                   std::function<PublishedPorts()> read_ports = {})
      : control_{control}, pool_{pool}, read_ports_{std::move(read_ports)}, timer_{control} {}

  /// Calls `done` on the control thread, with the result of a read that starts after this call.
  void read(Done done);

 private:
  void begin();

  boost::asio::any_io_executor control_;
  boost::asio::thread_pool& pool_;
  const std::function<PublishedPorts()> read_ports_;
  boost::asio::steady_timer timer_;
  bool reading_ = false;  // also during the pause before a read
  TimePoint due_{};
  std::vector<Done> waiting_;
};

}  // namespace muster::lb
