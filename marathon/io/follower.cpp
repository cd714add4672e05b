#include "marathon/io/follower.hpp"

#include <algorithm>
#include <chrono>
#include <spdlog/spdlog.h>

#include "base/io/either.hpp"
#include "base/io/http/redirect.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "marathon/core/discovery.hpp"
#include "marathon/core/documents.hpp"
#include "marathon/core/sse.hpp"

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::marathon {

namespace asio = boost::asio;

namespace {

constexpr std::size_t kMaxFailures = 3;  // consecutive; then another server takes over
// Larger responses are parsed on a worker. This size takes about 0.1 ms.
constexpr std::size_t kMaxInlineResponse = std::size_t{64} * 1024;

/// The result of parsing and applying one response.
struct ParsedApps {
  Problems problems{};
  MarathonUpdate update{};
  std::string error{};         // empty if the response was valid
  std::string last_failure{};  // of a single app
};

ParsedApps apply_response(HealthTracker& tracker, const std::string& app, std::string_view body,
                          bool interrupted) {
  auto apps = app.empty() ? parse_apps(body) : parse_app(body);
  if (!apps) return {.error = "the response is " + std::string{to_string(apps.error())}};
  ParsedApps out{.problems = std::move(apps->problems)};
  if (app.empty()) {
    out.update = tracker.apply_all(std::move(apps->list), interrupted, Clock::now());
  } else if (apps->list.empty() || apps->list.front().definition.id != app) {
    out.error = "the response does not contain the requested app " + in_quotes(app);
  } else {
    out.last_failure = apps->list.front().last_failure;
    out.update = tracker.apply(std::move(apps->list.front()), Clock::now());
  }
  return out;
}

/// Gives one follower exclusive use of a Marathon. The others wait until the claim ends.
class Claim {
 public:
  explicit Claim(Marathon& marathon) : marathon_{marathon} { marathon_.followed = true; }
  Claim(const Claim&) = delete;
  Claim& operator=(const Claim&) = delete;
  ~Claim() {
    marathon_.followed = false;
    marathon_.released.cancel();
  }

 private:
  Marathon& marathon_;
};

// Limits of the state that events leave behind while no request completes.
constexpr std::size_t kMaxAnnouncedApps = 1000;
constexpr std::size_t kMaxEndedDeployments = 1000;

/// Returns true if the status means that a retry would fail, too: the server is too old, or a proxy
/// or the account's permissions block the stream.
bool is_permanent_failure(unsigned status) noexcept {
  return (status >= 400 && status < 500) || status == 501;
}

constexpr std::size_t kMaxRedirects = 3;

std::string events_target() {
  std::string out = "/v2/events?plan-format=light";
  for (const std::string_view type : kEventTypes) out.append("&event_type=").append(type);
  return out;
}

/// Resolves a redirect of the event stream. The target has its own path prefix, because a proxy in
/// front of a standby may pass on a redirect to the leader's own address.
Result<http::Url, std::string> redirected_stream(const http::Url& from, std::string_view location) {
  const std::size_t end = location.substr(0, location.find('?')).rfind("/v2/events");
  if (end == std::string_view::npos) return http::redirected(from, location);
  std::string base{location.substr(0, end)};
  if (base.starts_with("//")) {
    base.insert(0, from.tls ? "https:" : "http:");
  } else if (location.starts_with('/')) {
    base.insert(0, to_string(http::Url{from.tls, from.host, from.port}));
  }
  auto url = http::Url::parse_with_path(base);
  if (!url) return "invalid redirect: " + url.error();
  if (from.tls && !url->tls) return std::string{"refused an insecure redirect from https to http"};
  return url;
}

/// The operator of a discovered Marathon has not seen its keys yet, so TLS errors name them.
http::Advice advice_for(const ClientOptions& options) {
  if (options.discovered_framework.empty()) return {};
  return {.key_prefix = "marathon.", .match_name = "use a host name from the certificate"};
}

/// Task IDs to look up in Mesos. One suffices, but Mesos may not have reported all of them.
constexpr std::size_t kMaxSampledTasks = 100;

/// Returns nothing if the response is not an app list.
std::optional<std::vector<TaskId>> sample_task_ids(std::string_view body) {
  const auto apps = parse_apps(body);
  if (!apps) return std::nullopt;
  std::vector<TaskId> ids;
  for (const App& app : apps->list) {
    for (const AppTask& task : app.tasks) {
      if (ids.size() < kMaxSampledTasks) ids.push_back(task.id);
    }
  }
  return ids;
}

}  // namespace

Follower::Follower(Shared& shared, std::size_t index)
    : shared_{shared},
      index_{index},
      url_{shared.options.urls[index]},
      asker_{
          shared.control,        shared.workers,
          shared.options.access, {shared.options.connect_timeout, shared.options.response_timeout},
          shared.metrics,        advice_for(shared.options)},
      events_asker_{
          shared.control,        shared.workers,
          shared.options.access, {shared.options.connect_timeout, shared.options.response_timeout},
          shared.metrics,        advice_for(shared.options)},
      active_url_{url_},
      rng_{shared.options.seed + index},
      backoff_{shared.options.backoff_min, shared.options.backoff_max},
      denied_{shared.options.denied_min, shared.options.denied_max},
      wake_{shared.control} {}

asio::awaitable<void> Follower::run() {
  for (;;) {
    if (server().last_error.empty() && !resumes_polling_) server().state = "connecting";
    auto visiting = run_session();
    const Outcome outcome = co_await std::move(visiting);
    co_await leave_if_cancelled();
    const bool denied = outcome.attempt == Attempt::denied;
    const Duration min_pause = outcome.error.empty() ? Duration{0} : handle_failure(outcome);
    if (!denied) denied_.reset();
    const Duration backoff = (denied ? denied_ : backoff_).after(outcome.attempt, rng_);
    co_await sleep_for(std::max(min_pause, backoff));
  }
}

/// Reports a failed session, and returns the shortest pause before the next one.
Duration Follower::handle_failure(const Outcome& outcome) {
  const bool denied = outcome.attempt == Attempt::denied;
  resumes_polling_ = false;
  server().state = "waiting";
  server().last_error = outcome.error;
  if (is_discovered()) server().last_error += kDiscoveryAdvice;
  server().answers = false;
  shared_.metrics.count_problem(denied ? "credentials" : "marathon", server().last_error);
  shared_.update_status();
  shared_.handle_outages();
  if (!is_discovered()) return Duration{0};
  // Results that are in effect must not stay stale for longer than Marathon's restart takes.
  const FrameworkId& framework = shared_.options.discovered_framework;
  if (!denied && shared_.cluster.has_results(framework)) return Duration{0};
  if (shared_.marathons.contains(framework)) shared_.publish_connection(framework, {});
  return shared_.options.discovery_retry;
}

/// Identifies the server's Marathon and follows it, unless another follower does.
asio::awaitable<Follower::Outcome> Follower::run_session() {
  active_url_ = url_;
  addresses_.clear();
  auto identifying = identify();
  Outcome identified = co_await std::move(identifying);
  if (!identified.error.empty()) co_return identified;
  Marathon& marathon = shared_.marathon_of(server().framework);
  if (marathon.followed) {
    resumes_polling_ = false;
    server().state = "standby";
    server().apps = server().checked = 0;
    server().last_error.clear();
    co_await marathon.released.async_wait(kToken);
    co_return Outcome{.attempt = Attempt::stable};
  }
  auto following = follow(marathon);
  co_return co_await std::move(following);
}

asio::awaitable<Follower::Outcome> Follower::follow(Marathon& marathon) {
  const Claim claim{marathon};
  queue_ = {};
  streaming_ = false;
  if (!resumes_polling_) {
    interrupted_ = true;
    polling_reason_.clear();
  }
  Outcome outcome;
  co_await either(follow_events(outcome), refresh_apps(marathon, outcome));
  if (outcome.attempt == Attempt::stable) marathon.last_contact = Clock::now();
  resumes_polling_ = outcome.error.empty() && !streaming_;
  if (!resumes_polling_) server().apps = server().checked = 0;
  co_return outcome;
}

/// Fetches the app list and then serves the queue. Without a stream, polls the list and returns
/// after some time, so that this server or another one can retry the stream.
asio::awaitable<void> Follower::refresh_apps(Marathon& marathon, Outcome& outcome) {
  const ClientOptions& options = shared_.options;
  const TimePoint begun = Clock::now();
  // Subscribe first, or changes between the list and the subscription would be missed.
  if (!streaming_ && polling_reason_.empty()) co_await wait_until(begun + options.first_event);
  std::optional<TimePoint> complete;  // time of the last app list
  std::size_t failures = 0;
  queue_ = {};
  queue_.add_all(begun);
  for (;;) {
    const TimePoint now = Clock::now();
    if (!streaming_ && complete && now - begun >= options.events_again) co_return;
    const Duration interval = streaming_ ? options.refresh_interval : options.poll_interval;
    if (complete && now - *complete >= interval) queue_.add_all(now);
    TimePoint next = complete ? schedule_polls(marathon, now) : now + options.pending_interval;
    const auto request = queue_.next();
    if (!request || request->due > now) {
      if (!request && complete && now >= next_launch_poll_ && !shared_.launches.empty()) {
        auto polling = fetch_launch_queue(marathon.tracker);
        co_await std::move(polling);
        continue;
      }
      if (complete && *complete + interval > now) next = std::min(next, *complete + interval);
      co_await wait_until(request ? std::min(request->due, next) : next);
      continue;
    }
    queue_.start(request->app, now);
    auto reading = fetch_apps(marathon, request->app);
    const Response answer = co_await std::move(reading);
    outcome.error = answer.error;
    if (answer.error.empty()) {
      failures = 0;
      if (request->app.empty()) {
        complete = Clock::now();
        queue_.record_list_duration(std::chrono::duration_cast<Duration>(*complete - now));
        queue_.set_app_count(marathon.tracker.apps());
      }
      outcome.attempt = Attempt::stable;
      record_success(marathon);
      continue;
    }
    if (http::is_auth_failure(answer.status)) outcome.attempt = Attempt::denied;
    if (outcome.attempt == Attempt::denied || ++failures == kMaxFailures) co_return;
    if (!streaming_) interrupted_ = true;
    server().last_error = answer.error;
    shared_.metrics.count_problem("marathon", answer.error);
    co_await sleep_for(backoff_.after(Attempt::unavailable, rng_));
    if (!complete) queue_ = {};  // the app list must come first
    schedule_refresh(complete ? request->app : std::string{});
  }
}

void Follower::schedule_refresh(const std::string& app) {
  const TimePoint now = Clock::now();
  if (app.empty() || has_reserved_segment(app)) {
    queue_.add_all(now);
  } else {
    queue_.add(app, now);
  }
}

/// Fetches one app, or the list if `app` is empty, and publishes the changes.
asio::awaitable<Follower::Response> Follower::fetch_apps(Marathon& marathon, std::string app) {
  auto getting = get(app.empty() ? "/v2/apps?embed=apps.tasks&embed=apps.readiness"
                                 : "/v2/apps" + app + "?embed=app.tasks&embed=app.readiness");
  Response answer = co_await std::move(getting);
  if (!app.empty() && answer.status == 404) {
    if (is_app_not_found(answer.body)) {
      shared_.publish(marathon.tracker.remove(app));
    } else {
      schedule_refresh({});
    }
    co_return Response{.status = answer.status};
  }
  if (!app.empty() && answer.status == 403) {
    // Either the account cannot read this app, or a proxy allows only the list.
    shared_.metrics.count_problem(
        "app", "app " + in_quotes(app) + ": " + answer.error + "; reading the app list instead");
    schedule_refresh({});
    co_return Response{.status = answer.status};
  }
  if (!answer.error.empty()) co_return answer;
  for (auto& [id, outcome] : std::exchange(ended_deployments_, {})) {
    marathon.tracker.end_deployment(std::move(id), outcome);
  }
  const bool small = answer.body.size() <= kMaxInlineResponse;
  auto work = [&tracker = marathon.tracker, app, body = std::move(answer.body),
               interrupted = interrupted_] {
    return apply_response(tracker, app, body, interrupted);
  };
  ParsedApps parsed;
  if (small) {
    parsed = work();
  } else {
    auto working = on_worker<ParsedApps>(shared_.workers, std::move(work));
    parsed = co_await std::move(working);
  }
  if (!is_discovered()) shared_.metrics.count(parsed.problems);  // they quote the response
  if (!parsed.error.empty()) {
    const std::string error = sentence(active_url_, parsed.error);
    if (app.empty()) co_return Response{.error = error};
    shared_.metrics.count_problem("app", error);
    schedule_refresh({});
  }
  if (app.empty()) interrupted_ = false;
  if (!parsed.last_failure.empty() && shared_.launches.contains(app)) {
    shared_.launches[app].last_failure = "Marathon's last task failure: " + parsed.last_failure;
  }
  // Publish even if the stream has ended, because the tracker reports each change only once.
  shared_.publish(parsed.update);
  co_return Response{.status = answer.status};
}

/// A failure is ignored, because the account may not be allowed to read the queue.
asio::awaitable<void> Follower::fetch_launch_queue(const HealthTracker& tracker) {
  auto getting = get("/v2/queue");
  Response response = co_await std::move(getting);
  const ClientOptions& options = shared_.options;
  next_launch_poll_ =
      Clock::now() + (response.error.empty() ? options.pending_interval : options.denied_max);
  auto parse = [body = std::move(response.body)] { return parse_queue(body); };
  auto parsing = on_worker<decltype(parse())>(shared_.workers, std::move(parse));
  auto waits = co_await std::move(parsing);
  std::erase_if(shared_.unqueued_apps, [&](const auto& app) { return tracker.has_app(app); });
  for (const std::string& app : tracker.deploying()) {
    if (waits && !waits->contains(app)) shared_.unqueued_apps.insert(app);
  }
  for (auto& [app, launch] : shared_.launches) {
    if (!tracker.has_app(app)) continue;
    launch.wait = waits ? (*waits)[app] : "";
    schedule_refresh(app);  // only the response for a single app has its last failure
  }
}

/// Queues the requests that no event triggers, and returns when to call it again.
TimePoint Follower::schedule_polls(Marathon& marathon, TimePoint now) {
  const ClientOptions& options = shared_.options;
  HealthTracker& tracker = marathon.tracker;
  if (now >= next_pending_poll_) {
    next_pending_poll_ = now + options.pending_interval;
    for (const std::string& app : tracker.pending()) schedule_refresh(app);
    shared_.publish(tracker.forget_ended_tasks(shared_.cluster.has_task));
  }
  if (now >= next_readiness_poll_) {
    next_readiness_poll_ = now + options.readiness_interval;
    for (const std::string& app : tracker.awaiting_readiness()) schedule_refresh(app);
  }
  if (reread_at_ && now >= *reread_at_) {
    reread_at_.reset();
    for (const std::string& app : announced_apps_) schedule_refresh(app);
  }
  const TimePoint next = std::min(next_pending_poll_, reread_at_.value_or(next_pending_poll_));
  return tracker.awaiting_readiness().empty() ? next : std::min(next, next_readiness_poll_);
}

/// Updates the server's status after a successful request.
void Follower::record_success(Marathon& marathon) {
  if (!streaming_ && polling_reason_.empty()) {
    fall_back_to_polling(sentence(
        url_,
        "/v2/events delivers no events; if a proxy is in between, disable its response buffering"));
  }
  shared_.publish_connection(server().framework, {true, polling_reason_});
  const char* const state = streaming_ ? "following" : "polling";
  Client::Server& shown = server();
  const std::string now = std::string{state} + " " + to_string(active_url_);
  if (marathon.last_logged != now) {
    spdlog::info("Marathon: {} ({}), {} apps", now, shown.version, marathon.tracker.apps());
    marathon.last_logged = now;
  }
  shown.state = state;
  shown.last_error.clear();
  shown.last_contact = Clock::now();
  shown.apps = marathon.tracker.apps();
  shown.checked = marathon.tracker.checked();
  shared_.update_status();
}

/// Waits until `time`, or until a request is queued.
asio::awaitable<void> Follower::wait_until(TimePoint time) {
  wake_.expires_at(time);
  co_await wake_.async_wait(kToken);
}

// ---- the event stream, and the fallback to polling ---------------------------------------------

/// Retries the stream until it works. Returns when a working stream ends, because the leader may
/// have changed.
asio::awaitable<void> Follower::follow_events(Outcome& outcome) {
  const ClientOptions& options = shared_.options;
  Backoff retry{options.backoff_min, options.events_again};
  for (;;) {
    const TimePoint requested = Clock::now();
    std::string error;
    Duration delay = retry.after(Attempt::denied, rng_);  // `denied` backs off to the maximum
    {
      auto opening = open_events();
      auto stream = co_await std::move(opening);
      if (stream) {
        auto reading = read_events(stream->session, requested);
        error = co_await std::move(reading);
      } else {
        error = stream.error().error;
        if (is_permanent_failure(stream.error().status)) delay = options.events_again;
      }
    }
    co_await leave_if_cancelled();  // cancellation is not a stream failure
    if (streaming_) {
      outcome.error = std::move(error);
      co_return;
    }
    fall_back_to_polling(std::move(error));
    co_await sleep_for(delay);
  }
}

/// Processes events until the stream ends, and returns the reason. Marathon sends the first event
/// immediately, so a late one indicates a buffering proxy, and polling continues.
asio::awaitable<std::string> Follower::read_events(http::HttpSession& session,
                                                   TimePoint requested) {
  SseDecoder decoder;
  std::vector<char> chunk(http::kReadSize);
  for (;;) {
    const auto size = co_await session.read_some(chunk, shared_.options.silence_limit);
    if (!size || *size == 0) {
      const std::string why = size ? "closed by the server" : size.error().message();
      co_return sentence(active_url_, "the event stream ended: " + why);
    }
    if (server().state == "following" && server().last_error.empty()) {
      server().last_contact = Clock::now();
    }
    decoder.feed({chunk.data(), *size});
    while (const auto event = decoder.next()) {
      if (!streaming_ && Clock::now() - requested <= shared_.options.buffering_limit) {
        streaming_ = true;
        polling_reason_.clear();
        queue_.add_all(Clock::now());  // covers the changes since the last poll
        wake_.cancel();
      }
      on_event(*event);
    }
  }
}

void Follower::on_event(const SseEvent& event) {
  const Hint hint = parse_hint(event);
  shared_.metrics.count_event(hint.type);
  if (hint.type.empty()) return;
  if (hint.all) schedule_refresh({});
  for (const std::string& app : hint.apps) schedule_refresh(app);
  note_deployment_event(hint);
  wake_.cancel();
}

void Follower::note_deployment_event(const Hint& hint) {
  if (hint.type == "deployment_info") {
    announced_apps_.insert(hint.apps.begin(), hint.apps.end());
    if (hint.all || announced_apps_.size() > kMaxAnnouncedApps) announced_apps_ = {std::string{}};
    if (!reread_at_) reread_at_ = Clock::now() + shared_.options.store_delay;
  } else if (hint.type == "group_change_success") {
    reread_at_.reset();
    for (const std::string& app : std::exchange(announced_apps_, {})) schedule_refresh(app);
  } else if (!hint.deployment.empty() && ended_deployments_.size() < kMaxEndedDeployments) {
    using enum DeploymentOutcomes::Outcome;
    ended_deployments_.emplace_back(hint.deployment,
                                    hint.type == "deployment_success" ? succeeded : canceled);
  }
}

void Follower::fall_back_to_polling(std::string reason) {
  shared_.metrics.count_problem("events", reason + "; polling for apps instead");
  polling_reason_ = std::move(reason);
  wake_.cancel();
}

// ---- HTTP requests: redirects, credentials and response bodies ---------------------------------

/// Since Marathon 1.7, a standby redirects this request to the leader and proxies all others.
asio::awaitable<Result<http::Asker::Answer, Follower::Response>> Follower::open_events() {
  http::Url url = url_;
  for (std::size_t hop = 0; hop <= kMaxRedirects; ++hop) {
    http::HttpRequest request;
    request.target = events_target();
    request.accept = "text/event-stream";
    auto asking = send(events_asker_, url, std::move(request));
    auto answer = co_await std::move(asking);
    if (!answer) co_return Response{.error = answer.error()};
    const http::HttpHead head = answer->head;
    if (head.status == 200) {
      if (is_configured(url)) active_url_ = url;
      co_return std::move(*answer);
    }
    if (!http::is_redirect(head.status) || is_discovered()) {
      std::string what = co_await describe_refusal(answer->session, head.status);
      co_return error_response(url, head.status, std::move(what), "/v2/events");
    }
    auto next = redirected_stream(url, head.location);
    if (!next) co_return Response{.error = sentence(url, next.error())};
    url = std::move(*next);
  }
  co_return Response{
      .error = sentence(
          url_, "more than 3 redirects; check that the Marathon servers agree on the leader")};
}

asio::awaitable<Follower::Response> Follower::get(std::string target) {
  const http::Url url = active_url_;
  http::HttpRequest request;
  const std::string path = target.substr(0, target.find('?'));
  request.target = std::move(target);
  request.accept_gzip = true;
  auto asking = send(asker_, url, std::move(request));
  auto answer = co_await std::move(asking);
  if (!answer) {
    shared_.metrics.count_request("failed");
    co_return Response{.error = answer.error()};
  }
  const http::HttpHead head = answer->head;
  Response out{.status = head.status};
  if (head.status == 200 || head.status == 404) {
    const std::string broken = co_await read_answer(
        answer->session, head, out.body,
        {shared_.options.max_response_bytes, shared_.options.response_timeout});
    if (!broken.empty()) {
      out = Response{.error = sentence(url, broken)};
    } else if (head.status == 404) {
      const std::string what = is_discovered() ? "404" : "404: " + in_quotes(out.body);
      out.error = error_response(url, head.status, what, path).error;
    }
  } else if (http::is_redirect(head.status) && !is_discovered()) {
    out.error = sentence(url, "refused a redirect to " + in_quotes(head.location));
  } else {
    const std::string what = co_await describe_refusal(answer->session, head.status);
    out = error_response(url, head.status, what, path);
  }
  const bool denied = http::is_auth_failure(out.status);
  shared_.metrics.count_request(denied ? "denied" : out.status == 200 ? "ok" : "failed");
  if (out.status == 200) record_response();
  co_return out;
}

asio::awaitable<Result<http::Asker::Answer, std::string>> Follower::send(
    http::Asker& asker, http::Url url, http::HttpRequest request) {
  std::vector<IpAddress>& addresses = addresses_[url.host];
  if (addresses.empty()) {
    auto found = co_await shared_.resolver.resolve(url.host, shared_.options.connect_timeout);
    if (!found) co_return sentence(url, "cannot resolve the host name: " + found.error().message());
    addresses = std::move(*found);
    if (is_discovered()) {
      const bool is_master_local = shared_.cluster.is_master_local();
      std::erase_if(addresses, [is_master_local](const IpAddress& address) {
        return !is_allowed_address(address, is_master_local);
      });
    }
    if (addresses.empty()) {
      co_return sentence(url, "skipped, because its address is link-local, loopback or invalid");
    }
  }
  if (is_configured(url)) request.authorization = co_await asker.authorization();
  request.target.insert(0, url.path);
  auto asking = asker.ask(url, addresses, std::move(request));
  co_return co_await std::move(asking);
}

/// A framework can point its URL at any service, so a discovered server's response is not quoted.
asio::awaitable<std::string> Follower::describe_refusal(http::HttpSession& session,
                                                        unsigned status) {
  if (is_discovered()) co_return std::to_string(status);
  auto reading = refusal_text(session, status, shared_.options.connect_timeout);
  co_return co_await std::move(reading);
}

/// Describes an error status.
Follower::Response Follower::error_response(const http::Url& url, unsigned status, std::string what,
                                            const std::string& path) const {
  if (is_discovered() && http::is_auth_failure(status)) {
    what +=
        ": Marathon requires marathon.username and marathon.password_file, or marathon.token_file";
  } else if (status == 401) {
    const bool has = !http::authorization(shared_.options.access).empty() ||
                     !shared_.options.access.token_file.empty();
    what = !has                 ? "401: Marathon requires credentials; set marathon.username and "
                                  "marathon.password_file, or marathon.token_file"
           : is_configured(url) ? "401: Marathon rejected the configured credentials"
                                : "401: Marathon requires credentials, which are sent only to the "
                                  "servers in marathon.urls; add this server there";
  } else if (const auto page = what.find(": \"<"); page != std::string::npos) {
    what.resize(page);  // an HTML page adds nothing to the status
    what += status >= 502 && status <= 504 ? ": the Marathon leader is unavailable"
                                           : ": received an HTML page instead of JSON";
  }
  return {.status = status, .error = sentence(url, what + " (GET " + url.path + path + ')')};
}

bool Follower::is_configured(const http::Url& url) const {
  const auto& urls = shared_.options.urls;
  return std::find(urls.begin(), urls.end(), url) != urls.end();
}

void Follower::record_response() {
  server().answers = true;
  server().last_answer = Clock::now();
  shared_.metrics.record_response_time();
  if (!shared_.status.reachable) shared_.update_status();
}

// ---- identifying the server's Mesos framework --------------------------------------------------

/// Sets the server's framework ID, or returns an error.
asio::awaitable<Follower::Outcome> Follower::identify() {
  auto getting = get("/v2/info");
  const Response response = co_await std::move(getting);
  // The account, or a proxy, may allow only apps and events.
  if (!is_discovered() && (response.status == 403 || response.status == 404)) {
    auto identifying = identify_by_tasks();
    co_return co_await std::move(identifying);
  }
  if (!response.error.empty()) {
    co_return Outcome{response.error, http::is_auth_failure(response.status)
                                          ? Attempt::denied
                                          : Attempt::unavailable};
  }
  const auto info = parse_info(response.body);
  if (!info) {
    co_return Outcome{sentence(url_, "/v2/info is " + std::string{to_string(info.error())})};
  }
  if (is_discovered() && info->framework != shared_.options.discovered_framework) {
    co_return Outcome{sentence(url_, "this server is not the Marathon of framework " +
                                         shared_.options.discovered_framework.str())};
  }
  server().version = info->version;
  server().framework = info->framework;
  if (info->framework.empty()) {
    co_return Outcome{sentence(
        url_,
        "Marathon has no framework ID because it has not registered with a Mesos master yet")};
  }
  if (!info->is_leader) {
    co_return Outcome{
        sentence(url_, "this Marathon server is not the leader and knows of no leader")};
  }
  co_return Outcome{};
}

/// Polls the app list until Mesos reports one of the listed tasks. The wait is not an outage,
/// because no health check result could apply to a task yet.
asio::awaitable<Follower::Outcome> Follower::identify_by_tasks() {
  using Sample = std::optional<std::vector<TaskId>>;
  for (;;) {
    auto getting = get("/v2/apps?embed=apps.tasks");
    Response response = co_await std::move(getting);
    if (!response.error.empty()) {
      co_return Outcome{response.error, http::is_auth_failure(response.status)
                                            ? Attempt::denied
                                            : Attempt::unavailable};
    }
    auto parse = [body = std::move(response.body)] { return sample_task_ids(body); };
    auto parsing = on_worker<Sample>(shared_.workers, std::move(parse));
    const Sample tasks = co_await std::move(parsing);
    if (!tasks) co_return Outcome{sentence(url_, "/v2/apps did not return an app list")};
    const FrameworkId framework = shared_.cluster.find_framework(*tasks);
    if (!framework.empty()) server().framework = framework;
    if (!server().framework.empty()) co_return Outcome{};
    server().state = "connecting";
    server().last_error = sentence(url_,
                                   "cannot identify this Marathon until Mesos reports one of its "
                                   "tasks, because /v2/info is not readable");
    co_await sleep_for(shared_.options.poll_interval);
  }
}

}  // namespace muster::marathon
