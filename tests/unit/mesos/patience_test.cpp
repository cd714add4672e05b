#include <memory>
#include <simdjson.h>
#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>
#include <sstream>
#include <string>

#include <doctest/doctest.h>

#include "base/backoff.hpp"
#include "base/pace.hpp"
#include "cluster_text.hpp"
#include "observer_fixture.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

// Timeouts, retry delays and log messages for slow or failing masters.

namespace {

/// Captures the log for the lifetime of the object.
class LogCapture {
 public:
  LogCapture() {
    spdlog::set_default_logger(std::make_shared<spdlog::logger>(
        "test", std::make_shared<spdlog::sinks::ostream_sink_mt>(text_)));
  }
  LogCapture(const LogCapture&) = delete;
  LogCapture& operator=(const LogCapture&) = delete;
  ~LogCapture() { spdlog::set_default_logger(before_); }

  std::size_t count(std::string_view part) const {
    const std::string all = text_.str();
    std::size_t found = 0;
    for (std::size_t at = all.find(part); at != std::string::npos; at = all.find(part, at + 1)) {
      ++found;
    }
    return found;
  }

 private:
  std::shared_ptr<spdlog::logger> before_ = spdlog::default_logger();
  std::ostringstream text_;
};

std::string first_record(std::string_view tasks = "") {
  return record(subscribed(
      get_state(tasks, agent_v1("S0", "slave(1)@10.0.0.1:5051"), framework_v1("F0", "marathon"))));
}

Reply streaming(const std::string& records, bool hang = true) {
  return {{stream_head(), chunk(records)}, hang};
}

/// Sends `text` byte by byte, so that it neither completes nor triggers an idle timeout.
Reply trickling(const std::string& head, const std::string& text, bool chunked) {
  Reply reply{{head}, true};
  reply.between = std::chrono::milliseconds{5};
  for (const char byte : text) {
    const std::string one(1, byte);
    reply.pieces.push_back(chunked ? chunk(one) : one);
  }
  return reply;
}

}  // namespace

TEST_SUITE_BEGIN("mesos/io/patience");

