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

/// Times are seconds, as they stand in the verdicts.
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

/// `task health since cause` of each, then who is gone, then apps.
std::string shown(const MarathonUpdate& news) {
  std::string out = news.snapshot ? "all:" : "";
  for (const CheckedTask& each : news.tasks) {
    CHECK(each.key.framework == kMarathon);
    out += " " + each.key.task.str() + "=" + std::string{to_string(each.health)} + "@" +
           std::to_string(each.since_seconds) + each.cause;
  }
  for (const TaskKey& key : news.tasks_gone) out += " -" + key.task.str();
  for (const MarathonApp& each : news.apps) out += " " + each.id;
  for (const std::string& id : news.apps_gone) out += " -" + id;
  return out;
}

}  // namespace

TEST_SUITE_BEGIN("marathon/core/health_tracker");

TEST_CASE("the first reading tells what checks say, and takes out nothing that has no result") {
  HealthTracker tracker{kMarathon, {}};
  App unchecked = app("/plain", {task("p", 1, {failed(2)})});
  unchecked.checked = false;
  CHECK(shown(tracker.apply_all({app("/a", {task("good", 1, {passed(5)}),
                                            task("bad", 1, {failed(7)}), task("none", 1)}),
                                 unchecked},
                                true)) == "all: good=healthy@5 bad=unhealthy@7refused /a /plain");
  CHECK(tracker.checked() == 2);
  CHECK(tracker.apps() == 2);
  CHECK(is_empty(tracker.apply(
      app("/a", {task("good", 1, {passed(5, 9)}), task("bad", 1, {failed(9)}), task("none", 1)}))));
}

TEST_CASE("a task that starts while Marathon is followed is pending until its check answers") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("old", 10)})}, true);
  CHECK(shown(tracker.apply(app("/a", {task("old", 10), task("new", 20)}))) == " new=pending@20");
  CHECK(is_empty(tracker.apply_all({app("/a", {task("old", 10), task("new", 20)})}, false)));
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
  CHECK(is_empty(tracker.apply(app("/a", {task("t", 10)}))));
}

TEST_CASE("a failure takes a task out, and only a new result brings it back") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("t", 1, {passed(5)})})}, true);
  CHECK(shown(tracker.apply(app("/a", {task("t", 1, {failed(9, "500", 8)})}))) ==
        " t=unhealthy@9500");
  CHECK(is_empty(tracker.apply(app("/a", {task("t", 1, {failed(19, "500", 8)})}))));
  CHECK(is_empty(tracker.apply(app("/a", {task("t", 1)}))));  // as after a change of leader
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
    CHECK(is_empty(tracker.apply_all(lost, false)));
    // It was not followed when they started, but from now on the new one is.
    CHECK(shown(tracker.apply(app("/a", {task("good", 1), task("bad", 1), task("new", 20),
                                         task("unseen", 30), task("next", 40)}))) ==
          " next=pending@40");
  }
  SUBCASE("or with none, as seen by polls") {
    CHECK(shown(tracker.apply_all(lost, false)).empty());
    CHECK(shown(tracker.apply(app("/a", {task("good", 1), task("bad", 1),
                                         task("new", 20, {passed(50)})}))) == " new=healthy@50");
  }
  SUBCASE("a pending task is admitted if no other task serves") {
    CHECK(shown(tracker.apply_all({app("/a", {task("bad", 1), task("new", 20)})}, true)) ==
          " -new -good");
  }
  SUBCASE("the same leader is followed on, and what started meanwhile is pending") {
    std::vector<App> same = before;
    same.front().tasks.push_back(task("unseen", 30));
    CHECK(shown(tracker.apply_all(same, true)) == " unseen=pending@30");
  }
  SUBCASE("a leader that had no result to be known by may be another one") {
    HealthTracker young{kMarathon, {}};
    young.apply_all({}, true);
    CHECK(shown(young.apply(app("/a", {task("new", 20)}))) == " new=pending@20 /a");
    CHECK(is_empty(young.apply_all({app("/a", {task("new", 20)})}, false)));
    CHECK(shown(young.apply_all({app("/a", {task("new", 20)})}, true)) == " -new");
  }
}

