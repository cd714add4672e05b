#include "marathon/io/follower.hpp"

#include <algorithm>
#include <chrono>
#include <spdlog/spdlog.h>

#include "base/io/either.hpp"
#include "base/io/http/redirect.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "marathon/core/documents.hpp"
#include "marathon/core/sse.hpp"

// GCC 12 does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::marathon {
namespace asio = boost::asio;
namespace {

constexpr std::size_t kMaxFailures = 3;    // in a row; then another server has its turn
constexpr std::size_t kMaxMeanwhile = 16;  // events
// What is larger is parsed on a worker: this takes about a tenth of a millisecond.
constexpr std::size_t kMaxInlineAnswer = std::size_t{64} * 1024;

/// A server that will not stream, whenever it is asked: too old, or something in between.
bool has_no_stream(unsigned status) noexcept {
  return status == 400 || status == 401 || status == 403 || status == 404 || status == 405 ||
         status == 406 || status == 415 || status == 501;
}

/// What a worker makes of one answer.
struct Taken {
  Problems problems{};
  MarathonNews news{};
  Settled settled{};
  std::string error{};  // empty: it was what was asked for
};

Taken take_answer(Verdicts& verdicts, const std::string& app, std::string_view body,
                  bool interrupted) {
  auto apps = app.empty() ? parse_apps(body) : parse_app(body);
  if (!apps) return {.error = "the response is " + std::string{to_string(apps.error())}};
  Taken out{.problems = std::move(apps->problems)};
  for (const App& each : apps->list) out.settled.take(each);
  if (app.empty()) {
    out.news = verdicts.take_all(std::move(apps->list), interrupted);
  } else if (apps->list.empty() || apps->list.front().facts.id != app) {
    out.error = "the response does not contain the requested app " + in_quotes(app);
  } else {
    out.news = verdicts.take(std::move(apps->list.front()));
  }
  return out;
}

/// One follower has a Marathon for itself; the others wait until it gives up.
class Claim {
 public:
  explicit Claim(Marathon& marathon) : marathon_{marathon} { marathon_.followed = true; }
  Claim(const Claim&) = delete;
  Claim& operator=(const Claim&) = delete;
  ~Claim() {
    marathon_.followed = false;
    marathon_.left.cancel();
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
      asked_{url_},
      rng_{shared.options.seed + index},
      backoff_{shared.options.backoff_min, shared.options.backoff_max},
      denied_{shared.options.denied_min, shared.options.denied_max},
      wake_{shared.control} {}

asio::awaitable<void> Follower::run() {
  for (;;) {
    if (server().last_error.empty()) server().state = "connecting";
    auto visiting = visit();
    const Ending ending = co_await std::move(visiting);
    co_await leave_if_cancelled();
    const bool denied = ending.visit == Visit::denied;
    if (!ending.error.empty()) {
      server().state = "waiting";
      server().last_error = ending.error;
      server().answers = false;
      shared_.metrics.count_problem(denied ? "credentials" : "marathon", ending.error);
      shared_.show();
      shared_.let_in();
    }
    if (!denied) denied_.forget();
    co_await sleep_for((denied ? denied_ : backoff_).after(ending.visit, rng_));
  }
}

/// Asks whose the server is, and follows that Marathon if nobody does.
asio::awaitable<Follower::Ending> Follower::visit() {
  asked_ = url_;
  addresses_.clear();
  auto getting = get("/v2/info");
  const Answered answer = co_await std::move(getting);
  if (!answer.error.empty()) {
    co_return Ending{answer.error, http::denies(answer.status) ? Visit::denied : Visit::vain};
  }
  const auto info = parse_info(answer.body);
  if (!info) {
    co_return Ending{sentence(url_, "/v2/info is " + std::string{to_string(info.error())})};
  }
  server().version = info->version;
  server().framework = info->framework;
  if (info->framework.empty()) {
    co_return Ending{sentence(
        url_,
        "Marathon has no framework ID because it has not registered with a Mesos master yet")};
  }
  if (!info->leads)
    co_return Ending{
        sentence(url_, "this Marathon server is not the leader and knows of no leader")};
  answered();
  Marathon& marathon = shared_.marathon_of(info->framework);
  if (marathon.followed) {
    server().state = "standby";
    server().last_error.clear();
    co_await marathon.left.async_wait(kToken);
    co_return Ending{.visit = Visit::lasted};
  }
  auto following = follow(marathon);
  co_return co_await std::move(following);
}

asio::awaitable<Follower::Ending> Follower::follow(Marathon& marathon) {
  const Claim claim{marathon};
  agenda_ = {};
  asked_for_.clear();
  meanwhile_.clear();
  heard_ = false;
  interrupted_ = true;
  Ending ending;
  auto opening = open_events();
  auto stream = co_await std::move(opening);
  if (stream) {
    auto reading = read_apps(marathon, true, ending);
    co_await either(hear(stream->session, ending), std::move(reading));
  } else if (has_no_stream(stream.error().status)) {
    shared_.metrics.count_problem("events", stream.error().error + "; polling for apps instead");
    auto reading = read_apps(marathon, false, ending);
    co_await std::move(reading);
  } else {
    ending.error = stream.error().error;
  }
  server().apps = server().checked = 0;
  co_return ending;
}

/// Ends with the stream.
asio::awaitable<void> Follower::hear(http::HttpSession& session, Ending& ending) {
  SseDecoder decoder;
  std::vector<char> piece(http::kReadSize);
  for (;;) {
    const auto size = co_await session.read_some(piece, shared_.options.silence_limit);
    co_await leave_if_cancelled();  // it is not the stream that ended then
    if (!size || *size == 0) {
      const std::string why = size ? "closed by the server" : size.error().message();
      ending.error = sentence(asked_, "the event stream ended: " + why);
      co_return;
    }
    decoder.feed({piece.data(), *size});
    while (const auto event = decoder.next()) hear(*event);
  }
}

void Follower::hear(const SseEvent& event) {
  const Hint hint = hint_of(event);
  shared_.metrics.count_event(hint.type);
  const TimePoint now = Clock::now();
  if (hint.all) agenda_.want_all(now);
  bool wanted = hint.all;
  for (const std::string& app : hint.apps) {
    if (settled_.knows(app, hint)) continue;
    // Most events come in pairs: what is being answered may say it all.
    if (app == asked_for_ && meanwhile_.size() < kMaxMeanwhile) {
      meanwhile_.push_back(hint);
      continue;
    }
    agenda_.want(app, now);
    wanted = true;
  }
  if (!std::exchange(heard_, true) || wanted) wake_.cancel();
}

/// Reads all apps, and then what the agenda says. Without a stream that is all again and again, and
/// after some time the stream is asked for once more.
asio::awaitable<void> Follower::read_apps(Marathon& marathon, bool streams, Ending& ending) {
  const ClientOptions& options = shared_.options;
  const TimePoint begun = Clock::now();
  if (streams && !heard_) co_await rest_until(begun + options.first_event);
  const Duration interval = streams ? options.refresh_interval : options.poll_interval;
  std::optional<TimePoint> complete;  // when all was read last
  std::size_t failures = 0;
  agenda_ = {};
  agenda_.want_all(begun);
  for (;;) {
    const TimePoint now = Clock::now();
    if (!streams && now - begun >= options.events_again) co_return;
    if (complete && now - *complete >= interval) agenda_.want_all(now);
    if (complete) look_at_pending(marathon, now);
    const auto question = agenda_.next();
    if (!question || question->due > now) {
      const TimePoint next =
          std::min(complete.value_or(now) + interval, now + options.pending_interval);
      co_await rest_until(question ? std::min(question->due, next) : next);
      continue;
    }
    agenda_.begin(question->app, now);
    asked_for_ = question->app;
    auto reading = read(marathon, question->app);
    const Answered answer = co_await std::move(reading);
    asked_for_.clear();
    for (const Hint& hint : std::exchange(meanwhile_, {})) {
      if (!settled_.knows(question->app, hint)) agenda_.want(question->app, Clock::now());
    }
    ending.error = answer.error;
    if (answer.error.empty()) {
      failures = 0;
      if (question->app.empty()) {
        complete = Clock::now();
        agenda_.took(std::chrono::duration_cast<Duration>(*complete - now));
      }
      ending.visit = Visit::lasted;
      marathon.read = Clock::now();
      show_followed(marathon, streams ? "following" : "polling");
      continue;
    }
    if (http::denies(answer.status)) ending.visit = Visit::denied;
    if (ending.visit == Visit::denied || ++failures == kMaxFailures) co_return;
    if (!streams) interrupted_ = true;
    server().last_error = answer.error;
    shared_.metrics.count_problem("marathon", answer.error);
    co_await sleep_for(backoff_.after(Visit::vain, rng_));
    if (!complete) agenda_ = {};  // all comes first
    ask_again(complete ? question->app : std::string{});
  }
}

void Follower::ask_again(const std::string& app) {
  const TimePoint now = Clock::now();
  if (app.empty()) {
    agenda_.want_all(now);
  } else {
    agenda_.want(app, now);
  }
}

/// Reads one app again, or all, and says what is new.
asio::awaitable<Follower::Answered> Follower::read(Marathon& marathon, std::string app) {
  auto getting =
      get(app.empty() ? "/v2/apps?embed=apps.tasks" : "/v2/apps" + app + "?embed=app.tasks");
  Answered answer = co_await std::move(getting);
  if (!app.empty() && answer.status == 404) {
    if (says_no_such_app(answer.body)) {
      settled_.forget(app);
      shared_.tell(marathon.verdicts.forget(app));
    } else {
      ask_again({});
    }
    co_return Answered{.status = answer.status};
  }
  if (!app.empty() && answer.status == 403) {  // events tell of apps that are not ours to see
    shared_.metrics.count_problem("app", "app " + in_quotes(app) + ": " + answer.error);
    co_return Answered{.status = answer.status};
  }
  if (!answer.error.empty()) co_return answer;
  const bool small = answer.body.size() <= kMaxInlineAnswer;
  auto work = [&verdicts = marathon.verdicts, app, body = std::move(answer.body),
               interrupted = interrupted_] {
    return take_answer(verdicts, app, body, interrupted);
  };
  Taken taken;
  if (small) {
    taken = work();
  } else {
    auto working = on_worker<Taken>(shared_.workers, std::move(work));
    taken = co_await std::move(working);
  }
  // Also if the stream has ended meanwhile: what was taken is not told a second time.
  shared_.metrics.count(taken.problems);
  if (!taken.error.empty()) {
    const std::string error = sentence(asked_, taken.error);
    if (app.empty()) co_return Answered{.error = error};
    shared_.metrics.count_problem("app", error);
    ask_again({});
  }
  if (app.empty()) {
    interrupted_ = false;
    settled_ = std::move(taken.settled);
  } else {
    settled_.update(app, std::move(taken.settled));
  }
  shared_.tell(taken.news);
  co_return Answered{.status = answer.status};
}

/// An event that said that their check has passed may have got lost.
void Follower::look_at_pending(const Marathon& marathon, TimePoint now) {
  const std::set<std::string>& pending = marathon.verdicts.pending();
  if (pending.empty() || now - looked_ < shared_.options.pending_interval) return;
  looked_ = now;
  if (pending.size() > Agenda::kMaxApps / 2) return agenda_.want_all(now);
  for (const std::string& app : pending) agenda_.want(app, now);
}

/// All is well with the one that is followed.
void Follower::show_followed(Marathon& marathon, const char* state) {
  Client::Server& shown = server();
  const std::string now = std::string{state} + " " + to_string(asked_);
  if (marathon.said != now) {
    spdlog::info("Marathon: {} ({}), {} apps", now, shown.version, marathon.verdicts.apps());
    marathon.said = now;
  }
  shown.state = state;
  shown.last_error.clear();
  shown.apps = marathon.verdicts.apps();
  shown.checked = marathon.verdicts.checked();
  shared_.show();
}

/// Until then, or until there is something new on the agenda.
asio::awaitable<void> Follower::rest_until(TimePoint time) {
  wake_.expires_at(time);
  co_await wake_.async_wait(kToken);
}

}  // namespace muster::marathon
