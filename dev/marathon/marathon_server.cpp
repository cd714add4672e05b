#include "dev/marathon/marathon_server.hpp"

#include <chrono>
#include <utility>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/http/status.hpp>

#include "base/io/periodic.hpp"
#include "dev/cluster/health.hpp"
#include "dev/cluster/launcher.hpp"
#include "dev/cluster/network_plan.hpp"
#include "dev/cluster/sandbox.hpp"
#include "dev/marathon/marathon_json.hpp"
#include "dev/marathon/marathon_json_parts.hpp"

namespace muster::dev {

namespace asio = boost::asio;
using asio::ip::tcp;

namespace {

constexpr double kMarathonHeartbeat = 10;  // Jetty's EventSourceServlet
constexpr auto kPollInterval = std::chrono::milliseconds{50};

std::string marathon_endpoint(const std::string& address) {
  return address + ":" + std::to_string(kMarathonPort);
}

/// Returns Marathon's message for a failed check, or nothing if the check passed.
std::optional<std::string> failure_cause(const Result<unsigned>& response, Probe kind,
                                         const tcp::endpoint& to, double timeout) {
  const std::string endpoint = to.address().to_string() + ":" + std::to_string(to.port());
  if (response.has_value()) {
    if (*response >= 200 && *response < 400) return std::nullopt;
    const auto status = static_cast<boost::beast::http::status>(*response);
    return std::to_string(*response) + " " +
           std::string{boost::beast::http::obsolete_reason(status)};
  }
  const bool timed_out = response.error() == asio::error::timed_out;
  const bool refused = response.error() == asio::error::connection_refused;
  if (kind == Probe::connect) {
    return timed_out ? "SocketTimeoutException: connect timed out"
           : refused ? "ConnectException: Connection refused (Connection refused)"
                     : "ConnectException: " + response.error().message();
  }
  if (timed_out) {
    return "TCP idle-timeout on connection to [" + endpoint + "], no bytes passed in the last " +
           marathon_number(timeout) + " seconds";
  }
  return "Tcp command [Connect(" + endpoint +
         ",None,List(),Some(10 seconds),true)] failed because of java.net.ConnectException: " +
         response.error().message();
}

}  // namespace

MarathonServer::MarathonServer(Context context)
    : context_{std::move(context)}, faults_{acts()}, tasks_{context_.executor} {
  identity_.framework_id = context_.framework_id;
  identity_.credentials = context_.credentials;
  identity_.stand_ins = context_.stand_ins;
  identity_.leader = marathon_endpoint(context_.addresses[leader_]);
  for (std::size_t process = 0; process < http_.size(); ++process) {
    HttpServer::Options options;
    options.handler = [this, process](const ApiRequest& request) {
      return respond(process, request);
    };
    options.stream_changed = [this, process](bool began, const std::string& peer) {
      http_[process]->publish({event_stream_change(began, peer, wall_now())});
    };
    options.form = marathon_stream();
    options.heartbeat = {"\r", "\n"};  // Jetty flushes between the two
    options.heartbeat_seconds = kMarathonHeartbeat;
    http_[process] = std::make_unique<HttpServer>(context_.executor, std::move(options));
  }
}

void MarathonServer::start() {
  listen();
  context_.register_url("http://" + identity_.leader);
  tasks_.spawn(every(
      kPollInterval, [this] { poll(); }, FirstRun::immediately));
}

void MarathonServer::listen() {
  for (std::size_t process = 0; process < http_.size(); ++process) {
    if (std::exchange(listening_[process], true)) continue;
    const std::string& address = context_.addresses[process];
    http_[process]->listen(listen_in(context_.net, address, kMarathonPort).release());
  }
}

void MarathonServer::publish() {
  http_[leader_]->publish(context_.marathon.take_events());
}

void MarathonServer::flush() {
  publish();
  context_.follow_orders();
}

ApiResponse MarathonServer::respond(std::size_t process, const ApiRequest& request) {
  if (auto done = faults_.control(request)) return std::move(*done);
  switch (mode_) {
    case Mode::silent:
      return {.delivery = {.octets = 0, .stalls = true}};
    case Mode::leaderless:
      return jetty_error(503, path_of(request.target), "Could not determine the current leader");
    case Mode::unauthorized:
      return unauthorized(request);
    case Mode::normal:
    case Mode::gone:
      break;
  }
  ApiResponse response = normal_response(process, request);
  if (!context_.marathon.has_leader()) {  // the request was DELETE /v2/leader
    mode_ = Mode::leaderless;
    tasks_.spawn(hand_over(election_seconds(request.target).value_or(kElectionSeconds)));
  }
  flush();
  faults_.spoil(request, response);
  return response;
}

ApiResponse MarathonServer::normal_response(std::size_t process, const ApiRequest& request) {
  if (process == leader_) {
    return marathon_response(request, context_.marathon, identity_, wall_now());
  }
  return standby_response(request, context_.marathon, identity_,
                          marathon_endpoint(context_.addresses[process]), wall_now());
}

void MarathonServer::poll() {
  context_.marathon.advance(wall_now());
  flush();
  if (!runs_checks()) return;
  for (CheckJob& job : context_.marathon.due_checks(wall_now())) {
    tasks_.spawn(check(std::move(job)));
  }
  for (CheckJob& job : context_.marathon.due_readiness_checks(wall_now())) {
    tasks_.spawn(check_readiness(std::move(job)));
  }
}

asio::awaitable<void> MarathonServer::check(CheckJob job) {
  const Instance* instance = context_.marathon.find_instance(job.task);
  if (instance == nullptr || instance->task->id != job.task.task_id) co_return;  // ended meanwhile
  const App& app = instance->app();
  const AppHealthCheck check = app.checks[job.check];
  const bool tls = check.tls && !app.stand_in;
  const CheckTarget target = outer_target(app, check, instance->task->at);
  const tcp::endpoint to{asio::ip::make_address(target.address), target.port};
  const Probe kind = check.kind == HealthKind::tcp ? Probe::connect
                     : tls                         ? Probe::https
                                                   : Probe::http;
  int socket = -1;
  try {
    socket = socket_in(context_.net).release();
  } catch (const std::exception&) {  // out of descriptors: the next round retries
    co_return;
  }
  const std::uint64_t term = term_;
  const Result<unsigned> response =
      co_await probe(socket, to, kind, check.path, check.timeout_seconds);
  if (term != term_ || !runs_checks()) co_return;
  const auto failure = failure_cause(response, kind, to, check.timeout_seconds);
  context_.marathon.record_result(job, failure, wall_now());
  flush();
}

asio::awaitable<void> MarathonServer::check_readiness(CheckJob job) {
  const Instance* instance = context_.marathon.find_instance(job.task);
  if (instance == nullptr || instance->task->id != job.task.task_id) co_return;  // ended meanwhile
  const App& app = instance->app();
  const AppReadinessCheck check = *app.readiness_check;
  AppHealthCheck port_selector;
  port_selector.port_index = check.port_index;
  const CheckTarget target = outer_target(app, port_selector, instance->task->at);
  const tcp::endpoint to{asio::ip::make_address(target.address), target.port};
  const Probe kind = check.tls && !app.stand_in ? Probe::https : Probe::http;
  int socket = -1;
  try {
    socket = socket_in(context_.net).release();
  } catch (const std::exception&) {  // out of descriptors: the next round retries
    co_return;
  }
  const std::uint64_t term = term_;
  const Result<unsigned> status =
      co_await probe(socket, to, kind, check.path, check.timeout_seconds);
  if (term != term_ || !runs_checks()) co_return;
  context_.marathon.readiness_result(job, status ? *status : 0, wall_now());
  flush();
}

// ---- faults ------------------------------------------------------------------------------------

// The faults that `muster-dev marathon` and /dev/faults inject into the emulated Marathon.

void MarathonServer::reset_leader(Mode mode) {
  ++term_;
  mode_ = mode;
  for (const auto& http : http_) http->freeze(false);
  if (runs_checks()) {
    context_.marathon.elect(wall_now());
  } else {
    context_.marathon.discard_results(wall_now());
  }
}

asio::awaitable<void> MarathonServer::hand_over(double seconds) {
  const std::uint64_t term = ++term_;
  asio::steady_timer wait{context_.executor, kPollInterval};  // lets the response leave
  co_await wait.async_wait(asio::use_awaitable);
  if (term == term_) fail_over(seconds);
}

void MarathonServer::fail_over(double seconds) {
  reset_leader(Mode::leaderless);
  context_.marathon.abdicate(wall_now());
  http_[leader_]->close();
  listening_[leader_] = false;
  leader_ = 1 - leader_;
  tasks_.spawn(recover_after(seconds, term_));
}

void MarathonServer::stop_for(double seconds) {
  reset_leader(Mode::gone);
  for (const auto& http : http_) http->close();
  listening_ = {};
  tasks_.spawn(recover_after(seconds, term_));
}

void MarathonServer::refuse(const std::string& how) {
  if (how == "silent") {  // a hung process keeps its state
    if (!runs_checks()) context_.marathon.elect(wall_now());
    ++term_;
    mode_ = Mode::silent;
    listen();
    for (const auto& http : http_) http->freeze(true);
    return;
  }
  reset_leader(how == "401" ? Mode::unauthorized : Mode::leaderless);
  listen();
  for (const auto& http : http_) http->hang_up();
}

void MarathonServer::recover() {
  // A process that only hung has kept its state.
  if (mode_ != Mode::silent) reset_leader(Mode::normal);
  mode_ = Mode::normal;
  for (const auto& http : http_) http->freeze(false);
  identity_.leader = context_.addresses[leader_] + ":" + std::to_string(kMarathonPort);
  listen();
  context_.register_url("http://" + identity_.leader);
}

asio::awaitable<void> MarathonServer::recover_after(double seconds, std::uint64_t term) {
  asio::steady_timer wait{context_.executor, in_clock(seconds)};
  co_await wait.async_wait(asio::use_awaitable);
  if (term == term_) recover();  // unless a later fault took over
}

MasterFaults::Acts MarathonServer::acts() {
  const auto unsupported = [](std::string_view) {
    return std::string{"this fault does not apply to Marathon"};
  };
  return {
      .say =
          [this](std::string record) {
            http_[leader_]->publish({std::move(record)});
            return std::string{};
          },
      .hang_up =
          [this] {
            http_[leader_]->hang_up();
            return std::string{};
          },
      .agent = [unsupported](std::string_view act, std::int64_t) { return unsupported(act); },
      .framework = unsupported,
      .fail_over =
          [this] {
            fail_over();
            return std::string{};
          },
  };
}

std::string MarathonServer::state() const {
  switch (mode_) {
    case Mode::normal:
      return "leading";
    case Mode::gone:
      return "gone";
    case Mode::leaderless:
      return "answering 503";
    case Mode::unauthorized:
      return "answering 401";
    case Mode::silent:
      return "silent";
  }
  return "";
}

}  // namespace muster::dev
