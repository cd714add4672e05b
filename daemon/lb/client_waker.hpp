#pragma once

#include <deque>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/time.hpp"
#include "daemon/lb/reset_reporter.hpp"
#include "daemon/runtime.hpp"
#include "lb/io/kernel/tcp_wake.hpp"

namespace muster::daemon {

/// Paces the SYNs of lb::send_wakes(), and removes their table when none is left. It waits on the
/// control thread, so that the conntrack thread stays free for other work. Control thread only.
class ClientWaker {
 public:
  ClientWaker(Runtime& runtime, ResetReporter& reporter)
      : runtime_{runtime}, reporter_{reporter}, timer_{runtime.control()} {}

  /// Queues a keepalive or a reset for each connection. Each is repeated once, in case a segment is
  /// lost. A client that was already reset then responds with a reset, which also informs IPVS.
  void wake(const lb::TcpConnections& connections, lb::Wake wake);
  /// Sends keepalives on a sample of each server's connections, which takes about 3 s. Calls must
  /// not overlap.
  boost::asio::awaitable<lb::KeepaliveResults> check(lb::TcpConnections connections);

  /// Runs until canceled.
  boost::asio::awaitable<void> run();
  /// Removes the table. Call it after run() has ended, and before the conntrack thread is joined.
  void stop();

 private:
  struct Queued {
    lb::WakeRequest request;
    TimePoint due;
  };
  using Queue = std::deque<Queued>;

  void enqueue(Queue& queue, const lb::WakeRequest& request, Duration delay = {});
  std::vector<lb::WakeRequest> take_batch();
  bool is_idle() const;

  Runtime& runtime_;
  ResetReporter& reporter_;
  boost::asio::steady_timer timer_;
  // The queues, in order of precedence.
  Queue samples_;
  Queue resets_;
  Queue keepalives_;
  Queue repeats_;
  bool is_checking_ = false;  // check() needs the table's sets
  bool is_sending_samples_ = false;
  bool may_have_table_ = false;
};

}  // namespace muster::daemon
