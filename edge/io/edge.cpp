#include "edge/io/edge.hpp"

#include <algorithm>
#include <iterator>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/bulk.hpp"
#include "base/io/either.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "edge/io/controller.hpp"
#include "edge/io/haproxy_client.hpp"

namespace muster::edge {
namespace {

namespace asio = boost::asio;

constexpr Duration kPollInterval{2'000};        // detects a new process
constexpr Duration kStateReadInterval{30'000};  // detects drift
constexpr Duration kWriteInterval{500};         // the minimum time between writes
constexpr Duration kIdleTick{1'000};
constexpr Duration kBusyTick{100};  // while a write or reload is pending
constexpr Duration kRepairInterval{2'000};
constexpr Duration kStateTimeout{15'000};    // the state of 10,000 apps is 7 MB
constexpr std::size_t kTasksPerSlice = 250;  // a few milliseconds of the control thread

/// Reads the servers and maps of the running HAProxy.
Result<HaproxyState> read_haproxy(const MainSettings& settings) {
  const auto servers = query_socket(settings.stats_socket, "show servers state", kStateTimeout);
  if (!servers) return servers.error();
  HaproxyState found{parse_server_state(*servers), {}};
  for (const std::string_view name : all_maps()) {
    const auto map =
        query_socket(settings.stats_socket,
                     "show map " + settings.directory + '/' + std::string{name}, kStateTimeout);
    if (!map) return map.error();
    if (!map->starts_with("Unknown map")) found.maps.emplace(name, parse_map_response(*map));
  }
  return found;
}

Result<std::string> send_commands(const std::string& socket,
                                  const std::vector<std::string>& lines) {
  std::string rejection;
  for (const std::string& line : lines) {
    const auto response = query_socket(socket, line);
    if (!response) return response.error();
    if (rejection.empty()) rejection = first_command_error(*response);
  }
  return rejection;
}

}  // namespace

Edge::Controller::Controller(asio::any_io_executor control, asio::thread_pool& disk,
                             EdgeOptions options, prometheus::Registry& registry)
    : control_{std::move(control)},
      disk_{disk},
      options_{std::move(options)},
      apps_{options_.scope},
      proxy_{options_.settings},
      stats_collector_{std::make_shared<StatsCollector>(options_.settings.stats_socket)},
      timer_{control_},
      directory_{std::make_shared<ConfigDirectory>(options_.settings.directory)},
      start_watch_{options_.settings.directory},
      up_{prometheus::BuildGauge()
              .Name("muster_edge_up")
              .Help("1 if HAProxy responds on its stats socket")
              .Register(registry)
              .Add({})},
      commands_{prometheus::BuildCounter()
                    .Name("muster_edge_commands_total")
                    .Help("Runtime API commands sent to HAProxy")
                    .Register(registry)
                    .Add({})},
      reloads_{prometheus::BuildCounter()
                   .Name("muster_edge_reloads_total")
                   .Help("HAProxy reloads, by reason")
                   .Register(registry)} {}

Edge::Controller::~Controller() {
  sockets_.join();
}

Edge::Edge(asio::any_io_executor control, asio::thread_pool& disk, EdgeOptions options,
           prometheus::Registry& registry)
    : controller_{
          std::make_unique<Controller>(std::move(control), disk, std::move(options), registry)} {}

Edge::~Edge() = default;

const Edge::Status& Edge::status() const noexcept {
  return controller_->status_;
}

const Apps& Edge::apps() const noexcept {
  return controller_->apps_;
}

const Proxy& Edge::proxy() const noexcept {
  return controller_->proxy_;
}

const std::shared_ptr<StatsCollector>& Edge::stats_collector() const noexcept {
  return controller_->stats_collector_;
}

asio::awaitable<void> Edge::run() {
  return controller_->run();
}

void Edge::apply(const ClusterDelta& delta) {
  std::deque<ClusterDelta>& deltas = controller_->deltas_;
  deltas.push_back(delta);
  if (delta.tasks.size() > kTasksPerSlice) {
    deltas.back().tasks = {};
    for (std::size_t i = 0; i < delta.tasks.size(); ++i) {
      if (i % kTasksPerSlice == 0) deltas.emplace_back().complete = delta.complete;
      deltas.back().tasks.push_back(delta.tasks[i]);
    }
  }
  controller_->timer_.cancel();
}

void Edge::set_knowledge(ClusterKnowledge knowledge) {
  if (std::exchange(controller_->knowledge_, knowledge) == knowledge) return;
  spdlog::debug("edge: cluster state is {}", knowledge == ClusterKnowledge::all ? "complete"
                                             : knowledge == ClusterKnowledge::nothing
                                                 ? "unknown"
                                                 : "missing the Marathon apps");
  controller_->timer_.cancel();
}

void Edge::set_certificate_files(std::set<std::string> files) {
  MainSettings settings = proxy().settings();
  settings.certificate_files = std::move(files);
  controller_->proxy_.set_settings(std::move(settings));
  controller_->timer_.cancel();
}

void Edge::Controller::load_directory() {
  asio::post(disk_, [this, directory = directory_] {
    asio::post(control_, [this, contents = directory->read()]() mutable {
      configured_ports_ = loaded_ports_ = contents.ports;
      ports_unknown_ = contents.ports.empty();
      additions_.active = additions_.loaded = contents.loaded_additions;
      proxy_.adopt_haproxy_state(std::move(contents.state));
      directory_loaded_ = true;
      timer_.cancel();
    });
  });
}

asio::awaitable<void> Edge::Controller::run() {
  load_directory();
  for (;;) {
    if (directory_loaded_) check_settings();
    if (settings_loaded_ && Clock::now() >= next_poll_) co_await poll_haproxy();
    co_await apply_deltas();
    if (settings_loaded_ && knowledge_ != ClusterKnowledge::nothing) {
      co_await update_running_process();
      if (proxy_.has_structural_changes()) co_await yield_to_others(control_);
      watch_starts();
      write_files();
      if (status_.responsive) co_await reload_if_due();
    }
    co_await wait();
  }
}

/// Only this function changes `apps_`, so the rest of an iteration sees a consistent state.
asio::awaitable<void> Edge::Controller::apply_deltas() {
  for (std::size_t tasks = 0; !deltas_.empty();) {
    tasks += deltas_.front().tasks.size();
    apps_.apply(deltas_.front());
    deltas_.pop_front();
    if (tasks < kTasksPerSlice) continue;
    tasks = 0;
    co_await yield_to_others(control_);
  }
}

asio::awaitable<void> Edge::Controller::wait() {
  const bool busy = reload_ || !status_.pending_reload.empty() || proxy_.has_unwritten_changes();
  timer_.expires_after(!deltas_.empty() ? Duration{0} : busy ? kBusyTick : kIdleTick);
  (void)co_await timer_.async_wait(kToken);
  co_await leave_if_cancelled();
}

/// Checks that HAProxy responds, and reads its state if the process has changed.
asio::awaitable<void> Edge::Controller::poll_haproxy() {
  next_poll_ = Clock::now() + (!reload_ ? kPollInterval : kBusyTick);
  auto work = [socket = options_.settings.stats_socket] {
    return query_socket(socket, "show info");
  };
  auto working = on_worker<Result<std::string>>(sockets_, std::move(work));
  const auto response = co_await std::move(working);
  const auto info = response ? parse_process_info(*response) : std::nullopt;
  if (!info) {
    const auto nothing = make_error_code(boost::system::errc::protocol_error);
    co_return co_await report_unreachable(response ? nothing : response.error());
  }
  const bool new_process = info->pid != status_.pid || !status_.responsive;
  status_.version = info->version;
  status_.config_digest = info->description;
  status_.pid = info->pid;
  if (new_process) loaded_items_current_ = false;
  if (new_process || Clock::now() >= next_state_read_) co_await read_haproxy_state();
  co_await follow_reload();
}

asio::awaitable<void> Edge::Controller::read_haproxy_state() {
  next_state_read_ = Clock::now() + kStateReadInterval;
  auto work = [settings = options_.settings] { return read_haproxy(settings); };
  auto working = on_worker<Result<HaproxyState>>(sockets_, std::move(work));
  auto found = co_await std::move(working);
  if (!found) co_return co_await report_unreachable(found.error());
  if (!status_.responsive) {
    spdlog::info("edge: connected to HAProxy {}, pid {}", status_.version, status_.pid);
    if (!reload_) status_.error.clear();
  }
  status_.responsive = true;
  up_.Set(1);
  proxy_.adopt_haproxy_state(*std::move(found));
  co_await find_idle_slots();
}

/// Frees the drained slots. Each query covers one backend, which keeps it cheap for HAProxy.
asio::awaitable<void> Edge::Controller::find_idle_slots() {
  std::vector<std::string> queries = proxy_.backends_short_of_slots();
  if (queries.empty()) co_return;
  for (std::string& query : queries) query = "show stat " + query + " 4 -1";
  auto work = [lines = batch_commands(queries), socket = options_.settings.stats_socket] {
    std::vector<StatsRow> servers;
    for (const std::string& line : lines) {
      const auto response = query_socket(socket, line);
      if (!response) break;
      std::ranges::move(parse_stats(*response), std::back_inserter(servers));
    }
    return servers;
  };
  auto working = on_worker<std::vector<StatsRow>>(sockets_, std::move(work));
  const auto servers = co_await std::move(working);
  proxy_.release_idle_slots(servers);
}

asio::awaitable<void> Edge::Controller::update_running_process() {
  const std::vector<std::string> commands =
      proxy_.reconcile(apps_, knowledge_ == ClusterKnowledge::without_marathon);
  if (proxy_.consume_owners_changed()) stats_collector_->set_owners(proxy_.owners());
  if (commands.empty() || !status_.responsive) co_return;
  commands_.Increment(static_cast<double>(commands.size()));
  for (const std::string& command : commands) spdlog::debug("edge: {}", command);
  auto work = [socket = options_.settings.stats_socket, lines = batch_commands(commands)] {
    return send_commands(socket, lines);
  };
  auto working = on_worker<Result<std::string>>(sockets_, std::move(work));
  const auto rejection = co_await std::move(working);
  if (!rejection) co_return co_await report_unreachable(rejection.error());
  if (rejection->empty()) co_return;
  log_once_.warn("edge: HAProxy rejected a command: " + *rejection + "; reading its state again");
  next_poll_ = next_state_read_ = {};
}

void Edge::Controller::write_files() {
  const TimePoint now = Clock::now();
  // HAProxy reads the files during a reload.
  if (writing_ || reload_ || now < next_write_ || !validate_changes()) return;
  files_as_of_ = now;
  FileUpdates files = proxy_.collect_file_updates(apps_);
  if (!files.texts.empty()) {
    next_write_ = now + kWriteInterval;
    run_on_directory([files = std::move(files)](ConfigDirectory& directory) mutable {
      return directory.write(std::move(files));
    });
  } else if (now >= next_repair_) {
    next_repair_ = now + kRepairInterval;
    run_on_directory([](ConfigDirectory& directory) { return directory.repair(); });
  }
}

/// After an error, the directory keeps the pending changes and retries them in the next call.
void Edge::Controller::run_on_directory(std::function<Result<void>(ConfigDirectory&)> work) {
  writing_ = true;
  asio::post(disk_, [this, directory = directory_, work = std::move(work)] {
    asio::post(control_, [this, result = work(*directory)] {
      writing_ = false;
      status_.disk_error = result ? std::string{} : result.error().message();
      if (result) return;
      next_write_ = Clock::now() + kRepairInterval;
      log_once_.warn("edge: cannot write to " + options_.settings.directory + ": " +
                     status_.disk_error);
    });
  });
}

}  // namespace muster::edge
