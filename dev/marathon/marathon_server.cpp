#include "dev/marathon/marathon_server.hpp"

#include <chrono>
#include <utility>

#include <boost/asio/ip/tcp.hpp>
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
constexpr auto kCheckPollInterval = std::chrono::milliseconds{50};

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
  tasks_.spawn(every(
      kCheckPollInterval, [this] { start_due_checks(); }, FirstRun::immediately));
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
  faults_.spoil(request, response);
  return response;
}

ApiResponse MarathonServer::normal_response(std::size_t process, const ApiRequest& request) {
  if (process == leader_) return marathon_response(request, context_.marathon, identity_);
  return standby_response(request, context_.marathon, identity_,
                          marathon_endpoint(context_.addresses[process]));
}

void MarathonServer::start_due_checks() {
  if (!runs_checks()) return;
  for (Marathon::Job& job : context_.marathon.due_checks(wall_now())) {
    tasks_.spawn(check(std::move(job)));
  }
  for (Marathon::Job& job : context_.marathon.due_readiness_checks(wall_now())) {
    tasks_.spawn(check_readiness(std::move(job)));
  }
}

asio::awaitable<void> MarathonServer::check(Marathon::Job job) {
  const Marathon::AppRecord& record = context_.marathon.apps().at(job.app_id);
  const auto instance = record.instances.find(instance_id(job.task_id));
  if (instance == record.instances.end()) co_return;  // the instance was removed meanwhile
  const AppHealthCheck check = record.app.checks[job.check];
  const bool tls = check.tls && !record.app.stand_in;
  const CheckTarget target = outer_target(record.app, check, instance->second.at);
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
  const bool kill = context_.marathon.record_result(job, failure, wall_now());
  publish();
  if (kill) context_.kill(job.task_id);
}

asio::awaitable<void> MarathonServer::check_readiness(Marathon::Job job) {
  const auto record = context_.marathon.apps().find(job.app_id);
  if (record == context_.marathon.apps().end()) co_return;
  const auto instance = record->second.instances.find(instance_id(job.task_id));
  if (instance == record->second.instances.end()) co_return;
  const App& app = record->second.app;
  const AppReadinessCheck check = *app.readiness_check;
  AppHealthCheck port_selector;
  port_selector.port_index = check.port_index;
  const CheckTarget target = outer_target(app, port_selector, instance->second.at);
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
  publish();
}

}  // namespace muster::dev
