#include "edge/io/controller.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <ctime>
#include <filesystem>
#include <iterator>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/bulk.hpp"
#include "base/io/either.hpp"
#include "base/io/process.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "edge/core/listeners.hpp"
#include "edge/core/rule_files.hpp"
#include "edge/io/addition_files.hpp"
#include "edge/io/haproxy_client.hpp"
#include "edge/io/validate_config.hpp"

namespace muster::edge {
namespace {

namespace asio = boost::asio;
namespace errc = boost::system::errc;

constexpr Duration kPollInterval{2'000};        // detects a new process
constexpr Duration kStateReadInterval{30'000};  // detects drift
constexpr Duration kWriteInterval{500};         // the minimum time between writes
constexpr Duration kIdleTick{1'000};
constexpr Duration kBusyTick{100};        // while a write or reload is pending
constexpr Duration kReviewInterval{500};  // of the apps without tasks
/// Reading HAProxy's counters takes longer with more backends, so the interval grows with them.
constexpr Duration kReachabilityInterval{2'000};
constexpr Duration kReachabilityIntervalPerPort{5};
constexpr Duration kRepairInterval{2'000};
constexpr Duration kClosedRetryInterval{1'000};  // of edge.d, while it keeps ports closed
constexpr Duration kStateTimeout{15'000};        // the state of 10,000 apps is 7 MB
constexpr std::size_t kItemsPerSlice = 250;      // hosts or app ports; see kTasksPerSlice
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

ConfigItem section_item(const ConfigFragment& fragment) {
  return {ConfigItem::Kind::section, fragment.backend,
          digest(fragment.frontend_rules + fragment.text)};
}

constexpr Duration kVersionCheckInterval{60'000};
constexpr int kOldestMinor = 6;  // 2.6 has named `defaults` with rules

/// Extracts the version from "HAProxy version 2.6.12-1 …", or returns an empty string.
std::string version_in(const std::string& text) {
  constexpr std::string_view kVersion = " version ";
  const std::size_t at = text.find(kVersion);
  if (at == std::string::npos) return {};
  const std::size_t start = at + kVersion.size();
  return text.substr(start, text.find_first_of(" \n", start) - start);
}

/// Returns true between 03:00 and 04:00 local time.
bool is_quiet_hour() {
  constexpr int kQuietHour = 3;
  const std::time_t now = std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
  std::tm parts{};
  return localtime_r(&now, &parts) != nullptr && parts.tm_hour == kQuietHour;
}

auto count_closed(const AdditionFiles& files) {
  return std::ranges::count(files, kClosedRules, &AdditionFiles::value_type::second);
}

bool is_too_old(const std::string& version) {
  int major = 0;
  int minor = 0;
  if (std::sscanf(version.c_str(), "%d.%d", &major, &minor) != 2) return false;
  return major < 2 || (major == 2 && minor < kOldestMinor);
}

}  // namespace

// ---- the main loop, runtime commands and file writes -------------------------------------------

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
      registry_{registry} {}

Edge::Controller::~Controller() {
  worker_.join();
  stats_collector_->join();
}

void Edge::Controller::load_directory() {
  asio::post(disk_, [this, directory = directory_] {
    asio::post(control_, [this, contents = directory->read()]() mutable {
      ports_.adopt(contents.ports);
      additions_.active = std::move(contents.active_additions);
      additions_.loaded = std::move(contents.loaded_additions);
      additions_.is_loaded_unknown = contents.ports.empty();
      proxy_.adopt_haproxy_state(std::move(contents.state));
      saved_apps_ = std::move(contents.empty_apps);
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
      check_reachability();
      if (proxy_.has_structural_changes()) co_await yield_to_others(control_);
      watch_starts();
      proxy_frozen_ = true;
      co_await write_files();
      unfreeze_proxy();
      if (status_.responsive || lacks_stats_socket_) co_await reload_if_due();
    }
    co_await wait();
  }
}

/// Only this function changes `apps_`, so the rest of an iteration sees a consistent state.
asio::awaitable<void> Edge::Controller::apply_deltas() {
  if (policy_check_) apps_.set_policy_check(*std::exchange(policy_check_, std::nullopt));
  apps_.set_connect_failures(ejections_.failures());
  if (traffic_) {
    ejections_.review(*std::exchange(traffic_, std::nullopt), apps_, Clock::now());
    apps_.set_connect_failures(ejections_.failures());
  }
  for (std::size_t tasks = 0; !deltas_.empty();) {
    tasks += deltas_.front().tasks.size();
    apps_.apply(deltas_.front(), options_.find_app);
    deltas_.pop_front();
    if (tasks < kTasksPerSlice) continue;
    tasks = 0;
    co_await yield_to_others(control_);
  }
  apps_.restore(std::exchange(saved_apps_, {}));
  if (knowledge_ == ClusterKnowledge::nothing || Clock::now() < next_review_) co_return;
  next_review_ = Clock::now() + kReviewInterval;
  if (options_.suspended_apps) {
    for (const auto& [framework, app] : options_.suspended_apps()) {
      apps_.add_suspended_app(framework, *app);
    }
  }
  apps_.review_empty_apps(
      options_.find_app, knowledge_ == ClusterKnowledge::all,
      std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now()));
}

void Edge::Controller::check_reachability() {
  for (const Endpoint& instance : ejections_.take_due(Clock::now())) {
    prober_->start(instance, false, [this, instance](ProbeResult result) {
      if (ejections_.record(instance, result, Clock::now())) timer_.cancel();
    });
  }
  if (!status_.responsive || Clock::now() < next_reachability_check_) return;
  next_reachability_check_ = TimePoint::max();
  stats_collector_->take_recent_traffic([this](RecentTraffic traffic) {
    asio::post(control_, [this, traffic = std::move(traffic)]() mutable {
      const Duration interval = kReachabilityIntervalPerPort * std::ssize(apps_.ports());
      next_reachability_check_ = Clock::now() + std::max(kReachabilityInterval, interval);
      if (!traffic.suspects.empty()) timer_.cancel();
      traffic_ = std::move(traffic);
    });
  });
}

asio::awaitable<void> Edge::Controller::wait() {
  const bool busy =
      schedule_.in_progress() || !status_.pending_reload.empty() || proxy_.has_unwritten_changes();
  timer_.expires_after(!deltas_.empty() ? Duration{0} : busy ? kBusyTick : kIdleTick);
  (void)co_await timer_.async_wait(kToken);
  co_await leave_if_cancelled();
}

/// Checks that HAProxy responds, and reads its state if the process has changed.
asio::awaitable<void> Edge::Controller::poll_haproxy() {
  next_poll_ = Clock::now() + (schedule_.in_progress() ? kBusyTick : kPollInterval);
  auto work = [socket = options_.settings.stats_socket] {
    return query_socket(socket, "show info;show env INVOCATION_ID");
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
  status_.is_at_connection_limit =
      info->max_connections > 0 && info->connections >= info->max_connections;
  if (new_process) {
    recovery_.record_new_process();
    next_settings_check_ = {};  // it may have loaded a list that is still being written
  }
  if (new_process && info->description == kStartedClosed) keep_ports_closed();
  const bool is_new_invocation = std::exchange(invocation_, info->invocation) != info->invocation;
  if (is_new_invocation && !proxy_.settings().closed_at_start.empty()) invalidate_settings();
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
    if (!schedule_.in_progress()) status_.error.clear();
  }
  status_.responsive = true;
  lacks_stats_socket_ = false;
  up_.Set(1);
  proxy_.adopt_haproxy_state(*std::move(found));
  co_await find_idle_slots();
}

/// Frees the drained slots. Each query covers one backend, which keeps it cheap for HAProxy.
asio::awaitable<void> Edge::Controller::find_idle_slots() {
  const std::vector<std::string> backends = proxy_.backends_short_of_slots();
  if (backends.empty()) co_return;
  auto work = [&] { return stats_collector_->read_servers(backends); };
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
  options_.on_route_moves(proxy_.consume_moves());
  if (proxy_.consume_owners_changed()) {
    std::vector<std::string> reassigned = proxy_.consume_reassigned_backends();
    if (!status_.responsive) reassigned.clear();
    // Only this coroutine changes the owners, so the worker can copy them.
    auto assigning = on_worker<void>(
        worker_, [&] { stats_collector_->set_owners(proxy_.owners(), reassigned); });
    co_await std::move(assigning);
  }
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
  if (writing_ || schedule_.in_progress() || now < next_write_) co_return;
  const bool valid = co_await validate_changes();
  if (!valid) co_return;
  files_as_of_ = now;
  FileUpdates files;
  if (proxy_.has_unwritten_changes()) {
    auto rendering = compute([&] { files = proxy_.render_files(apps_); });
    co_await std::move(rendering);
    proxy_.mark_written(files);
  }
  if (const auto empty_apps = apps_.consume_empty_apps()) {
    auto rendering =
        compute([&] { files.texts.emplace(kEmptyAppsFile, empty_apps_text(*empty_apps)); });
    co_await std::move(rendering);
  }
  if (!files.texts.empty()) {
    next_write_ = now + kWriteInterval;
    run_on_directory([files = std::move(files),
                      additions = written_additions_](ConfigDirectory& directory) mutable {
      directory.set_active_additions(additions);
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

// ---- the files in edge.d, and the certificate list ---------------------------------------------

void Edge::Controller::invalidate_settings() {
  settings_stale_ = true;
  ++settings_generation_;
}

/// HAProxy has started without its access rules. The files must say so before the next reload.
void Edge::Controller::keep_ports_closed() {
  additions_.is_loaded_unknown = true;
  invalidate_settings();
  schedule_.withdraw();
}

void Edge::Controller::check_settings() {
  const TimePoint now = Clock::now();
  if (checking_settings_ || (!settings_stale_ && now < next_settings_check_)) return;
  checking_settings_ = true;
  const bool forced = settings_stale_ || now >= next_file_retry_;
  SelectionContext context{options_, recovery_.search(), ports_.haproxy_ports()};
  asio::post(disk_, [this, forced, generation = settings_generation_, context = std::move(context),
                     previous = additions_] {
    std::error_code error;
    const bool tls = std::filesystem::file_size(context.options.crt_list, error) > 0 && !error;
    FileVersions versions = previous;
    read_additions(context.options, versions);
    std::optional<FileSelection> selection;
    if (forced || versions != previous) selection = select_additions(versions, context);
    asio::post(control_, [this, tls, generation, versions = std::move(versions),
                          selection = std::move(selection)]() mutable {
      change_proxy([this, tls, generation, versions = std::move(versions),
                    selection = std::move(selection)]() mutable {
        checking_settings_ = false;
        timer_.cancel();
        if (generation != settings_generation_) return;
        apply_settings(tls, std::move(versions), std::move(selection));
      });
    });
  });
}

void Edge::Controller::apply_settings(bool tls, FileVersions versions,
                                      std::optional<FileSelection> selection) {
  const TimePoint now = Clock::now();
  settings_loaded_ = true;
  settings_stale_ = false;
  next_settings_check_ = now + options_.settings_check_interval;
  additions_.current = std::move(versions.current);
  additions_.unreadable = std::move(versions.unreadable);
  additions_.haproxy_running = versions.haproxy_running;
  if (!versions.haproxy_running) additions_.is_loaded_unknown = false;  // it will load known files
  const std::string references_before =
      references_comment(additions_.active, additions_.references);
  additions_.references = std::move(versions.references);
  MainSettings settings = proxy_.settings();
  settings.crt_list = tls ? options_.crt_list : std::string{};
  if (selection) {
    if (count_closed(selection->active) < count_closed(additions_.active)) schedule_.skip_pause();
    settings.closed_at_start = std::move(selection->closed_at_start);
    settings.running_invocation = settings.closed_at_start.empty() ? "" : invocation_;
    next_file_retry_ =
        selection->rejected.empty() ? TimePoint::max() : now + options_.rejected_retry_interval;
    if (!selection->validated) next_file_retry_ = now;
    if (selection->active != additions_.active ||
        selection->reload_blocker != status_.reload_blocker ||
        references_comment(additions_.active, additions_.references) != references_before) {
      additions_.active = std::move(selection->active);
      status_.reload_blocker = std::move(selection->reload_blocker);
      valid_sections_.clear();
      recovery_.record_changed_files();
    }
    status_.line_problems = std::move(selection->line_problems);
    for (const auto& [file, what] : status_.line_problems) {
      log_once_.warn("edge: " + options_.additions + '/' + file + ' ' + what);
    }
    const auto before = std::exchange(status_.rejected_files, std::move(selection->rejected));
    for (const auto& [name, reason] : status_.rejected_files) {
      const auto known = before.find(name);
      if (known != before.end() && known->second == reason) continue;
      spdlog::warn("edge: ignoring {}/{}: {}", options_.additions, name, reason);
    }
    set_additions(settings);
  }
  if (count_closed(additions_.active) > 0) {
    next_file_retry_ = now;
    next_settings_check_ = std::min(next_settings_check_, now + kClosedRetryInterval);
  }
  proxy_.set_settings(std::move(settings));
}

/// Fills in the settings that follow from the selected files.
void Edge::Controller::set_additions(MainSettings& settings) {
  settings.node_listeners = options_.settings.node_listeners;
  for (const auto& [name, text] : additions_.active) {
    std::ranges::move(read_listeners(text, name), std::back_inserter(settings.node_listeners));
    for (const std::string& path : referenced_files(text)) {
      active_references_[path] = additions_.references[path];
    }
  }
  const auto render = [this](const AdditionFiles& files) {
    Additions additions = additions_of(files);
    additions.global += references_comment(files, active_references_);
    return additions;
  };
  settings.additions = render(additions_.active);
  AdditionFiles retained = additions_.active;
  for (const auto& [name, text] : additions_.loaded) {
    if (status_.rejected_files.contains(name) && text != kClosedRules) retained.emplace(name, text);
  }
  settings.retained_additions.reset();
  if (retained != additions_.active) settings.retained_additions = render(retained);
}

// ---- validation --------------------------------------------------------------------------------

// Validates every change before it is written, so that HAProxy can always start from the files.

/// Returns true if the files may be written now. Otherwise, validation is in progress, or it has
/// excluded something and Proxy::reconcile() must run first.
boost::asio::awaitable<bool> Edge::Controller::validate_changes() {
  if (validating_ || settings_stale_ || proxy_.needs_reconcile()) co_return false;
  check_ports();
  if (proxy_.needs_reconcile()) co_return false;
  if (!proxy_.has_structural_changes()) co_return true;

  std::vector<std::pair<ConfigItem, ConfigFragment>> sections;
  auto rendering = compute([&] {
    for (ConfigFragment& fragment : proxy_.config_fragments(apps_)) {
      ConfigItem item = section_item(fragment);
      sections.emplace_back(std::move(item), std::move(fragment));
    }
  });
  co_await std::move(rendering);
  ConfigItems items;
  std::vector<ConfigFragment> unvalidated;
  std::map<AppPort, ExcludedPort> excluded;
  const CulpritSearch& search = recovery_.search();
  for (auto& [item, fragment] : sections) {
    if (search.is_culprit(item) || search.is_withheld(item)) {
      const std::string_view reason = search.is_culprit(item) ? kCulpritReason : kWithheldReason;
      excluded.emplace(fragment.port, ExcludedPort{fragment.backend, std::string{reason}});
    } else if (!valid_sections_.contains(item)) {
      unvalidated.push_back(std::move(fragment));
    }
    items.insert(std::move(item));
  }
  if (!excluded.empty()) {
    proxy_.exclude_ports(std::move(excluded));
    co_return false;
  }
  if (!unvalidated.empty()) {
    validate_sections(std::move(unvalidated));
    co_return false;
  }
  if (recovery_.has_failure()) {
    resolve_failure();
    co_return false;
  }

  record_written_items(std::move(items));
  co_return true;
}

void Edge::Controller::check_ports() {
  auto unavailable = ports_.check(proxy_.has_structural_changes() || recovery_.has_failure());
  if (!unavailable) return;
  for (const auto& [bind, reason] : *unavailable) {
    if (status_.unavailable_binds.contains(bind)) continue;
    spdlog::warn("edge: skipping port {}: {}", bind.port.number(), reason);
    recovery_.record_exclusion();
  }
  status_.unavailable_binds = *unavailable;
  proxy_.set_unavailable(std::move(*unavailable));
}

/// Records the contents of the next write, as candidates for the last known good configuration.
void Edge::Controller::record_written_items(ConfigItems sections) {
  valid_sections_ = sections;
  ConfigItems items = std::move(sections);
  for (const Port port : proxy_.service_ports(apps_).extra) {
    items.insert({ConfigItem::Kind::port, std::to_string(port.number()), {}});
  }
  for (const auto& [name, text] : additions_.active) {
    items.insert({ConfigItem::Kind::file, name, digest(text)});
  }
  recovery_.record_written(std::move(items));
  written_additions_ = additions_.active;
  std::set<Port> ports = proxy_.open_ports();
  for (const auto& [name, text] : additions_.active) ports.merge(bound_ports(text));
  ports_.record_written(std::move(ports));
}

void Edge::Controller::validate_sections(std::vector<ConfigFragment> fragments) {
  validating_ = true;
  boost::asio::post(disk_, [this, fragments = std::move(fragments),
                            settings = proxy_.settings()]() mutable {
    Rejections result = find_rejected_fragments(
        fragments, [&settings](std::span<const ConfigFragment> some) -> ValidationResult {
          ValidationResult outcome = validate_config(settings, some);
          // The daemon's sandbox prevents compiling regular expressions, but HAProxy's does
          // not.
          if (outcome && outcome->find("jit compilation failed") != std::string::npos)
            outcome->clear();
          return outcome;
        });
    boost::asio::post(control_, [this, fragments = std::move(fragments),
                                 result = std::move(result)]() mutable {
      change_proxy([this, fragments = std::move(fragments), result = std::move(result)]() mutable {
        apply_validation(fragments, std::move(result));
      });
    });
  });
}

/// Accepts the sections that could not be validated. If one is invalid, the reload fails and the
/// culprit search finds it.
void Edge::Controller::apply_validation(const std::vector<ConfigFragment>& fragments,
                                        Rejections result) {
  validating_ = false;
  timer_.cancel();
  if (!result.base_error.empty()) {
    log_once_.warn("edge: HAProxy rejects the configuration even without apps: " +
                   result.base_error);
  }
  for (const ConfigFragment& fragment : fragments) {
    if (result.fragments.contains(fragment.port) || result.undecided.contains(fragment.port))
      continue;
    valid_sections_.insert(section_item(fragment));
  }
  for (auto& [port, rejected] : result.fragments) {
    rejected.reason = "HAProxy rejects the configuration from its labels: " + rejected.reason;
    spdlog::warn("edge: skipping port {} of {}: {}", port.index, port.app, rejected.reason);
    recovery_.record_exclusion();
  }
  if (!result.fragments.empty()) proxy_.exclude_ports(std::move(result.fragments));
}

// ---- reloads -----------------------------------------------------------------------------------

// Reloads HAProxy, tracks the result, and diagnoses an unreachable HAProxy.

asio::awaitable<void> Edge::Controller::report_unreachable(ErrorCode error) {
  const bool was_up = std::exchange(status_.responsive, false);
  up_.Set(0);
  const bool is_closed = has_no_listener(options_.settings.stats_socket);
  lacks_stats_socket_ = is_closed && !has_no_listener(options_.master_socket);
  if (lacks_stats_socket_) {
    status_.config_digest.clear();  // makes a reload due
    if (!proxy_.settings().closed_at_start.empty() && !additions_.is_loaded_unknown &&
        !schedule_.in_progress())
      keep_ports_closed();
    co_await follow_reload();
  } else if (is_closed && schedule_.in_progress()) {
    end_reload("HAProxy exited during a reload");
    record_failed_reload();
  }
  if (schedule_.excuses_silence(Clock::now())) co_return;
  if (error == errc::timed_out) {
    status_.error =
        "HAProxy is unresponsive: timed out on its stats socket " + options_.settings.stats_socket;
  } else if (error == errc::permission_denied) {
    status_.error = "muster has no permission to open the HAProxy stats socket " +
                    options_.settings.stats_socket;
  } else if (lacks_stats_socket_) {
    status_.error = "HAProxy is running without its stats socket " +
                    options_.settings.stats_socket + "; muster will reload it";
  } else if (was_up || Clock::now() >= next_version_check_) {
    next_version_check_ = Clock::now() + kVersionCheckInterval;
    auto working = on_worker<std::string>(worker_, [] {
      const auto program =
          run_program({"haproxy", "-v"}, {.timeout = kSocketTimeout, .capture_stderr = true});
      return program ? version_in(program->text) : std::string{};
    });
    const std::string version = co_await std::move(working);
    if (version.empty()) {
      status_.error = "HAProxy is not installed";
    } else if (is_too_old(version)) {
      status_.error = "HAProxy " + version + " is too old; install 2.6 or later";
    } else {
      status_.error = "HAProxy is not running";
      if (!schedule_.in_progress())
        revalidate();  // a change on the node may have made the files invalid
    }
  }
  if (was_up) spdlog::warn("edge: {}", status_.error);
}

asio::awaitable<void> Edge::Controller::reload_if_due() {
  if (schedule_.in_progress() || proxy_.needs_reconcile()) co_return;
  if (!recovery_.is_loaded_current() && runs_written_config()) record_loaded_config();
  const TimePoint now = Clock::now();
  status_.pending_reload = proxy_.reload_reason(status_.config_digest);
  if (status_.pending_reload.empty() && recovery_.search().needs_confirmation())
    status_.pending_reload = "settings";
  continue_search();
  if (status_.pending_reload.empty() && proxy_.short_of_spares() && is_quiet_hour()) {
    status_.pending_reload = "spares";
  }
  if (status_.pending_reload.empty()) co_return schedule_.withdraw();
  if (schedule_.want(now) && !proxy_.backends_waiting_for_slots().empty()) {
    co_await find_idle_slots();
  }
  if (!schedule_.is_due(now, files_as_of_) || writing_ || recovery_.has_failure() ||
      !status_.disk_error.empty() || !status_.reload_blocker.empty()) {
    co_return;
  }
  // A reload from incomplete files would succeed, and drop apps.
  auto repair = [directory = directory_] { return directory->repair(); };
  auto repairing = on_worker<Result<void>>(disk_, std::move(repair));
  if (const auto repaired = co_await std::move(repairing); !repaired) {
    status_.disk_error = repaired.error().message();
    co_return;
  }
  co_await start_reload();
}

asio::awaitable<void> Edge::Controller::start_reload() {
  const TimePoint now = Clock::now();
  struct ReloadRequest {
    ReloadCounts before;
    ErrorCode error;
  };
  auto work = [socket = options_.master_socket, stats = stats_collector_] {
    (void)stats->read();  // the counters end with their process
    const auto before = query_socket(socket, "show proc");
    if (!before) return ReloadRequest{{}, before.error()};
    const auto response = query_socket(socket, "reload");
    // Since 2.7, the response arrives only after the configuration is loaded, which can be slow.
    const bool started = response || response.error() == errc::timed_out;
    return ReloadRequest{parse_reload_counts(*before).value_or(ReloadCounts{}),
                         started ? ErrorCode{} : response.error()};
  };
  auto working = on_worker<ReloadRequest>(worker_, std::move(work));
  const auto request = co_await std::move(working);
  if (request.error && request.error != errc::connection_reset) {
    co_return end_reload("cannot reach the HAProxy master process at " + options_.master_socket +
                         ": " + request.error.message());
  }
  schedule_.begin({status_.pending_reload, status_.pid, request.before.failed, now});
  next_poll_ = {};
}

asio::awaitable<void> Edge::Controller::follow_reload() {
  using Outcome = ReloadSchedule::Outcome;
  if (!schedule_.in_progress()) co_return;
  Outcome outcome = schedule_.outcome(status_.pid, {}, Clock::now());
  if (outcome != Outcome::succeeded) {
    auto work = [socket = options_.master_socket] { return query_socket(socket, "show proc"); };
    auto working = on_worker<Result<std::string>>(worker_, std::move(work));
    const auto response = co_await std::move(working);
    if (const auto counts = response ? parse_reload_counts(*response) : std::nullopt) {
      outcome = schedule_.outcome(status_.pid, counts->failed, Clock::now());
    }
  }
  if (outcome == Outcome::succeeded) {
    const std::string& reason = schedule_.in_progress()->reason;
    spdlog::info("edge: reloaded HAProxy (reason: {}), pid {}", reason, status_.pid);
    reloads_.Add({{"reason", reason}}).Increment();
    end_reload({});
    if (runs_written_config()) record_loaded_config();
    if (recovery_.record_successful_reload()) apply_search_state();
  } else if (outcome == Outcome::rejected) {
    record_failed_reload();
    end_reload(
        "HAProxy rejected the new configuration and continues with the previous one; see "
        "`journalctl -u muster-edge` for details");
  } else if (outcome == Outcome::timed_out) {
    end_reload("HAProxy did not load the new configuration within one minute");
  }
}

void Edge::Controller::end_reload(std::string error) {
  status_.last_reload = Clock::now();
  schedule_.end(error.empty(), status_.last_reload);
  if (!error.empty() && error != status_.error) spdlog::error("edge: {}", error);
  status_.error = std::move(error);
}

// ---- recovery ----------------------------------------------------------------------------------

void Edge::Controller::revalidate() {
  valid_sections_.clear();
  invalidate_settings();
  proxy_.mark_all_dirty();
}

void Edge::Controller::record_failed_reload() {
  recovery_.record_failed_reload();
  ports_.record_failed_reload();
  revalidate();
}

void Edge::Controller::watch_starts() {
  const Recovery::StartObservation observation{
      .running = status_.responsive || !has_no_listener(options_.settings.stats_socket),
      .attempted = start_watch_.consume_attempts() && !proxy_.has_structural_changes(),
      .backends = proxy_.backends().size()};
  if (!recovery_.watch_start(observation, Clock::now())) return;
  log_once_.warn("edge: HAProxy does not start; checking its configuration");
  revalidate();
}

bool Edge::Controller::runs_written_config() const {
  return !status_.config_digest.empty() && status_.config_digest == proxy_.config_digest() &&
         !writing_;
}

/// Records the written files, which HAProxy now runs, as the last known good configuration.
void Edge::Controller::record_loaded_config() {
  ports_.record_loaded();
  additions_.is_loaded_unknown = false;
  recovery_.record_loaded([this](const ConfigItem& item) { return is_running(item); });
  if (additions_.loaded == written_additions_) return;
  additions_.loaded = written_additions_;
  run_on_directory([files = additions_.loaded](ConfigDirectory& directory) {
    return directory.save_loaded_additions(files);
  });
}

bool Edge::Controller::is_running(const ConfigItem& item) const {
  if (item.kind == ConfigItem::Kind::section) return proxy_.backends().contains(item.name);
  if (item.kind == ConfigItem::Kind::port) return ports_.is_loaded(*Port::parse(item.name));
  const auto loaded = additions_.loaded.find(item.name);
  return loaded != additions_.loaded.end() && digest(loaded->second) == item.version;
}

/// Runs after the validation that follows a failure.
void Edge::Controller::resolve_failure() {
  const Recovery::Resolution resolution =
      recovery_.resolve([this](const ConfigItem& item) { return is_running(item); });
  if (resolution.withheld > 0) {
    spdlog::warn("edge: restoring the last known good configuration without {} untested items",
                 resolution.withheld);
    apply_search_state();
  }
  if (!resolution.retry) return;
  if (status_.responsive) status_.error.clear();
  schedule_.reset_backoff(Clock::now());
}

/// Releases the next batch just before a reload is possible, which keeps untested items on disk for
/// as short a time as possible.
void Edge::Controller::continue_search() {
  if (schedule_.is_paused(Clock::now())) return;
  const bool settled = status_.pending_reload.empty() && !settings_stale_ && !writing_ &&
                       !proxy_.has_structural_changes();
  if (recovery_.release_next(settled)) apply_search_state();
}

/// Makes validation apply the search's current exclusions.
void Edge::Controller::apply_search_state() {
  schedule_.withdraw();
  invalidate_settings();
  proxy_.retry_excluded();
}

}  // namespace muster::edge
