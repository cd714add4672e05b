// A task's state before its first health check and during readiness checks, from Marathon's JSON.

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "marathon/core/health_tracker.hpp"
#include "marathon/core/hints.hpp"
#include "marathon/core/task_checks.hpp"

using namespace muster;
using namespace muster::marathon;

namespace {

constexpr const char* kReadiness = R"("readinessChecks":[{"timeoutSeconds":10}],)";
constexpr const char* kHealth = R"("healthChecks":[{"protocol":"HTTP"}],)";
constexpr const char* kDeploying = R"("deployments":[{"id":"d"}],)";
constexpr const char* kNextDeployment = R"("deployments":[{"id":"e"}],)";
constexpr const char* kRunning = R"("state":"TASK_RUNNING")";

std::string at(int second) {
  return "\"2020-01-01T00:00:" + std::to_string(second) + "Z\"";
}
std::string passed_at(int second) {
  return R"(,"healthCheckResults":[{"alive":true,"lastSuccess":)" + at(second) + "}]";
}
std::string ready(const std::string& value) {
  return R"("readinessCheckResults":[{"taskId":"new","ready":)" + value + "}],";
}

using Outcome = DeploymentOutcomes::Outcome;

/// Follows one app with a task "new" and, optionally, a task of the previous version.
struct Deployment {
  Deployment() { tracker->apply_all({}, true); }

  /// Applies a response and returns the health of the task "new".
  Health read(const std::string& members, const std::string& task = kRunning) {
    const std::string old_task = R"({"id":"old","state":"TASK_RUNNING","version":)" + at(15) + "},";
    auto apps = parse_app(R"({"app":{"id":"/a",)" + members + R"("version":)" + at(version) +
                          R"(,"versionInfo":{"lastConfigChangeAt":)" + at(config_version) +
                          R"(},"tasks":[)" + (has_old_task ? old_task : "") + later_task +
                          R"({"id":"new","version":)" + at(20) + R"(,"stagedAt":)" + at(staged) +
                          ',' + task + "}]}}");
    REQUIRE(apps.has_value());
    REQUIRE(apps->problems.empty());
    const MarathonUpdate update = std::exchange(leader_changed, false)
                                      ? tracker->apply_all(apps->list, true, now)
                                      : tracker->apply(apps->list.front(), now);
    for (const CheckedTask& each : update.tasks) {
      if (each.key.task.str() == "new") result = each;
    }
    if (!update.tasks_gone.empty()) result.health = Health::unchecked;
    return result.health;
  }
  /// Another node continues from the published result.
  void change_watcher() {
    tracker.emplace(FrameworkId{"F"}, std::vector{result});
    leader_changed = true;
  }

  std::optional<HealthTracker> tracker{std::in_place, FrameworkId{"F"}, std::vector<CheckedTask>{}};
  CheckedTask result;
  TimePoint now{};
  std::string later_task;  // JSON, with a trailing comma
  int staged = 30;
  int version = 20;
  int config_version = 20;
  bool has_old_task = true;
  bool leader_changed = false;  // before the next response
};

}  // namespace

TEST_CASE("results of an instance's previous task never count") {
  Deployment app;
  CHECK(app.read(kHealth, R"("state":"TASK_STAGING")" + passed_at(29)) == Health::pending);
  CHECK(app.read(kHealth, R"("state":"TASK_STARTING")" + passed_at(31)) == Health::pending);
  CHECK(app.read(kHealth, kRunning + passed_at(29)) == Health::pending);
  CHECK(app.read(kHealth, kRunning + passed_at(32)) == Health::healthy);
  CHECK(app.read(kHealth) == Health::healthy);
  app.staged = 40;  // restarted under the same ID
  CHECK(app.read(kHealth, kRunning + passed_at(32)) == Health::pending);
}

