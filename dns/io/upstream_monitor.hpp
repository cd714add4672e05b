#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/io/task_group.hpp"
#include "dns/core/forwarder.hpp"
#include "dns/core/loop_probe.hpp"
#include "dns/core/upstream_problem.hpp"

namespace muster::dns {

/// Probes the upstreams that a Forwarder suspects, and reports their problems until they recover.
/// Healthy upstreams receive no probes. Runs on the worker's thread.
class UpstreamMonitor {
 public:
  /// Receives an upstream, as it is configured, and its current problem.
  using Report = std::function<void(const std::string& upstream, const UpstreamProblem& problem)>;

  /// Without `report`, the monitor does nothing.
  UpstreamMonitor(Forwarder& forwarder, TaskGroup& tasks, LoopProbe loop_probe, Report report);

  /// Starts the checks of an upstream, unless they are running.
  void check(std::size_t upstream);
  /// Records the state of the connection to a TLS upstream. `error` is empty after a recovery.
  void set_connection_error(std::size_t upstream, const std::string& error);
  /// Starts no further probes. The caller stops the task group.
  void stop() noexcept { stopping_ = true; }
  bool idle() const noexcept;

 private:
  struct State {
    bool watching = false;
    bool watching_loop = false;
    TimePoint next_loop_check{};
    std::string connection_error;
    UpstreamProblem diagnosis;
    UpstreamProblem reported;
  };

  boost::asio::awaitable<void> watch(std::size_t upstream);
  boost::asio::awaitable<void> watch_loop(std::size_t upstream);
  boost::asio::awaitable<UpstreamProblem> diagnose(std::size_t upstream);
  std::vector<std::byte> uncached_query(std::size_t upstream) const;
  void publish(std::size_t upstream);

  Forwarder& forwarder_;
  TaskGroup& tasks_;
  LoopProbe loop_probe_;
  Report report_;
  std::vector<State> states_;  // by upstream
  bool stopping_ = false;
};

}  // namespace muster::dns
