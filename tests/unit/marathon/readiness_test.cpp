// A task's state before its first health check and during readiness checks, from Marathon's JSON.

#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "marathon/core/health_tracker.hpp"
#include "marathon/core/hints.hpp"

using namespace muster;
using namespace muster::marathon;

namespace {

constexpr const char* kReadiness = R"("readinessChecks":[{"timeoutSeconds":10}],)";
constexpr const char* kHealth = R"("healthChecks":[{"protocol":"HTTP"}],)";
constexpr const char* kDeploying = R"("deployments":[{"id":"d"}],)";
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

/// Follows one app with a task "new" and, optionally, a task of the previous version.
struct Deployment {
  Deployment() { tracker.apply_all({}, true); }

  /// Applies a response and returns the health of the task "new".
  Health read(const std::string& members, const std::string& task = kRunning) {
    auto apps = parse_app(R"({"app":{"id":"/a",)" + members +
                          R"("versionInfo":{"lastConfigChangeAt":)" + at(20) + R"(},"tasks":[)" +
                          (has_old_task ? R"({"id":"old","state":"TASK_RUNNING"},)" : "") +
                          R"({"id":"new","version":)" + at(20) + R"(,"stagedAt":)" + at(staged) +
                          ',' + task + "}]}}");
    REQUIRE(apps.has_value());
    REQUIRE(apps->problems.empty());
    const MarathonUpdate update = std::exchange(leader_changed, false)
                                      ? tracker.apply_all(apps->list, true, now)
                                      : tracker.apply(apps->list.front(), now);
    for (const CheckedTask& result : update.tasks) {
      REQUIRE(result.key.task.str() == "new");
      health = result.health;
    }
    if (!update.tasks_gone.empty()) health = Health::unchecked;
    return health;
  }

  HealthTracker tracker{FrameworkId{"F"}, {}};
  Health health = Health::unchecked;
  TimePoint now{};
  int staged = 30;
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
  CHECK(app.tracker.awaiting_readiness().contains("/a"));
  SUBCASE("until it passes, even if a new leader repeats it") {
    CHECK(app.read(checks + kDeploying + ready("true"), healthy) == Health::healthy);
    app.read(checks + kDeploying + ready("false"), healthy);
  }
  SUBCASE("until the deployment is over") {
    app.read(checks + R"("deployments":[],)" + ready("false"), healthy);
  }
  SUBCASE("until the deployment step is over") {
    app.has_old_task = false;
    app.read(checks + kDeploying, healthy);
  }
  SUBCASE("until Marathon has been unreachable for long") {
    app.health = app.tracker.release_pending().tasks.at(0).health;
  }
  CHECK(app.health == Health::healthy);
  CHECK(app.tracker.awaiting_readiness().empty());
}

TEST_CASE("a missing readiness result delays a new task only briefly") {
  Deployment app;
  const std::string deploying = std::string{kReadiness} + kDeploying;
  CHECK(app.read(deploying) == Health::pending);
  SUBCASE("the check must have completed") {
    app.now += std::chrono::seconds{10} + Readiness::kResultMargin;
  }
  SUBCASE("Marathon has killed the old tasks") {
    app.has_old_task = false;
  }
  CHECK(app.read(deploying) == Health::unchecked);
}

TEST_CASE("a task that is not ready waits for a new leader to repeat the check") {
  Deployment app;
  const std::string deploying = std::string{kReadiness} + kDeploying;
  CHECK(app.read(deploying + ready("false")) == Health::pending);
  app.now += std::chrono::minutes{5};
  app.leader_changed = true;
  CHECK(app.read(deploying) == Health::pending);
  SUBCASE("the check passes") {
    CHECK(app.read(deploying + ready("true")) == Health::unchecked);
  }
  SUBCASE("the result never arrives") {
    app.now += std::chrono::seconds{10} + Readiness::kResultMargin;
    CHECK(app.read(deploying) == Health::unchecked);
  }
}

TEST_CASE("a failed readiness result that disappears does not admit a task while old tasks run") {
  Deployment app;
  const std::string deploying = std::string{kReadiness} + kDeploying;
  CHECK(app.read(deploying + ready("false")) == Health::pending);
  app.now += std::chrono::minutes{5};
  CHECK(app.read(deploying) == Health::pending);
  app.has_old_task = false;
  CHECK(app.read(deploying) == Health::unchecked);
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
