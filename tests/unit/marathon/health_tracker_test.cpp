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
  return {TaskId{id}, staged * 1000, 0, true, std::move(results)};
}
App app(const std::string& id, std::vector<AppTask> tasks) {
  App out;
  out.definition.id = id;
  out.checks = 1;
  out.checked = true;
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

/// Returns true if the update has nothing but task lists.
bool has_no_results(MarathonUpdate update) {
  update.task_lists.clear();
  update.task_lists_reset = false;
  return is_empty(update);
}

}  // namespace

TEST_SUITE_BEGIN("marathon/core/health_tracker");

TEST_CASE("the first response reports check results and excludes no task without a result") {
  HealthTracker tracker{kMarathon, {}};
  App unchecked = app("/plain", {task("p", 1, {failed(2)})});
  unchecked.checked = false;
  CHECK(shown(tracker.apply_all({app("/a", {task("good", 1, {passed(5)}),
                                            task("bad", 1, {failed(7)}), task("none", 1)}),
                                 unchecked},
                                true)) == "all: good=healthy@5 bad=unhealthy@7refused /a /plain");
  CHECK(tracker.checked() == 2);
  CHECK(tracker.apps() == 2);
  CHECK(has_no_results(tracker.apply(
      app("/a", {task("good", 1, {passed(5, 9)}), task("bad", 1, {failed(9)}), task("none", 1)}))));
}

TEST_CASE("a task that starts while Marathon is monitored is pending until its first result") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("old", 10)})}, true);
  CHECK(shown(tracker.apply(app("/a", {task("old", 10), task("new", 20)}))) == " new=pending@20");
  CHECK(has_no_results(tracker.apply_all({app("/a", {task("old", 10), task("new", 20)})}, false)));
  CHECK(shown(tracker.apply(app("/a", {task("old", 10), task("new", 20, {passed(25)})}))) ==
        " new=healthy@25");
  CHECK(shown(tracker.apply(app("/a", {task("old", 10)}))) == " -new");
  CHECK(tracker.checked() == 0);
}

TEST_CASE("a task that was there but not running yet at the first reading is pending as well") {
  HealthTracker tracker{kMarathon, {}};
  AppTask staging = task("t", 10);
  staging.started = false;
  CHECK(shown(tracker.apply_all({app("/a", {staging})}, true)) == "all: t=pending@10 /a");
  CHECK(has_no_results(tracker.apply(app("/a", {task("t", 10)}))));
}

TEST_CASE("a failure excludes a task, and only a new result restores it") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("t", 1, {passed(5)})})}, true);
  CHECK(shown(tracker.apply(app("/a", {task("t", 1, {failed(9, "500", 8)})}))) ==
        " t=unhealthy@9500");
  CHECK(has_no_results(tracker.apply(app("/a", {task("t", 1, {failed(19, "500", 8)})}))));
  CHECK(has_no_results(tracker.apply(app("/a", {task("t", 1)}))));  // as after a change of leader
  CHECK(shown(tracker.apply(app("/a", {task("t", 1, {passed(30, 31, 29)})}))) == " t=healthy@31");
}

TEST_CASE("a new leader without results leaves healthy, failing and pending tasks as they are") {
  const std::vector<App> before{
      app("/a", {task("good", 1, {passed(5)}), task("bad", 1, {failed(7)}), task("new", 20)})};
  const std::vector<App> lost{
      app("/a", {task("good", 1), task("bad", 1), task("new", 20), task("unseen", 30)})};
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("good", 1, {passed(5)}), task("bad", 1, {failed(7)})})}, true);
  REQUIRE(shown(tracker.apply(before.front())) == " new=pending@20");
  SUBCASE("after an interruption") {
    CHECK(shown(tracker.apply_all(lost, true)).empty());
    CHECK(has_no_results(tracker.apply_all(lost, false)));
    // Only tasks that start after the interruption are pending.
    CHECK(shown(tracker.apply(app("/a", {task("good", 1), task("bad", 1), task("new", 20),
                                         task("unseen", 30), task("next", 40)}))) ==
          " next=pending@40");
  }
  SUBCASE("without an interruption, as when polling") {
    CHECK(shown(tracker.apply_all(lost, false)).empty());
    CHECK(shown(tracker.apply(app("/a", {task("good", 1), task("bad", 1),
                                         task("new", 20, {passed(50)})}))) == " new=healthy@50");
  }
  SUBCASE("a pending task is admitted if no other task serves") {
    CHECK(shown(tracker.apply_all({app("/a", {task("bad", 1), task("new", 20)})}, true)) ==
          " -new -good");
  }
  SUBCASE("with the same leader, tasks that started during the gap are pending") {
    std::vector<App> same = before;
    same.front().tasks.push_back(task("unseen", 30));
    CHECK(shown(tracker.apply_all(same, true)) == " unseen=pending@30");
  }
  SUBCASE("a leader without results cannot be identified and may have changed") {
    HealthTracker young{kMarathon, {}};
    young.apply_all({}, true);
    CHECK(shown(young.apply(app("/a", {task("new", 20)}))) == " new=pending@20 /a");
    CHECK(has_no_results(young.apply_all({app("/a", {task("new", 20)})}, false)));
    CHECK(shown(young.apply_all({app("/a", {task("new", 20)})}, true)) == " -new");
  }
}

