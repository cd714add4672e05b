#include "marathon/core/health_tracker.hpp"

#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::marathon;

namespace {

const FrameworkId kMarathon{"F"};

/// Times are in seconds, as in CheckedTask.
CheckResult passed(std::int64_t first, std::int64_t last = 0, std::int64_t failure = 0) {
  return {first * 1000, (last == 0 ? first : last) * 1000, failure * 1000, false, {}};
}
CheckResult failed(std::int64_t at, std::string cause = "refused", std::int64_t success = 0) {
  return {success * 1000, success * 1000, at * 1000, true, std::move(cause)};
}
AppTask task(const std::string& id, std::int64_t staged, std::vector<CheckResult> results = {}) {
  return {TaskId{id}, staged * 1000, Version{}, true, std::move(results)};
}
App app(const std::string& id, std::vector<AppTask> tasks) {
  App out;
  out.definition.id = id;
  out.checks = {1, true, {}};
  out.tasks = std::move(tasks);
  return out;
}

/// Formats `task health since cause` for each task, then the removed tasks, then the apps.
std::string shown(const MarathonUpdate& update) {
  std::string out = update.snapshot ? "all:" : "";
  for (const CheckedTask& each : update.tasks) {
    CHECK(each.key.framework == kMarathon);
    out += " " + each.key.task.str() + "=" + std::string{to_string(each.health)} + "@" +
           std::to_string(each.since_seconds) + each.cause;
  }
  for (const TaskKey& key : update.tasks_gone) out += " -" + key.task.str();
  for (const MarathonApp& each : update.apps) out += " " + each.id;
  for (const std::string& id : update.apps_gone) out += " -" + id;
  return out;
}

AppTask of_version(AppTask task, std::int64_t version) {
  task.version = Version{version};
  return task;
}
AppTask failing_in_grace(AppTask task) {
  task.grace_failures = 1;
  return task;
}
const CheckSet kHttp{1, true, {}};
const CheckSet kMesosHttp{1, false, {}};
/// Returns the app "/a" with a new definition.
App release(std::int64_t version, const CheckSet& checks, std::vector<AppTask> tasks) {
  App out = app("/a", std::move(tasks));
  out.version = out.config_version = Version{version};
  out.checks = checks;
  return out;
}
bool has_ended(const TaskKey& /*task*/) {
  return false;
}

}  // namespace

TEST_SUITE_BEGIN("marathon/core/health_tracker");

TEST_CASE("the first response is a snapshot of the results of Marathon's own checks") {
  HealthTracker tracker{kMarathon, {}};
  App plain = app("/plain", {task("p", 1, {failed(2)})});
  plain.checks = kMesosHttp;
  const App checked =
      app("/a", {task("good", 1, {passed(5)}), task("bad", 1, {failed(7)}), task("none", 1)});
  CHECK(shown(tracker.apply_all({checked, plain}, true)) ==
        "all: bad=unhealthy@7refused good=healthy@5 none=pending@1 /a /plain");
  CHECK(tracker.checked() == 3);
  CHECK(tracker.apps() == 2);
  CHECK(tracker.pending() == std::set<std::string>{"/a"});
  CHECK(is_empty(tracker.apply(
      app("/a", {task("good", 1, {passed(5, 9)}), task("bad", 1, {failed(9)}), task("none", 1)}))));
}

TEST_CASE("a failure excludes a task, and only a new result restores it") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("t", 1, {passed(5)})})}, true);
  CHECK(shown(tracker.apply(app("/a", {task("t", 1, {failed(9, "500", 8)})}))) ==
        " t=unhealthy@9500");
  CHECK(is_empty(tracker.apply(app("/a", {task("t", 1, {failed(19, "500", 8)})}))));
  // A new leader has no result, and then reports the failure without times.
  CHECK(is_empty(tracker.apply(app("/a", {task("t", 1)}))));
  CHECK(is_empty(tracker.apply(app("/a", {failing_in_grace(task("t", 1))}))));
  CHECK(is_empty(tracker.apply(app("/a", {task("t", 1)}))));
  CHECK(shown(tracker.apply(app("/a", {task("t", 1, {passed(30, 31, 29)})}))) == " t=healthy@31");
}

TEST_CASE("a failure in the grace period excludes a task, also one that has passed before") {
  const std::string failing = " t=unhealthy@1" + std::string{kGracePeriodCause};
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("t", 1, {passed(5)})})}, true);
  CHECK(shown(tracker.apply(app("/a", {failing_in_grace(task("t", 1))}))) == failing);
  SUBCASE("it waits for the first check of the next leader") {
    CHECK(shown(tracker.apply_all({app("/a", {task("t", 1)})}, true)) == " t=pending@1");
  }
  SUBCASE("an earlier version of an app with a volume leaves such a result behind") {
    CHECK(shown(tracker.apply(app("/a", {failing_in_grace(task("t", 1, {passed(9)}))}))) ==
          " t=healthy@9");
  }
}