TEST_CASE("a healthy task waits for its readiness check") {
  Deployment app;
  const std::string checks = std::string{kHealth} + kReadiness;
  const std::string healthy = kRunning + passed_at(32);
  CHECK(app.read(checks + kDeploying, healthy) == Health::pending);
  CHECK(app.read(checks + kDeploying + ready("false"), healthy) == Health::pending);
  app.now += std::chrono::hours{1};
  CHECK(app.read(checks + kDeploying + ready("false"), healthy) == Health::pending);
  CHECK(app.tracker->awaiting_readiness().contains("/a"));
  SUBCASE("until it passes, even if a new leader repeats it") {
    CHECK(app.read(checks + kDeploying + ready("true"), healthy) == Health::healthy);
    app.read(checks + kDeploying + ready("false"), healthy);
  }
  SUBCASE("until the deployment has succeeded, even if the next one has begun") {
    app.tracker->end_deployment("d", Outcome::succeeded);
    app.version = app.config_version = 25;
    app.read(checks + kNextDeployment, healthy);
  }
  SUBCASE("until the deployment has replaced the old tasks, if its event is lost") {
    app.has_old_task = false;
    app.read(checks, healthy);
  }
  SUBCASE("until its step of the deployment is over") {
    app.has_old_task = false;
    app.read(checks + kDeploying, healthy);
    app.tracker->end_deployment("d", Outcome::canceled);  // in a later step, for another app
    app.read(checks, healthy);
  }
  CHECK(app.result.health == Health::healthy);
  CHECK(app.tracker->awaiting_readiness().empty());
}

TEST_CASE("an unready task stays so when its upgrade is canceled, with or without the event") {
  for (const bool has_event : {true, false}) {
    for (const bool changes_watcher : {true, false}) {
      for (const int next_version : {10, 20, 25}) {  // rolled back, stopped, or overridden
        CAPTURE(has_event);
        CAPTURE(changes_watcher);
        CAPTURE(next_version);
        Deployment app;
        REQUIRE(app.read(std::string{kReadiness} + kDeploying + ready("false")) == Health::pending);
        if (changes_watcher) app.change_watcher();
        if (has_event) app.tracker->end_deployment("d", Outcome::canceled);
        if (next_version != 20) {
          app.version = app.config_version = next_version;
          app.has_old_task = false;
          CHECK(app.read(kNextDeployment) == Health::pending);
          app.tracker->end_deployment("e", Outcome::succeeded);
        }
        app.now += std::chrono::hours{1};
        CHECK(app.read(kReadiness) == Health::pending);
        CHECK(app.tracker->awaiting_readiness().empty());
      }
    }
  }
}

TEST_CASE("an unready task stays so when its scaling is stopped, which only the event shows") {
  Deployment app;
  app.config_version = 15;
  const std::string deploying = std::string{kReadiness} + kDeploying;
  SUBCASE("after a failed check") {
    app.read(deploying + ready("false"));
  }
  SUBCASE("before the task runs") {
    app.read(deploying, R"("state":"TASK_STAGING")");
  }
  SUBCASE("and the response overtakes the event") {
    app.read(deploying + ready("false"));
    app.read(kReadiness);
  }
  app.tracker->end_deployment("d", Outcome::canceled);
  CHECK(app.read(kReadiness) == Health::pending);
  CHECK(app.result.cause == kCanceledCause);
  app.change_watcher();
  CHECK(app.read(kReadiness) == Health::pending);
}

TEST_CASE("the next watcher knows that a task that fails its health check is also unready") {
  for (const std::string results : {"[]", R"([{"alive":false}])"}) {
    CAPTURE(results);
    Deployment app;
    const std::string checks = std::string{kHealth} + kReadiness;
    app.read(checks + kDeploying + ready("false"),
             kRunning + (R"(,"healthCheckResults":)" + results));
    app.change_watcher();
    CHECK(app.read(checks, kRunning + passed_at(40)) == Health::pending);
  }
}

TEST_CASE("a task that a scaling has overridden serves if its release has been ready") {
  for (const bool has_events : {true, false}) {
    for (const bool is_upgrade : {true, false}) {
      CAPTURE(has_events);
      CAPTURE(is_upgrade);
      Deployment app;
      if (!is_upgrade) app.config_version = 15;
      app.read(std::string{kReadiness} + kDeploying + ready("false"));
      if (has_events) app.tracker->end_deployment("d", Outcome::canceled);
      app.version = 25;
      CHECK(app.read(std::string{kReadiness} + kNextDeployment) == Health::pending);
      CHECK(app.result.cause == kReadinessCause);
      if (has_events) app.tracker->end_deployment("e", Outcome::succeeded);
      CHECK(app.read(kReadiness) == (is_upgrade ? Health::pending : Health::unchecked));
      app.later_task = R"({"id":"later","state":"TASK_RUNNING","version":)" + at(25) + "},";
      CHECK(app.read(kReadiness) == Health::unchecked);
    }
  }
}