TEST_CASE("the tracker resumes from another node's results") {
  const auto known = [](const char* id, Health health, std::int64_t since) {
    return CheckedTask{{kMarathon, TaskId{id}}, health, since, ""};
  };
  const std::vector<CheckedTask> before{
      known("bad", Health::unhealthy, 3),
      known("good", Health::healthy, 5),
      known("new", Health::pending, 20),
      known("over", Health::unhealthy, 3),
      {{FrameworkId{"G"}, TaskId{"none"}}, Health::unhealthy, 3, ""}};
  HealthTracker tracker{kMarathon, before};
  SUBCASE("pending tasks are admitted after a leader change") {
    CHECK(shown(tracker.apply_all(
              {app("/a", {task("bad", 1), task("good", 1), task("new", 20), task("none", 1)})},
              true)) == "all: bad=unhealthy@3 good=healthy@5 /a");
  }
  SUBCASE("the leader is unchanged") {
    CHECK(shown(tracker.apply_all(
              {app("/a", {task("bad", 1, {failed(30)}), task("good", 1, {passed(5, 31)}),
                          task("new", 20), task("none", 1)})},
              true)) == "all: bad=unhealthy@3refused good=healthy@5 new=pending@20 /a");
  }
}

TEST_CASE("all of a task's checks must pass") {
  HealthTracker tracker{kMarathon, {}};
  const auto two = [](std::vector<CheckResult> results, std::int64_t version = 0) {
    App out = app("/a", {task("t", 10, std::move(results))});
    out.checks = 2;
    out.config_version = 1000;
    out.tasks.front().version = 1000 + version;
    return out;
  };
  tracker.apply_all({}, true);
  CHECK(shown(tracker.apply(two({}))) == " t=pending@10 /a");
  CHECK(has_no_results(tracker.apply(two({passed(11)}))));
  CHECK(shown(tracker.apply(two({passed(11), passed(12)}))) == " t=healthy@12");
  CHECK(shown(tracker.apply(two({passed(11), failed(13)}))) == " t=unhealthy@13refused");
  CHECK(has_no_results(tracker.apply(two({passed(20)}))));  // the other check has no result
  // An older version had one check, and is checked by that one.
  CHECK(shown(tracker.apply(two({passed(20)}, -1))) == " t=healthy@20");
}

TEST_CASE("an app that gets a check keeps the instances it has") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({}, true);
  App plain = app("/a", {task("t", 10)});
  plain.checked = false;
  CHECK(shown(tracker.apply(plain)) == " /a");
  CHECK(shown(tracker.apply(app("/a", {task("t", 10)}))).empty());
  // And those that started before the version that has the check.
  App newer = app("/b", {task("u", 20)});
  newer.config_version = 30'000;
  newer.tasks.front().version = 15'000;
  CHECK(shown(tracker.apply(newer)) == " /b");
}

TEST_CASE("instances that are missing from one response keep receiving traffic") {
  HealthTracker tracker{kMarathon, {}};
  const std::vector<App> all{app("/a", {task("t", 10), task("u", 11, {passed(12)})})};
  tracker.apply_all(all, true);
  CHECK(shown(tracker.apply_all({}, false)) == " -u -/a");
  CHECK(shown(tracker.apply_all(all, false)) == " u=healthy@12 /a");
}

TEST_CASE("removing an app removes its results") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("t", 1, {failed(7)}), task("none", 1)})}, true);
  CHECK(has_no_results(tracker.remove("/b")));
  CHECK(shown(tracker.remove("/a")) == " -t -/a");
  CHECK(tracker.checked() == 0);
}

TEST_CASE("pending tasks are admitted permanently while Marathon is unreachable") {
  HealthTracker tracker{kMarathon, {}};
  const App all = app("/a", {task("good", 1, {passed(5)}), task("bad", 1, {failed(7)})});
  tracker.apply_all({all}, true);
  CHECK(tracker.pending().empty());
  App with_new = all;
  with_new.tasks.push_back(task("new", 20));
  tracker.apply(with_new);
  CHECK(tracker.pending() == std::set<std::string>{"/a"});
  CHECK(shown(tracker.release_pending()) == " -new");
  CHECK(tracker.pending().empty());
  CHECK(tracker.checked() == 2);
  CHECK(has_no_results(tracker.release_pending()));
  CHECK(has_no_results(tracker.apply_all({with_new}, true)));
}

