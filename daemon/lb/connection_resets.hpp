#pragma once

#include <deque>
#include <memory>
#include <set>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/cluster_delta.hpp"
#include "base/io/log_once.hpp"
#include "cluster/core/table.hpp"
#include "host/docker_ports.hpp"

namespace muster::daemon {

/// Resets this node's TCP connections to the tasks that a newer MUSTER_SINGLE instance superseded.
///
/// It sweeps several times at growing intervals, because clients can reconnect to the old task
/// until the kernel is updated and their DNS caches expire. Control thread only.
class ConnectionResets {
 public:
  /// The sweeps run on `pool`. `pool`, `view` and `docker_ports` must outlive this object.
  ConnectionResets(const boost::asio::any_io_executor& control, boost::asio::thread_pool& pool,
                   const cluster::Table& view, host::DockerPortsCell& docker_ports)
      : pool_{pool}, view_{view}, docker_ports_{docker_ports}, timer_{control} {}

  /// Restarts the sweeps if `delta` supersedes a task.
  void record(const ClusterDelta& delta);
  /// Runs until canceled.
  boost::asio::awaitable<void> run();

 private:
  void record_removal(const std::shared_ptr<const Task>& task);
  void supersede_removed(const Task& successor);
  void read_singles();
  void restart_sweeps();
  [[nodiscard]] bool has_targets() const { return !superseded_.empty() || !replaced_.empty(); }
  boost::asio::awaitable<void> sweep(bool delete_flows);

  boost::asio::thread_pool& pool_;
  const cluster::Table& view_;
  host::DockerPortsCell::Reader docker_ports_;
  boost::asio::steady_timer timer_;
  std::set<TaskKey> superseded_;
  std::set<TaskKey> singles_;  // the tasks with MUSTER_SINGLE, up to a second ago
  // A task leaves the view when its host is unreachable, but the connections to it stay open.
  std::deque<std::shared_ptr<const Task>> removed_;  // without a successor yet; the oldest first
  std::vector<Task> replaced_;                       // with one, until the sweeps are done
  unsigned sweeps_done_ = 0;                         // since a task was last superseded
  LogOnce log_once_;
};

}  // namespace muster::daemon
