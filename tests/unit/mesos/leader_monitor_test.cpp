#include "mesos/core/leader_monitor.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace muster::mesos {
namespace {

using Action = LeaderMonitor::Decision::Action;
using Outcome = Probe::Outcome;

// The session uses an address, and the masters report host names.
constexpr const char* kSessionUrl = "http://10.0.0.1:5050";
constexpr const char* kOldLeader = "http://m1:5050";
constexpr const char* kNewLeader = "http://m2:5050";

Probe reports(const char* leader, bool confirmed = false) {
  return {Outcome::responded, leader, confirmed};
}

/// A session that is healthy, except from `begin` to `end` (in seconds).
struct Scenario {
  const char* name;
  Probe observed;                  // during the fault
  std::vector<Probe> others = {};  // during the fault
  double begin = 16;               // just after a heartbeat
  double end = 1000;
  bool streams = true;
  bool data_flows = false;    // during the fault
  bool data_resumes = true;   // after the fault
  double poll_seconds = 0.1;  // the duration of the last poll
};

struct Trace {
  LeaderMonitor::Decision decision;
  double ended = 0;  // seconds after the beginning of the fault
  std::optional<double> first_stall;
  int rounds = 0;
  int rounds_with_others = 0;
};

/// Runs the scenario for 200 s in steps of 50 ms, with a heartbeat or a poll every 15 s.
Trace simulate(const Scenario& scenario) {
  constexpr Duration kStep{50};
  constexpr Duration kHeartbeat{15'000};
  const TimePoint start = TimePoint{} + std::chrono::hours{1};
  LeaderMonitor monitor{kSessionUrl, Duration{4'000}, start};
  if (scenario.streams) monitor.expect_heartbeats(kHeartbeat);
  monitor.record_poll_duration(Duration{static_cast<int>(scenario.poll_seconds * 1000)});
  Trace trace;
  std::optional<ProbeRound> round;
  bool data_pending = false;
  for (Duration elapsed{0}; elapsed < std::chrono::seconds{200}; elapsed += kStep) {
    const TimePoint now = start + elapsed;
    const double second = std::chrono::duration<double>(elapsed).count();
    const bool faulty = second >= scenario.begin && second < scenario.end;
    const bool flows =
        faulty ? scenario.data_flows : second < scenario.begin || scenario.data_resumes;
    data_pending = data_pending || elapsed % kHeartbeat == Duration{0};
    if (data_pending && flows) monitor.record_data(now);
    data_pending = data_pending && !flows;
    if (!round && now >= monitor.next_round()) {
      round = ProbeRound{now, faulty ? scenario.observed : reports(kOldLeader)};
      if (faulty && monitor.is_suspect()) round->others = scenario.others;
      ++trace.rounds;
      trace.rounds_with_others += monitor.is_suspect() ? 1 : 0;
    }
    if (!round) continue;
    const bool responded = round->observed.outcome == Outcome::responded;
    if (!responded && now < round->started + monitor.round_timeout()) continue;
    trace.decision = monitor.evaluate(*round, now);
    round.reset();
    trace.ended = second - scenario.begin;
    if (trace.decision.action != Action::keep) break;
    if (!trace.first_stall && !monitor.stall_reason(now).empty()) trace.first_stall = trace.ended;
  }
  return trace;
}

TEST_SUITE_BEGIN("mesos/core/leader_monitor");

TEST_CASE("a session ends in time when another session would do better") {
  const Probe frozen{Outcome::timeout};
  const Probe gone{Outcome::unreachable};
  const Probe no_leader{Outcome::no_leader};
  const Probe successor = reports(kNewLeader, true);
  struct Row {
    Scenario scenario;
    Action action;
    double earliest;
    double latest;
  };
  const std::vector<Row> rows{
      {{"frozen leader", frozen, {successor}}, Action::fail_over, 0, 8},
      {{"disconnected leader", gone, {successor}}, Action::fail_over, 0, 8},
      {{"proxy without a backend", no_leader, {successor}}, Action::fail_over, 0, 8},
      {{"one standby lags", frozen, {reports(kOldLeader), successor}}, Action::fail_over, 0, 8},
      {{"unresolvable successor", frozen, {reports(kNewLeader)}}, Action::fail_over, 0, 8},
      {{.name = "frozen from the start", .observed = frozen, .others = {successor}, .begin = 0},
       Action::fail_over,
       0,
       5},
      {{.name = "frozen while polled", .observed = frozen, .others = {successor}, .streams = false},
       Action::fail_over,
       0,
       8},
      {{"the proxy has a new leader", reports(kNewLeader)}, Action::reconnect, 0, 4},
      {{"dead stream of a live leader", reports(kOldLeader)}, Action::reconnect, 29, 31},
      {{"dead stream without /redirect", reports("")}, Action::reconnect, 29, 31},
      {{"long partition", gone}, Action::reconnect, 29, 33},
      {{"frozen, and no election", frozen, {no_leader}}, Action::reconnect, 29, 33},
      {{.name = "healed partition", .observed = gone, .end = 31, .data_resumes = false},
       Action::reconnect,
       15,
       17.5},
  };
  for (const Row& row : rows) {
    const std::string name = row.scenario.name;
    CAPTURE(name);
    const Trace trace = simulate(row.scenario);
    CHECK(trace.decision.action == row.action);
    CHECK(trace.decision.leader == (row.action == Action::fail_over ? kNewLeader : ""));
    CHECK(trace.ended >= row.earliest);
    CHECK(trace.ended <= row.latest);
  }
}

TEST_CASE("a slow master keeps its session, and is reported only while the state is stale") {
  const Probe busy{Outcome::timeout};
  const Probe gone{Outcome::unreachable};
  struct Row {
    Scenario scenario;
    std::optional<double> stalls_by;
  };
  const std::vector<Row> rows{
      {{.name = "busy, with heartbeats", .observed = busy, .data_flows = true}, {}},
      {{.name = "busy for 40 s", .observed = busy, .others = {reports(kOldLeader)}, .end = 56}, 18},
      {{.name = "a standby has a stale leader",
        .observed = busy,
        .others = {reports(kOldLeader), reports(kNewLeader)},
        .end = 40},
       18},
      {{.name = "busy from the start, under an unknown name",
        .observed = busy,
        .others = {reports(kOldLeader)},
        .begin = 0,
        .end = 40,
        .streams = false},
       15},
      {{.name = "busy since the snapshot, under an unknown name",
        .observed = busy,
        .others = {reports(kOldLeader)},
        .begin = 0,
        .end = 40},
       20},
      {{.name = "each poll takes 40 s",
        .observed = busy,
        .end = 56,
        .streams = false,
        .poll_seconds = 40},
       {}},
      {{.name = "frozen while polled", .observed = busy, .streams = false}, 14},
      {{.name = "one lost probe", .observed = gone, .end = 20}, {}},
      {{.name = "a partition, and the stream resumes", .observed = gone, .end = 31}, 8},
      {{.name = "no new connections", .observed = gone, .begin = 0, .data_flows = true}, {}},
  };
  for (const Row& row : rows) {
    const std::string name = row.scenario.name;
    CAPTURE(name);
    const Trace trace = simulate(row.scenario);
    CHECK(trace.decision.reason == "");
    CHECK(trace.first_stall.has_value() == row.stalls_by.has_value());
    CHECK(trace.first_stall.value_or(0) <= row.stalls_by.value_or(0));
  }
}

TEST_CASE("a healthy session costs at most one probe per interval, and none for other masters") {
  const Trace trace = simulate({.name = "healthy", .observed = {}, .begin = 1000});
  CHECK(trace.decision.action == Action::keep);
  CHECK_FALSE(trace.first_stall);
  CHECK(trace.rounds <= 200 / 4);
  CHECK(trace.rounds_with_others == 0);
}

TEST_SUITE_END();

}  // namespace
}  // namespace muster::mesos