TEST_CASE(
    "an unavailable master is retried at least every 3 s, and other failures back off further") {
  const Duration min{250};
  const Duration max{30'000};
  for (const Attempt attempt :
       {Attempt::unavailable, Attempt::denied, Attempt::short_lived, Attempt::stable}) {
    CAPTURE(static_cast<int>(attempt));
    Backoff backoff{min, max};
    Rng rng{17};
    CHECK(backoff.after(attempt, rng) <= min);
    Duration pause{};
    for (int i = 0; i < 40; ++i) pause = backoff.after(attempt, rng);
    CHECK(pause <= (attempt == Attempt::unavailable ? Duration{3'000}
                    : attempt == Attempt::stable    ? min
                                                    : max));
    if (attempt != Attempt::stable) {
      CHECK(pause >= (attempt == Attempt::unavailable ? Duration{1'500} : Duration{15'000}));
    }
    // The backoff starts over when the master responds again, or after a leader change.
    if (attempt == Attempt::unavailable) {
      CHECK(backoff.after(Attempt::short_lived, rng) <= min);
      CHECK(backoff.after(Attempt::unavailable, rng) <= min);
    } else {
      backoff.reset();
      CHECK(backoff.after(attempt, rng) <= min);
    }
  }
}

TEST_CASE("the time allowed for a response grows with its size") {
  const TimePoint begun{};
  Pace pace{std::chrono::seconds{30}, begun};
  for (int second = 1; second <= 30; ++second) {
    CHECK(pace.allows(1, begun + std::chrono::seconds{second}));
  }
  CHECK_FALSE(pace.allows(1, begun + std::chrono::seconds{31}));
  pace.begin(begun);
  CHECK(pace.allows(Pace::kBytesPerSecond * 60, begun + std::chrono::seconds{90}));
  CHECK_FALSE(pace.allows(1, begun + std::chrono::seconds{91}));
  CHECK_FALSE(pace.allows(std::size_t{1} << 30, begun + Pace::kMax + std::chrono::seconds{1}));
}

TEST_CASE("a master that trickles bytes does not prevent failover") {
  Observed observed{2};
  observed.options.slow_grace = Duration{100};
  SUBCASE("the event stream") {
    observed.master(0).script = {trickling(stream_head(), first_record(), true)};
    observed.master(1).script = {streaming(first_record())};
  }
  SUBCASE("the polled state") {
    observed.options.mode = ObserverOptions::Mode::poll;
    const std::string whole = answer("200 OK", "", state_v0(task_v0({})));
    const std::size_t head = whole.find("\r\n\r\n") + 4;
    observed.master(0).script = {trickling(whole.substr(0, head), whole.substr(head), false)};
    observed.master(1).script = {{{whole}}};
  }
  observed.start();
  REQUIRE(observed.until([&] { return !observed.seen.empty(); }));
  CHECK(observed.master(0).requests.size() == 1);
  CHECK(observed.master(1).requests.size() >= 1);
  CHECK(observed.counts("muster_mesos_problems_total{kind=\"master\"} 1"));
}

TEST_CASE("an idle stream with heartbeats does not count as slow") {
  Observed observed;
  observed.options.slow_grace = Duration{40};
  Reply beats{{stream_head(), chunk(first_record())}, true};
  beats.between = std::chrono::milliseconds{60};
  const std::string beat = record(R"({"type":"HEARTBEAT"})");
  for (int i = 0; i < 4; ++i) beats.pieces.push_back(chunk(beat));
  observed.master().script = {beats};
  observed.start();
  REQUIRE(observed.until(
      [&] { return observed.counts("muster_mesos_events_total{type=\"HEARTBEAT\"} 4"); }));
  CHECK(observed.master().requests.size() == 1);
}

TEST_CASE("the log reports each recovery of a master") {
  const LogCapture log;
  Observed observed;
  const Reply recovering{{answer("503 Service Unavailable", "", "not finished recovery")}};
  observed.master().script = {recovering, streaming(first_record(), false),
                              streaming(first_record(), false), recovering,
                              streaming(first_record())};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 3; }));
  CHECK(log.count("not finished recovery") == 1);  // repeats are suppressed for an hour
  CHECK(log.count("Mesos: subscribed to " + observed.master().url()) >= 2);
}

TEST_CASE("a normal shutdown logs no warning") {
  for (const auto mode : {ObserverOptions::Mode::stream, ObserverOptions::Mode::poll}) {
    const LogCapture log;
    Observed observed;
    observed.options.mode = mode;
    observed.master().script = {mode == ObserverOptions::Mode::stream
                                    ? streaming(first_record())
                                    : Reply{{answer("200 OK", "", state_v0(""))}}};
    observed.start();
    REQUIRE(observed.until([&] { return !observed.seen.empty(); }));
    observed.stop();
    CHECK(log.count("warning") == 0);
  }
}

TEST_CASE("an error in the events of all instances of an app is logged once") {
  const LogCapture log;
  Observed observed;
  std::string events = first_record();
  for (int i = 0; i < 100; ++i) {
    std::string task = task_v1("web." + std::to_string(i), "TASK_RUNNING");
    task.replace(task.find("/web:80"), 7, "/web");
    events += record(task_added(task));
  }
  observed.master().script = {streaming(events)};
  observed.start();
  REQUIRE(observed.until(
      [&] { return observed.counts("muster_mesos_problems_total{kind=\"vip_label\"} 100"); }));
  observed.stop();
  CHECK(log.count("VIP label") == 1);
}

TEST_CASE("the error for an invalid redirect is one line of valid UTF-8") {
  for (const char* to : {"//caf\xE9.example:5050", "//caf%E9.example:5050", "//a%0Ab:5050"}) {
    CAPTURE(to);
    Observed observed;
    observed.master().script = {
        {{answer("307 Temporary Redirect", "Location: " + std::string{to} + "\r\n", "")}}};
    observed.start();
    const Observer::Status& status = observed.observer->status();
    REQUIRE(observed.until([&] { return !status.last_error.empty(); }));
    CHECK(status.last_error.contains("redirect"));
    CHECK(simdjson::validate_utf8(status.last_error));
    CHECK(!status.last_error.contains('\n'));
  }
}

TEST_SUITE_END();