TEST_CASE("a new leader without results leaves healthy, failing and pending tasks as they are") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all(
      {app("/a", {task("good", 1, {passed(5)}), task("bad", 1, {failed(7)}), task("new", 20)})},
      true);
  const App lost = app("/a", {task("good", 1), task("bad", 1), task("new", 20), task("later", 30)});
  SUBCASE("in its first response") {
    CHECK(shown(tracker.apply_all({lost}, true)) == " later=pending@30");
  }
  SUBCASE("even if a response omits the app") {
    CHECK(shown(tracker.apply_all({}, true)) == " -/a");
    CHECK(shown(tracker.apply_all({lost}, false)) == " later=pending@30 /a");
  }
}

TEST_CASE("the tracker resumes from another node's results") {
  const auto known = [](const char* id, Health health, std::int64_t since) {
    return CheckedTask{{kMarathon, TaskId{id}}, health, since, ""};
  };
  HealthTracker tracker{kMarathon,
                        {known("bad", Health::unhealthy, 3),
                         known("deleted", Health::unhealthy, 4),
                         known("good", Health::healthy, 5),
                         known("new", Health::pending, 20),
                         {{FrameworkId{"G"}, TaskId{"other"}}, Health::unhealthy, 3, ""}}};
  CHECK(shown(tracker.apply_all({app("/a", {task("bad", 1), task("good", 1), task("new", 20)})},
                                true)) ==
        "all: bad=unhealthy@3 good=healthy@5 new=pending@20 deleted=unhealthy@4 /a");
  CHECK(shown(tracker.forget_ended_tasks(has_ended)) == " -deleted");
  CHECK(tracker.checked() == 3);
}

TEST_CASE("all checks of the task's own version must pass") {
  HealthTracker tracker{kMarathon, {}};
  const auto with = [](std::vector<CheckResult> results, std::int64_t version = 1) {
    const AppTask only = of_version(task("t", 10, std::move(results)), 1);
    return release(version, {version == 1 ? 2U : 3U, true, {}}, {only});
  };
  tracker.apply_all({}, true);
  CHECK(shown(tracker.apply(with({}))) == " t=pending@10 /a");
  CHECK(is_empty(tracker.apply(with({passed(11)}))));
  CHECK(shown(tracker.apply(with({passed(11), passed(12)}))) == " t=healthy@12");
  CHECK(shown(tracker.apply(with({passed(11), failed(13)}))) == " t=unhealthy@13refused");
  CHECK(is_empty(tracker.apply(with({passed(20)}))));  // the other check has no result
  CHECK(shown(tracker.apply(with({passed(20), passed(21)}, 2))) == " t=healthy@21");
}

TEST_CASE("a task keeps the checks of its version, whichever way versions move") {
  for (const std::int64_t next : {1, 9}) {  // a rollback, and an upgrade
    CAPTURE(next);
    const auto old_task = [](std::vector<CheckResult> results, const char* id = "old") {
      return of_version(task(id, 1, std::move(results)), 5);
    };
    {  // The app switches to Mesos checks.
      HealthTracker tracker{kMarathon, {}};
      tracker.apply_all({release(5, kHttp, {old_task({failed(7)})})}, true);
      const AppTask fresh = of_version(task("new", 8), next);
      CHECK(shown(tracker.apply(release(next, kMesosHttp, {old_task({failed(9)}), fresh}))) ==
            " new=unchecked@0");
      CHECK(shown(tracker.apply(release(next, kMesosHttp, {old_task({}, "relaunched"), fresh}))) ==
            " relaunched=pending@1");
    }
    {  // The app gains a check.
      HealthTracker tracker{kMarathon, {}};
      tracker.apply_all({release(5, {}, {old_task({})})}, true);
      CHECK(shown(tracker.apply(
                release(next, kHttp, {old_task({}), of_version(task("new", 8), next)}))) ==
            " old=unchecked@0 new=pending@8");
    }
  }
}

