#include "edge/io/edge.hpp"

#include <algorithm>
#include <iterator>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/either.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "edge/io/ask.hpp"

namespace muster::edge {
namespace {

namespace asio = boost::asio;

constexpr Duration kPollInterval{2'000};        // detects a new process
constexpr Duration kStateReadInterval{30'000};  // detects drift
constexpr Duration kWriteInterval{500};         // the minimum
constexpr Duration kIdleTick{1'000};
constexpr Duration kBusyTick{100};  // while a write or reload is pending

/// Reads the servers and maps of the running HAProxy.
Result<Found> read_haproxy(const MainSettings& settings) {
  const auto servers = ask(settings.stats_socket, "show servers state");
  if (!servers) return servers.error();
  Found found{read_servers(*servers), {}};
  for (const std::string_view name : all_maps()) {
    const auto map =
        ask(settings.stats_socket, "show map " + settings.folder + '/' + std::string{name});
    if (!map) return map.error();
    if (!map->starts_with("Unknown map")) found.maps.emplace(name, read_map(*map));
  }
  return found;
}

Result<std::string> send_commands(const std::string& socket,
                                  const std::vector<std::string>& lines) {
  std::string rejection;
  for (const std::string& line : lines) {
    const auto answer = ask(socket, line);
    if (!answer) return answer.error();
    if (rejection.empty()) rejection = complaint_in(*answer);
  }
  return rejection;
}

}  // namespace

Edge::Edge(asio::any_io_executor control, asio::thread_pool& disk, EdgeOptions options,
           prometheus::Registry& registry)
    : control_{std::move(control)},
      disk_{disk},
      options_{std::move(options)},
      apps_{options_.scope},
      proxy_{options_.settings},
      directory_{std::make_shared<ConfigDirectory>(options_.settings.folder)},
      counter_{std::make_shared<Counter>(options_.settings.stats_socket)},
      reload_pause_{kReloadPause},
      timer_{control_},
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

Edge::~Edge() {
  sockets_.join();
}

void Edge::apply(const ClusterDelta& delta) {
  apps_.apply(delta);
  timer_.cancel();
}

void Edge::set_knowledge(ClusterKnowledge known) {
  if (std::exchange(knowledge_, known) == known) return;
  spdlog::debug("edge: cluster state is {}", known == ClusterKnowledge::all ? "complete"
                                             : known == ClusterKnowledge::nothing
                                                 ? "unknown"
                                                 : "missing the Marathon apps");
  timer_.cancel();
}

void Edge::set_certificate_files(std::set<std::string> files) {
  MainSettings settings = proxy_.settings();
  settings.certificate_files = std::move(files);
  proxy_.set_settings(std::move(settings));
  timer_.cancel();
}

void Edge::load_directory() {
  asio::post(disk_, [this, folder = directory_] {
    asio::post(control_, [this, found = folder->read(), binds = folder->binds()]() mutable {
      opened_ = std::move(binds);
      proxy_.adopt_haproxy_state(std::move(found));
      directory_loaded_ = true;
      timer_.cancel();
    });
  });
}

asio::awaitable<void> Edge::run() {
  load_directory();
  for (;;) {
    check_settings();
    if (directory_loaded_ && additions_) {
      if (Clock::now() >= next_poll_) co_await poll_haproxy();
      if (knowledge_ != ClusterKnowledge::nothing) {
        co_await steer();
        if (status_.answers) co_await reload_if_due();
      }
    }
    co_await wait();
  }
}

asio::awaitable<void> Edge::wait() {
  const bool soon = reload_ != nullptr || !status_.wants_reload.empty() || !files_current_;
  timer_.expires_after(soon ? kBusyTick : kIdleTick);
  (void)co_await timer_.async_wait(kToken);
  co_await leave_if_cancelled();
}

/// Checks that HAProxy responds, and reads its state if the process has changed.
asio::awaitable<void> Edge::poll_haproxy() {
  next_poll_ = Clock::now() + (reload_ == nullptr ? kPollInterval : kBusyTick);
  auto work = [socket = options_.settings.stats_socket] { return ask(socket, "show info"); };
  auto working = on_worker<Result<std::string>>(sockets_, std::move(work));
  const auto answer = co_await std::move(working);
  const auto info = answer ? read_info(*answer) : std::nullopt;
  if (!info) {
    const auto nothing = make_error_code(boost::system::errc::protocol_error);
    co_return co_await report_unreachable(answer ? nothing : answer.error());
  }
  const bool other = info->pid != status_.pid || !status_.answers;
  status_.version = info->version;
  status_.mark = info->description;
  status_.pid = info->pid;
  if (other || Clock::now() >= next_read_) co_await read_haproxy_state();
  if (reload_ != nullptr) co_await follow_reload();
}

asio::awaitable<void> Edge::read_haproxy_state() {
  next_read_ = Clock::now() + kStateReadInterval;
  auto work = [settings = options_.settings] { return read_haproxy(settings); };
  auto working = on_worker<Result<Found>>(sockets_, std::move(work));
  auto found = co_await std::move(working);
  if (!found) co_return co_await report_unreachable(found.error());
  if (!status_.answers) {
    spdlog::info("edge: connected to HAProxy {}, pid {}", status_.version, status_.pid);
    if (reload_ == nullptr) status_.error.clear();
  }
  status_.answers = true;
  up_.Set(1);
  proxy_.adopt_haproxy_state(*std::move(found));
  co_await find_idle_slots();
}

/// Frees the drained slots. Each query covers one backend, which keeps it cheap for HAProxy.
asio::awaitable<void> Edge::find_idle_slots() {
  std::vector<std::string> questions = proxy_.backends_short_of_slots();
  if (questions.empty()) co_return;
  for (std::string& question : questions) question = "show stat " + question + " 4 -1";
  auto work = [lines = lines_of(questions), socket = options_.settings.stats_socket] {
    std::vector<Counts> servers;
    for (const std::string& line : lines) {
      const auto answer = ask(socket, line);
      if (!answer) break;
      std::ranges::move(read_counts(*answer), std::back_inserter(servers));
    }
    return servers;
  };
  auto working = on_worker<std::vector<Counts>>(sockets_, std::move(work));
  const auto servers = co_await std::move(working);
  proxy_.release_idle_slots(servers);
}

asio::awaitable<void> Edge::steer() {
  const std::vector<std::string> commands =
      proxy_.steer(apps_, knowledge_ == ClusterKnowledge::without_marathon);
  if (proxy_.consume_owners_changed()) counter_->set_owners(proxy_.owners());
  write();  // before any wait: by the end of one there may be other apps
  look_for_refused();
  if (commands.empty() || !status_.answers) co_return;
  commands_.Increment(static_cast<double>(commands.size()));
  for (const std::string& command : commands) spdlog::debug("edge: {}", command);
  auto work = [socket = options_.settings.stats_socket, lines = lines_of(commands)] {
    return send_commands(socket, lines);
  };
  auto working = on_worker<Result<std::string>>(sockets_, std::move(work));
  const auto rejection = co_await std::move(working);
  if (!rejection) co_return co_await report_unreachable(rejection.error());
  if (rejection->empty()) co_return;
  log_once_.warn("edge: HAProxy rejected a command: " + *rejection + "; reading its state again");
  next_poll_ = next_read_ = {};
}

void Edge::write() {
  if (writing_ || Clock::now() < next_write_) return;
  check_ports();
  Files files = proxy_.take_files(apps_);
  if (files.texts.empty()) {
    files_current_ = true;
    return;
  }
  next_write_ = Clock::now() + kWriteInterval;
  writing_ = true;
  files_current_ = false;
  asio::post(disk_, [this, folder = directory_, files = std::move(files)] {
    const auto done = folder->write(files);
    asio::post(control_, [this, done] {
      writing_ = false;
      status_.disk_error = done ? std::string{} : done.error().message();
      if (done) return;
      proxy_.mark_all_dirty();
      next_write_ = Clock::now() + kPollInterval;
      log_once_.warn("edge: cannot write to " + options_.settings.folder + ": " +
                     done.error().message());
    });
  });
}

}  // namespace muster::edge
