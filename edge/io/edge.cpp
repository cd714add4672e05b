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
#include "metrics/instruments.hpp"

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
constexpr std::size_t kItemsPerSlice = 250;  // hosts or app ports, likewise
/// Up to this many app ports, a pass over all of them is short enough for the control thread, where
/// it needs no copy of the state.
constexpr std::size_t kMaxInlinePorts = 1'000;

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
      up_{metrics::gauge(registry, "muster_edge_up", "1 if HAProxy responds on its stats socket")},
      commands_{metrics::counter(registry, "muster_edge_commands_total",
                                 "Runtime API commands sent to HAProxy")},
      reloads_{metrics::counter_family(registry, "muster_edge_reloads_total",
                                       "HAProxy reloads, by reason")} {}

Edge::Controller::~Controller() {
  worker_.join();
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
  controller_->change_proxy([&proxy = controller_->proxy_, files = std::move(files)] {
    MainSettings settings = proxy.settings();
    settings.certificate_files = files;
    proxy.set_settings(std::move(settings));
  });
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
      proxy_frozen_ = true;
      co_await write_files();
      unfreeze_proxy();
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
  auto working = on_worker<Result<std::string>>(worker_, std::move(work));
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
  auto working = on_worker<Result<HaproxyState>>(worker_, std::move(work));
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
  auto working = on_worker<std::vector<StatsRow>>(worker_, std::move(work));
  const auto servers = co_await std::move(working);
  proxy_.release_idle_slots(servers);
}

bool Edge::Controller::is_large() const {
  return std::max(apps_.ports().size(), proxy_.owners().size()) > kMaxInlinePorts;
}

/// Runs `work`, on the worker thread if there are many apps. The API reads apps_ and proxy_
/// meanwhile, so `work` must not modify them, and proxy_ must be frozen.
asio::awaitable<void> Edge::Controller::compute(std::function<void()> work) {
  if (!is_large()) co_return work();
  auto working = on_worker<void>(worker_, std::move(work));
  co_await std::move(working);
}

/// Runs `change` as soon as proxy_ is not frozen. Callbacks that modify proxy_ must use this.
void Edge::Controller::change_proxy(std::function<void()> change) {
  if (!proxy_frozen_) return change();
  deferred_changes_.push_back(std::move(change));
}

void Edge::Controller::unfreeze_proxy() {
  proxy_frozen_ = false;
  for (const auto& change : std::exchange(deferred_changes_, {})) change();
}

/// Performs Proxy::reconcile() without blocking the control thread. A full pass over many apps
/// updates a copy of proxy_ on the worker thread, so that the API can keep reading the original.
asio::awaitable<std::vector<std::string>> Edge::Controller::reconcile() {
  while (apps_.routes().rebuild_hosts(kItemsPerSlice)) co_await yield_to_others(control_);
  proxy_.queue_changes(apps_, knowledge_ == ClusterKnowledge::without_marathon);
  while (proxy_.update_demands(apps_, kItemsPerSlice)) co_await yield_to_others(control_);
  if (!is_large() || !proxy_.needs_full_pass()) co_return proxy_.apply_changes(apps_);

  std::unique_ptr<Proxy> copy;
  std::vector<std::string> commands;
  auto updating = compute([&] {
    copy = std::make_unique<Proxy>(proxy_);
    commands = copy->apply_changes(apps_);
    if (copy->consume_owners_changed()) stats_collector_->set_owners(copy->owners());
  });
  co_await std::move(updating);
  std::swap(proxy_, *copy);
  asio::post(worker_, [previous = std::move(copy)] {});  // freeing it is slow, too
  co_return commands;
}

asio::awaitable<void> Edge::Controller::update_running_process() {
  proxy_frozen_ = true;
  std::vector<std::string> commands = co_await reconcile();
  unfreeze_proxy();
  if (proxy_.consume_owners_changed()) stats_collector_->set_owners(proxy_.owners());
  if (commands.empty() || !status_.responsive) co_return;
  commands_.Increment(static_cast<double>(commands.size()));
  auto work = [socket = options_.settings.stats_socket, commands = std::move(commands)] {
    for (const std::string& command : commands) spdlog::debug("edge: {}", command);
    return send_commands(socket, batch_commands(commands));
  };
  auto working = on_worker<Result<std::string>>(worker_, std::move(work));
  const auto rejection = co_await std::move(working);
  if (!rejection) co_return co_await report_unreachable(rejection.error());
  if (rejection->empty()) co_return;
  log_once_.warn("edge: HAProxy rejected a command: " + *rejection + "; reading its state again");
  next_poll_ = next_state_read_ = {};
}

asio::awaitable<void> Edge::Controller::write_files() {
  const TimePoint now = Clock::now();
  // HAProxy reads the files during a reload.
  if (writing_ || reload_ || now < next_write_) co_return;
  const bool valid = co_await validate_changes();
  if (!valid) co_return;
  files_as_of_ = now;
  FileUpdates files;
  if (proxy_.has_unwritten_changes()) {
    auto rendering = compute([&] { files = proxy_.render_files(apps_); });
    co_await std::move(rendering);
    proxy_.mark_written(files);
  }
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
