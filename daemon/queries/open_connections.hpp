#pragma once

// The tcp connections that are open now, by where they lead: what `muster drained` waits for, and
// what an autoscaler goes by.
//
// conntrack knows those of this node's programs and containers, with the backend that each VIP's
// went to. Sockets tell of those that it does not see, as with driver bpf. A backend's own node
// also sees connections from elsewhere: they are told apart, or each would be counted at both of
// its ends.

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

namespace muster::daemon {

struct OpenConnections {
  struct Count {
    std::size_t from_here = 0;
    std::size_t from_elsewhere = 0;  // to an address of this node
  };
  std::map<Endpoint, Count> to;
};

/// Reads the kernel's tables; any thread. 100,000 connections take some 0.1 s.
OpenConnections read_open_connections();

/// Reads them when somebody asks, once for all that ask meanwhile, and for a small part of a core
/// however often that is. Control thread only.
class ConnectionReader : public std::enable_shared_from_this<ConnectionReader> {
 public:
  using Done = std::function<void(const OpenConnections&)>;
  ConnectionReader(boost::asio::any_io_executor control, boost::asio::thread_pool& pool)
      : control_{control}, pool_{pool}, timer_{control} {}

  /// `done` gets, on the control thread, what was read after this call.
  void read(Done done);

 private:
  void begin();

  boost::asio::any_io_executor control_;
  boost::asio::thread_pool& pool_;
  boost::asio::steady_timer timer_;
  bool reading_ = false;  // or waiting for its turn
  TimePoint due_{};
  std::vector<Done> waiting_;
};

}  // namespace muster::daemon