TEST_CASE("a changed app definition is published") {
  HealthTracker tracker{kMarathon, {}};
  App one = app("/a", {});
  one.definition.labels = {{"HAPROXY_GROUP", "external"}};
  tracker.apply_all({one}, true);
  CHECK(has_no_results(tracker.apply(one)));
  one.definition.service_ports = {*Port::from(10'000)};
  const MarathonUpdate update = tracker.apply(one);
  CHECK(update.apps == std::vector{one.definition});
}

// For any sequence of responses, the consumer ends up with the state of the last one. Only a
// failure excludes a task that received traffic without a result.
TEST_CASE("updates add up to the last response, and only failures exclude serving tasks") {
  muster::testing::for_each_seed(200, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    HealthTracker tracker{kMarathon, {}};
    std::map<TaskId, Health> published;
    std::int64_t now = 100;
    const auto random_app = [&rng, &now](std::uint64_t name) {
      std::vector<AppTask> tasks;
      for (std::uint64_t i = 0; i < 8; ++i) {
        if (rng.below(2) == 0) continue;
        std::vector<CheckResult> results;
        if (rng.below(3) == 0) results.push_back(passed(now));
        if (rng.below(4) == 0) results.push_back(failed(now));
        tasks.push_back(task(std::to_string(name) + std::to_string(i),
                             static_cast<std::int64_t>(i * 25), std::move(results)));
        tasks.back().started = rng.below(5) > 0;
      }
      App out = app("/" + std::to_string(name), std::move(tasks));
      out.checked = rng.below(5) > 0;
      return out;
    };
    const auto consume = [&published](const MarathonUpdate& update, const std::vector<App>& apps) {
      if (update.snapshot) published.clear();
      for (const CheckedTask& each : update.tasks) {
        const auto before = published.find(each.key.task);
        const bool served = before != published.end() && before->second == Health::healthy;
        CHECK_FALSE((served && each.health == Health::pending));
        published.insert_or_assign(each.key.task, each.health);
      }
      for (const TaskKey& key : update.tasks_gone) CHECK(published.erase(key.task) == 1);
      for (const App& app : apps) {
        for (const AppTask& task : app.tasks) {
          const auto entry = published.find(task.id);
          const bool fails = !task.results.empty() && task.results.back().failing;
          if (app.checked && fails) CHECK(entry->second == Health::unhealthy);
          if (!app.checked) CHECK(entry == published.end());
        }
      }
    };
    for (int step = 0; step < 40; ++step, ++now) {
      const std::uint64_t name = rng.below(3);
      if (step == 0 || rng.below(4) == 0) {
        std::vector<App> all;
        all.reserve(3);
        for (std::uint64_t i = 0; i < 3; ++i) all.push_back(random_app(i));
        consume(tracker.apply_all(all, rng.below(2) == 0), all);
      } else if (rng.below(6) == 0) {
        consume(tracker.remove("/" + std::to_string(name)), {});
      } else {
        const App one = random_app(name);
        consume(tracker.apply(one), {one});
      }
      CHECK(published.size() == tracker.checked());
    }
  });
}

TEST_CASE("task lists are published when they change, but not while a leader is new") {
  using Lists = std::vector<MarathonTaskList>;
  const App one = app("/a", {task("t1", 1)});
  const TimePoint start{};
  HealthTracker tracker{kMarathon, {}};
  CHECK(tracker.apply_all({one, app("/b", {})}, true, start).task_lists.empty());
  CHECK(tracker.apply(one, start).task_lists == Lists{{"/a", {TaskId{"t1"}}}});
  CHECK(tracker.apply(one, start).task_lists.empty());
  CHECK(tracker.remove("/b").task_lists == Lists{{"/b", {}}});

  // A new leader responds before it has loaded its apps.
  const MarathonUpdate first = tracker.apply_all({}, true, start);
  CHECK(first.task_lists_reset);
  CHECK(first.task_lists.empty());
  const TimePoint end = start + HealthTracker::kLeaderWarmup;
  CHECK(tracker.apply_all({}, false, end - Duration{1}).task_lists.empty());
  SUBCASE("the app returns") {
    CHECK(tracker.apply_all({one}, false, end).task_lists == Lists{{"/a", {TaskId{"t1"}}}});
  }
  SUBCASE("the app was deleted") {
    CHECK(tracker.apply_all({}, false, end).task_lists == Lists{{"/a", {}}});
  }
}

TEST_SUITE_END();
