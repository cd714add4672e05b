#pragma once

// The implementation of Edge, private to this directory. It executes the steps of a Scheduler.

#include <deque>
#include <functional>
#include <optional>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "base/io/backend_prober.hpp"
#include "base/io/log_once.hpp"
#include "base/io/named_pool.hpp"
#include "edge/core/ejections.hpp"
#include "edge/core/scheduler.hpp"
#include "edge/io/config_directory.hpp"
#include "edge/io/edge.hpp"
#include "edge/io/start_watch.hpp"
#include "metrics/instruments.hpp"

namespace muster::edge {

/// A few milliseconds of the control thread.
inline constexpr std::size_t kTasksPerSlice = 250;

class Edge::Controller {
 public:
  Controller(boost::asio::any_io_executor control, boost::asio::thread_pool& disk,
             EdgeOptions options, prometheus::Registry& registry);
  ~Controller();
  Controller(const Controller&) = delete;
  Controller& operator=(const Controller&) = delete;

 private:
  friend class Edge;

  // The main loop.
  NodeProbes node_probes();
  boost::asio::awaitable<void> run();
  boost::asio::awaitable<void> execute(Scheduler::Step step);
  void publish_events();
  boost::asio::awaitable<void> wait();
  bool is_large() const;
  boost::asio::awaitable<void> compute(std::function<void()> work);
  void change_proxy(std::function<void()> change);
  void unfreeze_proxy();

  // Apps and instances.
  boost::asio::awaitable<void> apply_deltas();
  void review_apps();
  void probe_instances();
  void read_traffic();
  void record_used_ports(const std::set<AppPort>& used);

  // HAProxy's sockets.
  void report_unreachable(ErrorCode error);
  boost::asio::awaitable<void> poll_process();
  boost::asio::awaitable<void> read_state();
  boost::asio::awaitable<void> read_version();
  boost::asio::awaitable<void> find_idle_slots();
  boost::asio::awaitable<std::vector<std::string>> reconcile();
  boost::asio::awaitable<void> update_process();
  boost::asio::awaitable<void> reload();
  boost::asio::awaitable<void> poll_master();

  // Files.
  void load_directory();
  void check_settings();
  void validate_sections();
  boost::asio::awaitable<void> render_files();
  void write_files();
  void repair_files();
  void save_loaded_files();
  void run_on_directory(std::function<Result<void>(ConfigDirectory&)> work);
  boost::asio::awaitable<void> verify_files();

  boost::asio::any_io_executor control_;
  boost::asio::thread_pool& disk_;
  NamedPool worker_{"edge"};  // for HAProxy's sockets and for long computations
  EdgeOptions options_;
  std::optional<PolicyCheck> policy_check_;  // not yet applied
  std::deque<ClusterDelta> deltas_;          // not yet applied; run() empties this in every round
  std::vector<EmptyApp> saved_apps_;         // likewise
  Apps apps_;
  Ejections ejections_;
  std::shared_ptr<BackendProber> prober_ = std::make_shared<BackendProber>(
      control_,
      BackendProber::Options{.timeout = Ejections::kProbeTimeout, .requires_route = true});
  std::optional<RecentTraffic> traffic_;  // not yet applied
  std::set<AppPort> used_ports_;          // see Edge::has_served_clients()
  std::set<Port> used_service_ports_;     // their numbers, which can pass to another app
  Proxy proxy_;
  bool proxy_frozen_ = false;  // run() is suspended in a computation that depends on proxy_
  std::vector<std::function<void()>> deferred_changes_;
  std::shared_ptr<StatsCollector> stats_collector_;
  boost::asio::steady_timer timer_;
  std::shared_ptr<ConfigDirectory> directory_;  // used on the disk thread
  StartWatch start_watch_;
  Scheduler scheduler_;

  LogOnce log_once_;
  prometheus::Registry& registry_;
  prometheus::Gauge& up_ =
      metrics::gauge(registry_, "muster_edge_up", "1 if HAProxy responds on its stats socket");
  prometheus::Counter& commands_ = metrics::counter(registry_, "muster_edge_commands_total",
                                                    "Runtime API commands sent to HAProxy");
  metrics::CounterFamily& reloads_ =
      metrics::counter_family(registry_, "muster_edge_reloads_total", "HAProxy reloads, by reason");
};

}  // namespace muster::edge
