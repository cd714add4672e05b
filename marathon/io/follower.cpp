#include "marathon/io/follower.hpp"

#include <algorithm>
#include <chrono>
#include <spdlog/spdlog.h>

#include "base/io/either.hpp"
#include "base/io/http/redirect.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "marathon/core/documents.hpp"

// GCC 12 does not see that a coroutine frame's new and delete are a pair.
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
  VersionCache versions{};
  std::string error{};  // empty if the response was valid
};

ParsedApps apply_response(HealthTracker& tracker, const std::string& app, std::string_view body,
                          bool interrupted) {
  auto apps = app.empty() ? parse_apps(body) : parse_app(body);
  if (!apps) return {.error = "the response is " + std::string{to_string(apps.error())}};
  ParsedApps out{.problems = std::move(apps->problems)};
  for (const App& each : apps->list) out.versions.add(each);
  if (app.empty()) {
    out.update = tracker.apply_all(std::move(apps->list), interrupted, Clock::now());
  } else if (apps->list.empty() || apps->list.front().definition.id != app) {
    out.error = "the response does not contain the requested app " + in_quotes(app);
  } else {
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

}  // namespace

Follower::Follower(Shared& shared, std::size_t index)
    : shared_{shared},
      index_{index},
      url_{shared.options.urls[index]},
      asker_{shared.control,
             shared.workers,
             shared.options.access,
             {shared.options.connect_timeout, shared.options.response_timeout},
             shared.metrics},
      events_asker_{shared.control,
                    shared.workers,
                    shared.options.access,
                    {shared.options.connect_timeout, shared.options.response_timeout},
                    shared.metrics},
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
    if (!outcome.error.empty()) {
      resumes_polling_ = false;
      server().state = "waiting";
      server().last_error = outcome.error;
      server().answers = false;
      shared_.metrics.count_problem(denied ? "credentials" : "marathon", outcome.error);
      shared_.update_status();
      shared_.handle_outages();
    }
    if (!denied) denied_.reset();
    co_await sleep_for((denied ? denied_ : backoff_).after(outcome.attempt, rng_));
  }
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
  current_app_.clear();
  deferred_hints_.clear();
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
    if (complete) poll_pending_apps(marathon, now);
    const auto request = queue_.next();
    if (!request || request->due > now) {
      TimePoint next = now + pending_interval(marathon);
      if (complete && *complete + interval > now) next = std::min(next, *complete + interval);
      co_await wait_until(request ? std::min(request->due, next) : next);
      continue;
    }
    queue_.start(request->app, now);
    current_app_ = request->app;
    auto reading = fetch_apps(marathon, request->app);
    const Response answer = co_await std::move(reading);
    current_app_.clear();
    for (const Hint& hint : std::exchange(deferred_hints_, {})) {
      if (!version_cache_.covers(request->app, hint)) schedule_refresh(request->app);
    }
    outcome.error = answer.error;
    if (answer.error.empty()) {
      failures = 0;
      if (request->app.empty()) {
        complete = Clock::now();
        queue_.record_list_duration(std::chrono::duration_cast<Duration>(*complete - now));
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
      version_cache_.remove(app);
      shared_.publish(marathon.tracker.remove(app));
    } else {
      schedule_refresh({});
    }
    co_return Response{.status = answer.status};
  }
  if (!app.empty() && answer.status == 403) {  // events can name apps that this account cannot read
    shared_.metrics.count_problem("app", "app " + in_quotes(app) + ": " + answer.error);
    co_return Response{.status = answer.status};
  }
  if (!answer.error.empty()) co_return answer;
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
  // Publish even if the stream has ended, because the tracker reports each change only once.
  shared_.metrics.count(parsed.problems);
  if (!parsed.error.empty()) {
    const std::string error = sentence(active_url_, parsed.error);
    if (app.empty()) co_return Response{.error = error};
    shared_.metrics.count_problem("app", error);
    schedule_refresh({});
  }
  if (app.empty()) {
    interrupted_ = false;
    version_cache_ = std::move(parsed.versions);
  } else {
    version_cache_.update(app, std::move(parsed.versions));
  }
  shared_.publish(parsed.update);
  co_return Response{.status = answer.status};
}

Duration Follower::pending_interval(const Marathon& marathon) const {
  const ClientOptions& options = shared_.options;
  return marathon.tracker.awaiting_readiness().empty() ? options.pending_interval
                                                       : options.readiness_interval;
}

/// Polls apps with pending tasks, in case the event for a passed check was lost. Readiness checks
/// produce no events at all.
void Follower::poll_pending_apps(const Marathon& marathon, TimePoint now) {
  const std::set<std::string>& pending = marathon.tracker.pending();
  if (pending.empty() || now - last_pending_poll_ < pending_interval(marathon)) return;
  last_pending_poll_ = now;
  if (pending.size() > RefreshQueue::kMaxApps / 2) return queue_.add_all(now);
  for (const std::string& app : pending) schedule_refresh(app);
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
  shown.apps = marathon.tracker.apps();
  shown.checked = marathon.tracker.checked();
  shared_.update_status();
}

/// Waits until `time`, or until a request is queued.
asio::awaitable<void> Follower::wait_until(TimePoint time) {
  wake_.expires_at(time);
  co_await wake_.async_wait(kToken);
}

}  // namespace muster::marathon