TEST_CASE("what another node was told is gone on with") {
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
  SUBCASE("the leader is another one: who was pending is let in") {
    CHECK(shown(tracker.apply_all(
              {app("/a", {task("bad", 1), task("good", 1), task("new", 20), task("none", 1)})},
              true)) == "all: bad=unhealthy@3 good=healthy@5 /a");
  }
  SUBCASE("the leader is the same one") {
    CHECK(shown(tracker.apply_all(
              {app("/a", {task("bad", 1, {failed(30)}), task("good", 1, {passed(5, 31)}),
                          task("new", 20), task("none", 1)})},
              true)) == "all: bad=unhealthy@3refused good=healthy@5 new=pending@20 /a");
  }
}

TEST_CASE("of several checks all have to succeed") {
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
  CHECK(is_empty(tracker.apply(two({passed(11)}))));
  CHECK(shown(tracker.apply(two({passed(11), passed(12)}))) == " t=healthy@12");
  CHECK(shown(tracker.apply(two({passed(11), failed(13)}))) == " t=unhealthy@13refused");
  CHECK(is_empty(tracker.apply(two({passed(20)}))));  // the other one has not answered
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

TEST_CASE("instances that an answer forgot, and the next one has again, serve on") {
  HealthTracker tracker{kMarathon, {}};
  const std::vector<App> all{app("/a", {task("t", 10), task("u", 11, {passed(12)})})};
  tracker.apply_all(all, true);
  CHECK(shown(tracker.apply_all({}, false)) == " -u -/a");
  CHECK(shown(tracker.apply_all(all, false)) == " u=healthy@12 /a");
}

TEST_CASE("an app that is gone takes its verdicts along") {
  HealthTracker tracker{kMarathon, {}};
  tracker.apply_all({app("/a", {task("t", 1, {failed(7)}), task("none", 1)})}, true);
  CHECK(is_empty(tracker.remove("/b")));
  CHECK(shown(tracker.remove("/a")) == " -t -/a");
  CHECK(tracker.checked() == 0);
}

TEST_CASE("what waits for its check is let in where nobody answers, and stays in") {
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
  CHECK(is_empty(tracker.release_pending()));
  CHECK(is_empty(tracker.apply_all({with_new}, true)));
}

TEST_CASE("what an app declares is told when it changes") {
  HealthTracker tracker{kMarathon, {}};
  App one = app("/a", {});
  one.definition.labels = {{"HAPROXY_GROUP", "external"}};
  tracker.apply_all({one}, true);
  CHECK(is_empty(tracker.apply(one)));
  one.definition.service_ports = {*Port::from(10'000)};
  const MarathonUpdate news = tracker.apply(one);
  CHECK(news.apps == std::vector{one.definition});
}

// Whatever Marathon answers, its consumer has in the end what the last reading says, and no task
// that was served without a verdict is taken out but by a failure.
TEST_CASE("whatever is read, the news add up, and only failures take out what serves") {
  muster::testing::for_each_seed(200, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    HealthTracker tracker{kMarathon, {}};
    std::map<TaskId, Health> told;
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
    const auto hear = [&told](const MarathonUpdate& news, const std::vector<App>& apps) {
      if (news.snapshot) told.clear();
      for (const CheckedTask& each : news.tasks) {
        const auto before = told.find(each.key.task);
        const bool served = before != told.end() && before->second == Health::healthy;
        CHECK_FALSE((served && each.health == Health::pending));
        told.insert_or_assign(each.key.task, each.health);
      }
      for (const TaskKey& key : news.tasks_gone) CHECK(told.erase(key.task) == 1);
      for (const App& app : apps) {
        for (const AppTask& task : app.tasks) {
          const auto verdict = told.find(task.id);
          const bool fails = !task.results.empty() && task.results.back().failing;
          if (app.checked && fails) CHECK(verdict->second == Health::unhealthy);
          if (!app.checked) CHECK(verdict == told.end());
        }
      }
    };
    for (int step = 0; step < 40; ++step, ++now) {
      const std::uint64_t name = rng.below(3);
      if (step == 0 || rng.below(4) == 0) {
        std::vector<App> all;
        all.reserve(3);
        for (std::uint64_t i = 0; i < 3; ++i) all.push_back(random_app(i));
        hear(tracker.apply_all(all, rng.below(2) == 0), all);
      } else if (rng.below(6) == 0) {
        hear(tracker.remove("/" + std::to_string(name)), {});
      } else {
        const App one = random_app(name);
        hear(tracker.apply(one), {one});
      }
      CHECK(told.size() == tracker.checked());
    }
  });
}

TEST_SUITE_END();
