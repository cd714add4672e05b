#pragma once

// The implementation of Edge, private to this directory.

#include <deque>
#include <functional>
#include <optional>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "base/io/backend_prober.hpp"
#include "base/io/log_once.hpp"
#include "base/io/named_pool.hpp"
#include "edge/core/ejections.hpp"
#include "edge/core/file_selection.hpp"
#include "edge/core/recovery.hpp"
#include "edge/core/reload_schedule.hpp"
#include "edge/io/config_directory.hpp"
#include "edge/io/edge.hpp"
#include "edge/io/port_checker.hpp"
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

  // The main loop, runtime commands and file writes.
  boost::asio::awaitable<void> run();
  boost::asio::awaitable<void> apply_deltas();
  void load_directory();
  void check_reachability();
  boost::asio::awaitable<void> poll_haproxy();
  boost::asio::awaitable<void> read_haproxy_state();
  boost::asio::awaitable<void> find_idle_slots();
  boost::asio::awaitable<std::vector<std::string>> reconcile();
  boost::asio::awaitable<void> update_running_process();
  boost::asio::awaitable<void> write_files();
  bool is_large() const;
  boost::asio::awaitable<void> compute(std::function<void()> work);
  void change_proxy(std::function<void()> change);
  void unfreeze_proxy();
  void run_on_directory(std::function<Result<void>(ConfigDirectory&)> work);
  boost::asio::awaitable<void> wait();

  // The files in edge.d, and the certificate list.
  void check_settings();
  void invalidate_settings();
  void keep_ports_closed();
  void apply_settings(bool tls, FileVersions versions, std::optional<FileSelection> selection);
  void set_additions(MainSettings& settings);

  // Validation before each write.
  boost::asio::awaitable<bool> validate_changes();
  void check_ports();
  void record_written_items(ConfigItems sections);
  void validate_sections(std::vector<ConfigFragment> fragments);
  void apply_validation(const std::vector<ConfigFragment>& fragments, Rejections result);

  // Reloads.
  boost::asio::awaitable<void> report_unreachable(ErrorCode error);
  boost::asio::awaitable<void> reload_if_due();
  boost::asio::awaitable<void> start_reload();
  boost::asio::awaitable<void> follow_reload();
  void end_reload(std::string error);

  // Failed reloads and starts.
  void revalidate();
  void record_failed_reload();
  void watch_starts();
  bool runs_written_config() const;
  void record_loaded_config();
  bool is_running(const ConfigItem& item) const;
  void resolve_failure();
  void continue_search();
  void apply_search_state();

  boost::asio::any_io_executor control_;
  boost::asio::thread_pool& disk_;
  NamedPool worker_{"edge"};  // for HAProxy's sockets and for long computations
  EdgeOptions options_;
  std::optional<PolicyCheck> policy_check_;  // not yet applied
  std::deque<ClusterDelta> deltas_;   // not yet applied; run() empties this in every iteration
  std::vector<EmptyApp> saved_apps_;  // likewise
  Apps apps_;
  TimePoint next_review_{};
  Ejections ejections_;
  std::shared_ptr<BackendProber> prober_ = std::make_shared<BackendProber>(
      control_,
      BackendProber::Options{.timeout = Ejections::kProbeTimeout, .requires_route = true});
  std::optional<RecentTraffic> traffic_;  // not yet applied
  TimePoint next_reachability_check_{};
  Proxy proxy_;
  bool proxy_frozen_ = false;  // run() is suspended in a computation that depends on proxy_
  std::vector<std::function<void()>> deferred_changes_;
  std::shared_ptr<StatsCollector> stats_collector_;
  ClusterKnowledge knowledge_ = ClusterKnowledge::nothing;
  boost::asio::steady_timer timer_;
  TimePoint next_poll_{};
  TimePoint next_state_read_{};
  TimePoint next_version_check_{};
  /// Only the master process is reachable. For example, HAProxy has started with a file that a
  /// power loss left empty.
  bool lacks_stats_socket_ = false;
  std::string invocation_;  // see ProcessInfo

  std::shared_ptr<ConfigDirectory> directory_;  // used on the disk thread
  bool directory_loaded_ = false;
  bool writing_ = false;
  TimePoint files_as_of_{};  // the files contain all changes up to this time
  TimePoint next_write_{};
  TimePoint next_repair_{};

  FileVersions additions_;
  References active_references_;  // as of the last time that an active file referred to them
  bool settings_loaded_ = false;
  bool checking_settings_ = false;
  bool settings_stale_ = true;  // the files in edge.d must be selected again before the next write
  std::uint64_t settings_generation_ = 0;  // discards a selection that began before invalidation
  TimePoint next_settings_check_{};
  TimePoint next_file_retry_{};

  ConfigItems valid_sections_;
  bool validating_ = false;

  AdditionFiles written_additions_;
  ReloadSchedule schedule_;
  Recovery recovery_;
  StartWatch start_watch_;

  Status status_;
  PortChecker ports_{{options_.settings, apps_, proxy_, recovery_.search(), status_}};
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