TEST_CASE("a scaling that the watcher has missed admits the tasks that it has overridden") {
  Deployment app;
  app.config_version = 15;
  app.read(std::string{kReadiness} + kDeploying + ready("false"));
  app.tracker->end_deployment("d", Outcome::canceled);
  SUBCASE("it ended between two responses") {}
  SUBCASE("the watcher has changed") {
    REQUIRE(app.read(kReadiness) == Health::pending);
    app.change_watcher();
  }
  app.version = 25;
  CHECK(app.read(kReadiness) == Health::unchecked);
}

TEST_CASE("scaling up and down admits no task of a release that was never ready") {
  Deployment app;
  app.version = app.config_version = 15;  // the release has the task "old"
  app.read(std::string{kReadiness} + R"("deployments":[{"id":"release"}],)",
           R"("state":"TASK_STAGING")");
  app.tracker->end_deployment("release", Outcome::canceled);
  app.version = 20;
  app.read(std::string{kReadiness} + kDeploying + ready("false"));
  app.tracker->end_deployment("d", Outcome::canceled);
  app.version = 25;
  app.read(std::string{kReadiness} + kNextDeployment);
  app.tracker->end_deployment("e", Outcome::succeeded);
  CHECK(app.read(kReadiness) == Health::pending);
  CHECK(app.result.cause == kCanceledCause);
}

TEST_CASE("a task with both kinds of check needs no Mesos result, but needs Marathon's") {
  const std::string checks = R"("healthChecks":[{"protocol":"HTTP"},{"protocol":"MESOS_HTTP"}],)";
  const auto results = [](int first, int last, const std::string& more = "") {
    return kRunning + (R"(,"healthCheckResults":[{"alive":true,"firstSuccess":)" + at(first) +
                       R"(,"lastSuccess":)" + at(last) + '}' + more + ']');
  };
  Deployment app;
  CHECK(app.read(checks, results(32, 32)) == Health::pending);  // may be the Mesos result
  CHECK(app.read(checks, results(25, 32)) == Health::pending);  // continues an earlier task's
  CHECK(app.read(checks, results(32, 35, R"(,{"alive":false})")) == Health::unhealthy);
  CHECK(app.read(checks, results(32, 35)) == Health::healthy);
  const std::string failed =
      R"(,"healthCheckResults":[{"alive":false,"lastFailure":)" + at(38) + "}]";
  CHECK(app.read(checks, kRunning + failed) == Health::unhealthy);
  CHECK(app.read(checks, results(32, 41)) == Health::healthy);
}

TEST_CASE("a task that is not ready waits for a new leader to repeat the check") {
  Deployment app;
  app.config_version = 15;
  const std::string deploying = std::string{kReadiness} + kDeploying;
  CHECK(app.read(deploying + ready("false")) == Health::pending);
  app.now += std::chrono::minutes{5};
  app.leader_changed = true;
  CHECK(app.read(deploying) == Health::pending);
  CHECK(app.read(deploying) == Health::pending);
  SUBCASE("the check passes") {
    CHECK(app.read(deploying + ready("true")) == Health::unchecked);
  }
  SUBCASE("no result arrives, because the step is over") {
    app.now += std::chrono::seconds{10} + Readiness::kResultMargin;
    CHECK(app.read(deploying) == Health::unchecked);
  }
}

TEST_CASE("a task that starts outside a deployment has no readiness check") {
  Deployment app;
  CHECK(app.read(kReadiness) == Health::unchecked);
  CHECK(app.read(std::string{kReadiness} + kDeploying) == Health::unchecked);
}

TEST_CASE("app IDs that collide with Marathon's routes are recognized") {
  for (const char* id : {"/shop/tasks", "/shop/versions", "/shop/versions/v2", "/a/restart"}) {
    CHECK_MESSAGE(has_reserved_segment(id), id);
  }
  CHECK_FALSE(has_reserved_segment("/shop/tasks-api"));
}

// Released versions write and parse these literals, so they must never change.
TEST_CASE("the causes that other releases parse keep their text") {
  CHECK(std::string{kGracePeriodCause} == "no success yet in the grace period");
  const std::vector<std::pair<std::string, Readiness::State>> causes{
      {"readiness check", Readiness::State::waiting},
      {"readiness check of a canceled deployment", Readiness::State::canceled}};
  for (const auto& [cause, state] : causes) {
    const CheckedTask pending{{}, Health::pending, 0, cause};
    const CheckedTask failing{{}, Health::unhealthy, 0, "timeout; also waiting for the " + cause};
    for (const CheckedTask& published : {pending, failing}) {
      TaskChecks restored{published};
      CHECK(restored.readiness().state() == state);
      CHECK(restored.result().cause == published.cause);
    }
  }
}