TEST_CASE("tasks of a version that the tracker has never seen") {
  const auto unknown = [](const char* id, std::vector<CheckResult> results = {}) {
    return of_version(task(id, 1, std::move(results)), 3);
  };
  HealthTracker tracker{kMarathon, {}};
  SUBCASE("have the checks that their predecessors had") {
    HealthTracker checked{kMarathon, {{{kMarathon, TaskId{"old"}}, Health::healthy, 2, ""}}};
    checked.apply_all({release(5, {}, {unknown("old")})}, true);
    CHECK(shown(checked.apply(release(5, {}, {unknown("relaunched")}))) == " relaunched=pending@1");
    tracker.apply_all({release(5, kHttp, {unknown("old")})}, true);
    CHECK(shown(tracker.apply(release(5, kHttp, {unknown("relaunched")}))) ==
          " relaunched=unchecked@0");
  }
  SUBCASE("keep serving if they ran before the first response, and otherwise wait") {
    CHECK(shown(tracker.apply_all({release(5, kHttp, {unknown("old")})}, true)) ==
          "all: old=unchecked@0 /a");
    CHECK(shown(tracker.apply(
              release(5, kHttp, {unknown("old"), of_version(task("relaunched", 1), 4)}))) ==
          " relaunched=pending@1");
  }
  SUBCASE("are excluded by a failure, even if the current version has only Mesos checks") {
    const App mixed =
        release(5, kMesosHttp, {unknown("bad", {failed(7)}), unknown("good", {passed(7)})});
    CHECK(shown(tracker.apply_all({mixed}, true)) == "all: bad=unhealthy@7refused /a");
    CHECK(shown(tracker.apply(release(5, kMesosHttp, {unknown("bad", {passed(9)})}))) ==
          " bad=healthy@9");
  }
}

TEST_CASE("the task of a deleted app keeps its result until Mesos ends it") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("t", 1, {failed(7)})})}, true);
  CHECK(is_empty(tracker.remove("/b")));
  CHECK(shown(tracker.remove("/a")) == " -/a");
  CHECK(is_empty(tracker.forget_ended_tasks([](const TaskKey&) { return true; })));
  CHECK(shown(tracker.forget_ended_tasks(has_ended)) == " -t");
  CHECK(tracker.checked() == 0);
}

TEST_CASE("a changed app definition is published") {
  HealthTracker tracker{kMarathon, {}};
  App one = app("/a", {});
  one.definition.labels = {{"HAPROXY_GROUP", "external"}};
  tracker.apply_all({one}, true);
  CHECK(is_empty(tracker.apply(one)));
  one.definition.service_ports = {*Port::from(10'000)};
  const MarathonUpdate update = tracker.apply(one);
  CHECK(update.apps == std::vector{one.definition});
}

TEST_CASE("for any responses, a task's published health changes only with a result for it") {
  muster::testing::for_each_seed(200, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    HealthTracker tracker{kMarathon, {}};
    std::map<TaskId, Health> published;
    std::int64_t now = 100;
    const auto random_app = [&rng, &now](std::uint64_t name) {
      std::vector<AppTask> tasks;
      for (std::int64_t i = 0; i < 8; ++i) {
        if (rng.below(2) == 0) continue;
        std::vector<CheckResult> results;
        if (rng.below(2) == 0) results.push_back(rng.below(2) == 0 ? passed(now) : failed(now));
        tasks.push_back(
            of_version(task(std::to_string(name) + std::to_string(i), 1, results), i % 4));
      }
      const auto version = static_cast<std::int64_t>(rng.below(4));
      App out = release(version, version == 0 ? kMesosHttp : kHttp, std::move(tasks));
      out.definition.id = "/" + std::to_string(name);
      return out;
    };
    const auto consume = [&published](const MarathonUpdate& update, const std::vector<App>& apps) {
      std::map<TaskId, Health> expected = published;
      for (const CheckedTask& each : update.tasks) published[each.key.task] = each.health;
      for (const TaskKey& key : update.tasks_gone) CHECK(published.erase(key.task) == 1);
      std::erase_if(expected, [](const auto& task) { return task.second == Health::unchecked; });
      for (const App& app : apps) {
        for (const AppTask& task : app.tasks) {
          if (task.results.empty()) continue;
          const bool fails = task.results.front().failing;
          if (!expected.contains(task.id) && (!fails || task.version == Version{0})) continue;
          expected[task.id] = fails ? Health::unhealthy : Health::healthy;
        }
      }
      for (const auto& [id, health] : expected) CHECK(published[id] == health);
    };
    for (int step = 0; step < 40; ++step, ++now) {
      const std::uint64_t name = rng.below(3);
      if (step == 0 || rng.below(4) == 0) {
        const std::vector<App> all{random_app(0), random_app(1), random_app(2)};
        consume(tracker.apply_all(all, rng.below(2) == 0), all);
      } else if (rng.below(6) == 0) {
        consume(tracker.remove("/" + std::to_string(name)), {});
      } else {
        const App one = random_app(name);
        consume(tracker.apply(one), {one});
      }
    }
  });
}

TEST_SUITE_END();
