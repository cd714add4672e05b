#pragma once

#include <functional>
#include <optional>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/cluster_delta.hpp"
#include "cluster/core/table.hpp"
#include "daemon/lb/client_waker.hpp"
#include "daemon/lb/removed_task_file.hpp"
#include "daemon/lb/reset_reporter.hpp"
#include "daemon/runtime.hpp"
#include "lb/core/departed_tasks.hpp"

namespace muster::daemon {

/// Ends the TCP connections that hang because their task has ended or was lost, and keeps those
/// that still work. docs/adr/016-dead-connections.md has the rule. Control thread only.
class DeadConnections {
 public:
  /// All arguments must outlive this object.
  DeadConnections(Runtime& runtime, const cluster::Table& view, ClientWaker& waker,
                  ResetReporter& reporter);

  /// Reads the tasks that the previous run has left unresolved. Blocks on the disk.
  void restore();
  void record(const ClusterDelta& delta);
  /// Forgets all tasks if the configuration has turned the resets off.
  void reload();
  /// Runs until canceled.
  boost::asio::awaitable<void> run();

 private:
  void save_if_changed();
  boost::asio::awaitable<void> run_round();
  // The steps of a round, in order. Each leaves in `suspects_` the endpoints for the next one.
  boost::asio::awaitable<void> keep_connected();
  boost::asio::awaitable<void> keep_unreachable();
  boost::asio::awaitable<void> keep_replaceable();
  boost::asio::awaitable<void> keep_silent();
  boost::asio::awaitable<void> reset_suspects();

  /// Forgets the suspects to which `connections_` has no connection.
  void forget_unconnected();
  /// Tests the servers in `results.untested` by their clients' unacknowledged data, and adds them
  /// to the other sets. A client behind NAT or a firewall sends no keepalive, because no SYN
  /// reaches it.
  boost::asio::awaitable<lb::KeepaliveResults> test_by_senders(lb::KeepaliveResults results);
  /// Removes the connections without unacknowledged data, or all after an error.
  boost::asio::awaitable<lb::TcpConnections> keep_unacknowledged(lb::TcpConnections connections);

  /// Runs `work` on the conntrack thread, and adds its CPU time to the round's.
  boost::asio::awaitable<void> run_metered(std::function<void()> work);
  lb::TcpConnections connections_to(const lb::DepartedEndpoints& departed) const;
  /// Forgets endpoints that are alive. A keepalive ends the connections that their host has lost.
  void release(const lb::DepartedEndpoints& responding);

  Runtime& runtime_;
  const cluster::Table& view_;
  ClientWaker& waker_;
  ResetReporter& reporter_;
  boost::asio::steady_timer timer_;
  lb::DepartedTasks departed_;
  std::optional<RemovedTaskFile> file_;  // set by restore()
  lb::DepartedTasks::Tasks saved_;
  lb::DepartedEndpoints suspects_;
  std::vector<Prefix> routed_;  // as of the round's start; see lb::RoutedRanges
  /// As of the round's start. A later connection may lead to a successor at the same endpoint.
  lb::TcpConnections connections_;
};

}  // namespace muster::daemon
