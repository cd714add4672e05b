// Tests the health record of an app through whole histories of its tasks.

#include "daemon/apps/app_health.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/gossip_tags.hpp"
#include "daemon/apps/local_app_facts.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::daemon {
namespace {

using namespace testing;

TimePoint time_at(int second) {
  return TimePoint{} + std::chrono::hours{1} + std::chrono::seconds{second};
}

Task instance(int number, Health health = Health::healthy) {
  Task made = task("web." + std::to_string(number), {named("web.marathon", 80)}, {"10.0.0.1:80"});
  made.health = health;
  return made;
}

Task exposed_instance() {
  Task made = instance(1);
  made.edge_labels = Shared{Labels{{"HAPROXY_GROUP", "external"}}};
  return made;
}

EdgeNode edge_node(const char* name, const std::vector<std::string>& groups = {},
                   MemberStatus status = MemberStatus::alive) {
  Member member;
  member.id = NodeId{name};
  member.status = status;
  member.metadata.emplace(kEdgeTag, "yes");
  return {member, groups};
}

/// The app `/web`, which is deployed after the daemon's start.
struct WebApp {
  WebApp() { apply(0, {}); }

  void apply(int second, std::vector<Change<Task>> tasks) {
    ClusterDelta delta;
    delta.complete = true;
    delta.tasks = std::move(tasks);
    tracker.apply(
        delta, [](const Task&) { return Reason::ok; }, time_at(second));
  }
  void scale(int second, std::uint32_t count) {
    tracker.set_configured({{"/web", count}}, time_at(second));
  }
  void crash(int second) {
    apply(second, {added(instance(second))});
    apply(second, {removed(instance(second))});
    facts.add({.app = "/web", .kind = FactKind::task_failures, .failed = 1}, time_at(second));
  }
  void requests(int second, std::uint64_t failed, std::uint64_t total) {
    facts.add({"/web", FactKind::route, "10.0.0.9", {}, "example.org", {}, failed, total},
              time_at(second));
  }
  /// Adds a sample every five seconds.
  void repeat(int from, int to, const AppFact& fact) {
    for (int second = from; second <= to; second += 5) facts.add(fact, time_at(second));
  }
  void refuse(int from, int to) {
    repeat(from, to, {"/web", FactKind::refused, "n", {}, "web.marathon:80/tcp", {}, 20, 20});
  }
  void kill_unhealthy(int second, int number) {
    apply(second, {changed(instance(number), instance(number, Health::unhealthy))});
    apply(second, {removed(instance(number, Health::unhealthy))});
  }
  api::AppHealth health(int second) { return to_api(assess(second)); }
  AppRecord assess(int second) {
    facts.expire(time_at(second));
    for (const AppFact& fact : facts.list()) tracker.observe(fact, time_at(second));
    const auto is_failing = [this](const TaskKey& key) {
      return failing_last_resorts.contains(key);
    };
    return assess_app(tracker.apps().at("/web"), facts.list(),
                      {time_at(second), lost_agents, canceled_tasks, is_failing, edge_nodes});
  }
  std::string state(int second) {
    const api::Diagnosis status = health(second).status;
    return status.state + ' ' + status.reason;
  }
  bool has_outage(int second) { return has_vip_outage(tracker.apps().at("/web"), assess(second)); }

  AppTracker tracker;
  LocalAppFacts facts;
  std::set<AgentId> lost_agents;
  std::set<TaskKey> canceled_tasks;
  std::set<TaskKey> failing_last_resorts;
  EdgeNodeList edge_nodes;
};

TEST_CASE_FIXTURE(WebApp, "a crash loop outlives the tasks, and ends with the failures") {
  for (const int second : {10, 12}) crash(second);
  CHECK(state(13) == "inactive no_tasks");
  crash(15);
  CHECK(state(16) == "failed crash_loop");
  CHECK(has_outage(25));
  CHECK(state(75) == "inactive no_tasks");  // without clients, it may have been deleted
  refuse(200, 200);
  const api::AppHealth record = health(200);
  CHECK(record.since_seconds == 190);
  CHECK(record.task_failures == 3);
  CHECK(record.vips == api::Strings{"web.marathon:80/tcp"});
  CHECK(state(400) == "inactive no_tasks");
  tracker.expire(time_at(700));
  CHECK(tracker.apps().empty());
}

TEST_CASE_FIXTURE(WebApp, "an app recovers from a crash loop once a task stays") {
  for (const int second : {10, 12, 15}) crash(second);
  apply(20, {added(instance(1, Health::unchecked))});
  CHECK(state(21) == "failed crash_loop");
  CHECK(state(40) == "degraded crash_loop");
  CHECK(state(80) == "ok ok");
  apply(100, {removed(instance(1, Health::unchecked))});
  CHECK(state(101) == "inactive no_tasks");
}

TEST_CASE_FIXTURE(WebApp, "a suspended or deleted app is not failing") {
  scale(0, 2);
  for (const int second : {10, 12, 15}) crash(second);
  CHECK(health(30).wanted == 2);
  SUBCASE("suspended") {
    scale(30, 0);
    CHECK(health(40).status.cause.ends_with("zero 10 s ago"));
  }
  SUBCASE("deleted") {
    tracker.set_configured({}, time_at(30));
    CHECK(health(40).status.cause.ends_with("deleted 10 s ago"));
  }
  CHECK(state(31) == "inactive suspended");
  CHECK_FALSE(has_outage(100));
}

TEST_CASE_FIXTURE(WebApp, "a drain explains an outage only if all instances are drained") {
  Task drained = instance(1);
  drained.exclusion = Exclusion::drained;
  apply(0, {added(drained), added(instance(2))});
  scale(0, 2);
  CHECK(state(10) == "degraded drained");
  apply(20, {changed(instance(2), instance(2, Health::unhealthy))});
  CHECK(state(30) == "failed unhealthy");
  apply(40, {removed(instance(2, Health::unhealthy))});
  CHECK(state(50) == "failed instances_missing");
  CHECK(health(50).status.cause.ends_with("(1 task); the other tasks are missing"));
  apply(60, {added(instance(3, Health::pending))});
  CHECK(state(70) == "failed health_pending");
  scale(80, 1);  // the new task now replaces the drained one
  CHECK(state(90) == "failed drained");
}

TEST_CASE_FIXTURE(WebApp, "a slow rolling deployment with reduced capacity raises nothing") {
  apply(0, {added(instance(1)), added(instance(2))});
  scale(0, 2);
  for (const int old : {1, 2}) {
    const int start = old * 500;
    const Task pending = instance(old + 10, Health::pending);
    Task in_grace_period = instance(old + 10, Health::unchecked);
    in_grace_period.health_by_marathon = Health::unhealthy;
    apply(start, {removed(instance(old))});
    CHECK(state(start + 5) == "ok ok");
    apply(start + 5, {added(pending)});
    apply(start + 10, {changed(pending, in_grace_period)});
    CHECK(state(start + 499) == "ok ok");
    apply(start + 500, {changed(in_grace_period, instance(old + 10))});
  }
  CHECK(tracker.unsettled().empty());
}

TEST_CASE_FIXTURE(WebApp, "unhealthy tasks degrade an app, and then fail it") {
  apply(0, {added(instance(1)), added(instance(2))});
  apply(100, {changed(instance(1), instance(1, Health::unhealthy))});
  CHECK(state(100) == "degraded unhealthy");
  CHECK(health(100).wanted == 2);
  apply(200, {changed(instance(2), instance(2, Health::unhealthy))});
  CHECK(state(200) == "failed unhealthy");
  CHECK_FALSE(has_outage(229));
  CHECK(has_outage(230));
  CHECK(health(274).since_seconds == 74);
}

TEST_CASE_FIXTURE(WebApp, "a new app may start slowly, but its tasks must be launched") {
  scale(0, 2);
  CHECK(state(19) == "inactive no_tasks");
  CHECK(state(20) == "failed no_tasks");
  apply(30, {added(instance(1, Health::pending))});
  CHECK(state(599) == "inactive health_pending");
  CHECK(has_outage(600));
  apply(700, {changed(instance(1, Health::pending), instance(1))});
  CHECK(state(720) == "degraded instances_missing");
}

TEST_CASE_FIXTURE(WebApp, "without a scheduler's count, a failed app wants the tasks that it has") {
  apply(0, {added(instance(1, Health::pending)), added(instance(2, Health::pending))});
  CHECK(health(599).wanted == 0);
  CHECK(state(600) == "failed health_pending");
  CHECK(health(600).wanted == 2);
}

TEST_CASE_FIXTURE(WebApp, "a task whose readiness check was canceled is a fault immediately") {
  scale(0, 2);
  apply(0, {added(instance(1)), added(instance(2, Health::pending))});
  CHECK(health(5).status.is_ok());
  canceled_tasks = {key_of(instance(2))};
  CHECK(state(5) == "degraded readiness_canceled");
}

TEST_CASE_FIXTURE(WebApp,
                  "without a scheduler's count, a stuck task is missing, unlike a new one") {
  apply(0, {added(instance(1))});
  apply(100, {added(instance(2, Health::pending))});
  CHECK(health(105).status.is_ok());
  CHECK(health(105).wanted == 1);
  SUBCASE("it fails a check") {
    failing_last_resorts = {key_of(instance(2))};
    CHECK(state(105) == "degraded health_pending");
  }
  SUBCASE("its deployment was canceled") {
    canceled_tasks = {key_of(instance(2))};
    CHECK(state(105) == "degraded readiness_canceled");
  }
  CHECK(health(105).wanted == 2);
  apply(110, {added(instance(3))});
  CHECK(health(120).since_seconds == 20);
}

TEST_CASE_FIXTURE(WebApp, "an app with only failing last resorts is degraded, and then fails") {
  apply(0, {added(instance(1))});
  apply(100, {changed(instance(1), instance(1, Health::pending))});
  failing_last_resorts = {key_of(instance(1))};
  CHECK(state(159) == "degraded health_pending");
  CHECK(health(159).wanted == 1);
  CHECK_FALSE(has_outage(159));
  CHECK(state(160) == "failed health_pending");
  CHECK(has_outage(160));
}

TEST_CASE_FIXTURE(WebApp, "a task on an unreachable agent may serve while its host is up") {
  Task lost = instance(1);
  lost.agent_unreachable = lost.host_down = true;
  apply(0, {added(instance(1))});
  apply(10, {changed(instance(1), lost)});
  CHECK(has_outage(40));
  lost_agents = {lost.agent_id};
  CHECK(state(40) == "degraded agent_unreachable");
}

TEST_CASE_FIXTURE(WebApp, "the state of a route depends on its share of failed requests") {
  apply(0, {added(instance(1))});
  requests(100, 9, 100);
  CHECK(state(100) == "ok ok");
  for (const int second : {105, 110, 115}) requests(second, 20, 20);
  CHECK(state(115) == "failed route_errors");
  CHECK(health(115).callers == api::Strings{"ingress clients on 10.0.0.9"});
  requests(120, 0, 20);
  CHECK(state(120) == "degraded route_errors");
  requests(125, 6, 20);
  CHECK(health(125).failed_attempts == 66);
  CHECK(health(125).since_seconds == 20);
  CHECK(state(155) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "a few errors, or one burst of them, raise nothing") {
  apply(0, {added(instance(1))});
  for (const int second : {100, 110, 120}) requests(second, 2, 2);
  CHECK(state(120) == "ok ok");
  CHECK(state(199) == "ok ok");
  for (const int second : {200, 205}) requests(second, 500, 500);
  refuse(200, 205);
  CHECK(state(205) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "an outage ends with a new release, but not with a scaling") {
  apply(0, {added(instance(1))});
  for (const int second : {100, 105, 110}) requests(second, 20, 20);
  apply(111, {added(instance(2))});
  CHECK(state(111) == "failed route_errors");
  apply(112, {removed(instance(1))});
  requests(115, 8, 20);
  CHECK(state(115) == "degraded route_errors");
  requests(120, 20, 20);
  CHECK(health(120).since_seconds == 20);
}

TEST_CASE_FIXTURE(WebApp, "restarts that do not help never interrupt the fault of a route") {
  int gap = 0;
  SUBCASE("the new task starts first") {}
  SUBCASE("the only task stops first") {
    gap = 12;
  }
  apply(0, {added(instance(2))});
  for (int second = 100; second <= 270; ++second) {
    CAPTURE(second);
    if (second % 5 == 0) requests(second, 20, 20);
    if (second < 110) continue;
    if (second % 40 == gap) apply(second, {added(instance(second / 40))});
    if (second % 40 == 0) apply(second, {removed(instance(second / 40 - 1))});
    REQUIRE(health(second).status.reason == "route_errors");
    REQUIRE(health(second).since_seconds == second - 100);
    REQUIRE_FALSE(is_obsolete(tracker.apps().at("/web"), facts.list().at(0)));
    REQUIRE_FALSE(has_outage(second));
  }
  CHECK(state(300) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "the fault of a route ends if no task returns and none is wanted") {
  apply(0, {added(instance(1))});
  for (const int second : {100, 105, 110}) requests(second, 20, 20);
  CHECK(state(110) == "failed route_errors");
  apply(110, {removed(instance(1))});
  requests(170, 20, 20);
  CHECK(state(170) == "inactive no_tasks");
}

TEST_CASE_FIXTURE(WebApp, "the errors during the restarts of a working app are no fault") {
  apply(0, {added(instance(2))});
  for (int second = 120; second < 240; second += 5) {
    if (second % 40 == 0) apply(second, {removed(instance(second / 40 - 1))});
    if (second % 40 == 15) apply(second, {added(instance(second / 40))});
    requests(second, second % 40 <= 20 ? 20 : 0, 20);
    CHECK_FALSE(health(second).since_seconds.has_value());
  }
}

TEST_CASE_FIXTURE(WebApp, "an app fails while clients call the VIP that it has renamed") {
  const auto renamed = [](const char* id) {
    return task(id, {named("new.marathon", 80)}, {"10.0.0.1:80"});
  };
  apply(0, {added(instance(1))});
  apply(100, {added(renamed("web.2")), removed(instance(1))});
  apply(101, {added(renamed("web.3"))});
  CHECK(tracker.apps_of("web.marathon:80/tcp") == api::Strings{"/web"});
  refuse(105, 115);
  CHECK(state(115) == "failed vip_removed");
  CHECK(state(125) == "degraded vip_removed");
  apply(126, {added(instance(4))});
  CHECK(state(126) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "an app that has passed its VIP to another one is not blamed for it") {
  Task successor = task("next.1", {named("web.marathon", 80)}, {"10.0.0.1:80"});
  successor.name = "next";
  apply(0, {added(instance(1)), added(successor)});
  apply(10, {added(task("web.2", {}, {"10.0.0.1:80"})), removed(instance(1))});
  apply(20, {removed(successor)});
  CHECK(tracker.apps_of("web.marathon:80/tcp") == api::Strings{"/next"});
}

TEST_CASE_FIXTURE(WebApp, "a flapping app has one fault, but one recovery ends an outage") {
  const Task sick = instance(1, Health::unhealthy);
  apply(0, {added(instance(1))});
  for (const int start : {100, 130, 160}) {
    apply(start, {changed(instance(1), sick)});
    refuse(start, start + 10);
    CHECK(health(start + 10).since_seconds == start - 90);
    apply(start + 10, {changed(sick, instance(1))});
    CHECK(state(start + 11) == (start == 100 ? "ok ok" : "degraded unhealthy"));
  }
  CHECK(state(200) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "repeated kills of unhealthy tasks are a crash loop") {
  apply(0, {added(instance(1))});
  for (const int number : {1, 2, 3}) {
    CHECK(state(number * 30) == "ok ok");
    kill_unhealthy(number * 30, number);
    apply(number * 30 + 1, {added(instance(number + 1))});
  }
  CHECK(state(91) == "degraded crash_loop");
  CHECK(health(91).since_seconds == 61);
  CHECK(state(150) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "a deployment that replaces unhealthy tasks is no crash loop") {
  apply(0, {added(instance(1)), added(instance(2)), added(instance(3))});
  for (const int number : {1, 2, 3}) {
    apply(number * 10, {added(instance(number + 10))});
    kill_unhealthy(number * 10, number);
  }
  CHECK(state(31) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "tasks that end unhealthy are a loop only if Marathon relaunches them") {
  bool is_deployment = false;
  SUBCASE("a health check kills them") {}
  SUBCASE("they fail their check while deployments stop them") {
    is_deployment = true;
  }
  const auto launch = [&](int generation, Health check) {
    const std::string number = std::to_string(generation);
    Task made = instance(1, check);
    made.id = TaskId{"web.instance-5f1c2a3e-7b1d-11ee-b962-0242ac12000" +
                     (is_deployment ? number + "._app.1" : "0._app." + number)};
    return made;
  };
  apply(0, {added(launch(1, Health::healthy))});
  for (const int old : {1, 2, 3}) {
    apply(old * 30, {changed(launch(old, Health::healthy), launch(old, Health::unhealthy))});
    apply(old * 30 + 6, {removed(launch(old, Health::unhealthy))});
    apply(old * 30 + 7, {added(launch(old + 1, Health::healthy))});
  }
  CHECK(state(100) == (is_deployment ? "ok ok" : "degraded crash_loop"));
}

TEST_CASE_FIXTURE(WebApp, "tasks that never pass their check are a loop in the third generation") {
  const auto starting = [](int number) {
    Task made = instance(number, Health::unchecked);
    made.health_by_marathon = Health::unhealthy;
    return made;
  };
  for (const int second : {10, 20, 30}) {
    apply(second, {added(starting(second)), added(starting(second + 1))});
    CHECK(state(second) == "inactive unhealthy");
    apply(second + 5, {removed(starting(second)), removed(starting(second + 1))});
  }
  CHECK(state(35) == "failed crash_loop");
}

TEST_CASE_FIXTURE(WebApp, "an app in a crash loop has not failed while a task is known to work") {
  for (const int second : {10, 12, 15}) crash(second);
  SUBCASE("it has passed its check") {
    apply(40, {added(instance(1))});
  }
  SUBCASE("it ran before the daemon started") {
    tracker = {};
    apply(40, {added(instance(1, Health::unchecked))});
  }
  CHECK(state(40) == "degraded crash_loop");
  CHECK_FALSE(has_outage(40));
}

TEST_CASE_FIXTURE(WebApp, "a restart of the daemon does not turn a slow start into an outage") {
  tracker = {};
  apply(0, {added(instance(1, Health::pending))});
  CHECK(state(100) == "inactive health_pending");
}

TEST_CASE_FIXTURE(WebApp, "the time for a launch starts when the deployment reaches the app") {
  scale(0, 1);
  facts.replace(FactKind::not_queued, {{"/web", FactKind::not_queued}}, time_at(700));
  CHECK(state(700) == "inactive starting");
  facts.replace(FactKind::not_queued, {}, time_at(701));
  CHECK(state(719) == "inactive no_tasks");
  CHECK(state(720) == "failed no_tasks");
}

TEST_CASE_FIXTURE(WebApp, "the fault of an edge node fails an app unless another node serves") {
  apply(0, {added(instance(1))});
  const AppFact down{
      .app = "/web", .kind = FactKind::unserved, .node = "a", .reason = Reason::edge};
  repeat(100, 110, down);
  CHECK(state(110) == "ok ok");
  repeat(115, 115, down);
  CHECK(state(115) == "failed edge");
  edge_nodes = {edge_node("b")};
  CHECK(state(115) == "degraded edge");
  facts.replace(FactKind::unserved, {}, time_at(116));
  CHECK(state(116) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "only an edge node of the app's group can replace a failed one") {
  apply(0, {added(exposed_instance())});
  repeat(100, 115,
         {.app = "/web", .kind = FactKind::unserved, .node = "a", .reason = Reason::edge});
  const auto state_with = [this](const std::vector<std::string>& groups) {
    edge_nodes = {edge_node("b", groups)};
    return state(115);
  };
  CHECK(state_with({"internal"}) == "failed edge");
  CHECK(state_with({"internal", "External"}) == "degraded edge");
  CHECK(state_with({"*"}) == "degraded edge");
  CHECK(state_with({}) == "degraded edge");  // its groups are not known yet
  edge_nodes = {edge_node("b", {"external"})};
  edge_nodes.front().metadata.clear();  // its HAProxy has stopped too
  CHECK(state(115) == "failed edge");
}

TEST_CASE_FIXTURE(WebApp, "an app loses its ingress with the last edge host of its group") {
  using enum MemberStatus;
  const auto is_lost = [this](const EdgeNodeList& members) {
    return !find_lost_ingress(tracker, members).empty();
  };
  apply(0, {added(instance(2))});
  CHECK_FALSE(is_lost({edge_node("a", {"*"}, host_down)}));
  apply(0, {added(exposed_instance())});
  const EdgeNode dead = edge_node("a", {"external"}, host_down);
  CHECK(is_lost({dead}));
  CHECK(is_lost({dead, edge_node("b", {"internal"})}));
  CHECK_FALSE(is_lost({dead, edge_node("b")}));
  CHECK_FALSE(is_lost({edge_node("a", {"internal"}, host_down), edge_node("b", {}, host_down)}));
  for (const MemberStatus status : {alive, left, daemon_down}) {
    CHECK_FALSE(is_lost({dead, edge_node("b", {"external"}, status)}));
  }
}

TEST_CASE_FIXTURE(WebApp, "closed containers degrade an app, and then fail it") {
  apply(0, {added(instance(1)), added(instance(2))});
  AppFact closed{.app = "/web", .kind = FactKind::unserved, .reason = Reason::container_closed};
  facts.add(closed, time_at(10));
  CHECK(state(10) == "degraded container_closed");
  closed.target = "web.2";
  facts.add(closed, time_at(10));
  CHECK(state(10) == "failed container_closed");
}

TEST_CASE_FIXTURE(WebApp, "a record lists all findings, the most serious first") {
  apply(0, {added(instance(1)), added(instance(2, Health::unhealthy))});
  for (const int second : {100, 105, 110}) requests(second, 20, 20);
  const AppRecord record = assess(110);
  REQUIRE(record.findings.size() == 2);
  CHECK(record.verdict().reason == Reason::route_errors);
  CHECK(record.verdict().subject == "route example.org on 10.0.0.9");
  CHECK(record.verdict().start == time_at(100));
  CHECK(record.findings[1].reason == Reason::unhealthy);
  CHECK(record.impaired.at(Reason::unhealthy) == 1);
}

TEST_CASE("nodes exchange the cause and the fix of a closed container in one field") {
  const api::AppFact sent{
      .app = "/web", .kind = "unserved", .detail = "a; b; fix", .reason = "container_closed"};
  const AppFact fact = from_api(sent, {}).value();
  CHECK(fact.detail == "a; b");
  CHECK(fact.next_step == "fix");
  CHECK(to_api(fact, {}).detail == sent.detail);
}

TEST_CASE("a fact of an unknown kind is ignored") {
  CHECK_FALSE(from_api({"/web", "unknown"}, {}).has_value());
}

TEST_CASE_FIXTURE(WebApp, "a route is a problem of its edge node until the app is suspended") {
  apply(0, {added(instance(1))});
  for (const int second : {90, 95, 100}) requests(second, 20, 20);
  CHECK(find_failed_routes({{"/web", assess(100)}}, "10.0.0.9").size() == 1);
  CHECK(find_failed_routes({{"/web", assess(100)}}, "10.0.0.8").empty());
  apply(101, {removed(instance(1))});
  scale(101, 0);
  CHECK(find_failed_routes({{"/web", assess(102)}}, "10.0.0.9").empty());
}

TEST_CASE_FIXTURE(WebApp, "an app fails while all its backends keep refusing connections") {
  apply(0, {added(instance(1))});
  for (int second = 100; second <= 125; second += 5) {
    facts.add({.app = "/web", .kind = FactKind::backends, .reason = Reason::connection_refused},
              time_at(second));
    CHECK(state(second) == (second < 125 ? "ok ok" : "failed connection_refused"));
  }
  CHECK(state(130) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "errors from before an app had instances do not fail it") {
  for (const int second : {0, 5, 10}) requests(second, 20, 20);
  apply(6, {added(instance(1))});
  CHECK(state(30) == "ok ok");
}

TEST_CASE_FIXTURE(WebApp, "a rare success does not end the outage of a route") {
  apply(0, {added(instance(1))});
  for (int second = 100; second < 200; second += 5) {
    requests(second, second % 15 == 0 ? 4 : 5, 5);
    if (second >= 110) CHECK(state(second) == "failed route_errors");
  }
  requests(200, 1, 5);
  CHECK(state(200) == "degraded route_errors");
}

TEST_CASE_FIXTURE(WebApp, "background errors do not prolong the fault of a route") {
  apply(0, {added(instance(1))});
  for (const int second : {90, 95, 100}) requests(second, 8, 8);
  for (int second = 105; second < 200; second += 5) {
    requests(second, second % 20 == 0 ? 1 : 0, 8);
    CHECK(state(second) == (second < 130 ? "degraded route_errors" : "ok ok"));
  }
}

TEST_CASE_FIXTURE(WebApp, "a dead route with few requests fails within 30 s") {
  apply(0, {added(instance(1))});
  for (const int second : {100, 105, 110, 120, 125}) requests(second, 1, 1);
  CHECK(state(125) == "failed route_errors");
}

TEST_CASE_FIXTURE(WebApp, "only their own cause replaces the errors of a route") {
  apply(0, {added(instance(1))});
  edge_nodes = {edge_node("10.0.0.9")};
  for (const int second : {105, 110, 115}) requests(second, 10, 20);
  const auto state_with = [this](Reason reason, const char* node, const char* route) {
    repeat(100, 115, {"/web", FactKind::unserved, node, {}, route, {}, 0, 0, reason});
    return state(115);
  };
  SUBCASE("another edge node is down") {
    CHECK(state_with(Reason::edge, "10.0.0.8", "example.org") == "degraded route_errors");
  }
  SUBCASE("another route is rejected") {
    CHECK(state_with(Reason::route_rejected, "10.0.0.9", "example.com") == "failed route_errors");
  }
  SUBCASE("this route is rejected") {
    CHECK(state_with(Reason::route_rejected, "10.0.0.9", "example.org") == "failed route_rejected");
  }
}

TEST_CASE_FIXTURE(WebApp, "failing clients reveal an outage that began before the daemon") {
  bool has_restarted = false;
  SUBCASE("a new app may start slowly") {}
  SUBCASE("the daemon has restarted") {
    tracker = {};
    has_restarted = true;
  }
  apply(0, {added(instance(1, Health::pending))});
  refuse(5, 60);
  CHECK(health(60).status.has_failed() == has_restarted);
  CHECK(has_outage(60) == has_restarted);
}

TEST_CASE_FIXTURE(WebApp, "deployments that stop all tasks first are no flapping") {
  apply(0, {added(instance(60))});
  for (const int start : {100, 140}) {
    Task starting = instance(start, Health::unchecked);
    starting.health_by_marathon = Health::unhealthy;
    apply(start, {removed(instance(start - 40)), added(starting)});
    refuse(start, start + 20);
    CHECK(state(start + 20) == "inactive unhealthy");
    apply(start + 20, {changed(starting, instance(start))});
    CHECK(state(start + 21) == "ok ok");
  }
}

TEST_CASE_FIXTURE(WebApp, "a passed check ends a crash loop's outage only for a new release") {
  const auto launch = [](const std::string& number) {
    Task made = instance(1);
    made.id = TaskId{"web.instance-5f1c2a3e-7b1d-11ee-b962-0242ac120002._app." + number};
    return made;
  };
  for (const int second : {10, 20, 30}) crash(second);
  apply(40, {added(launch("4"))});
  CHECK(has_outage(44));
  SUBCASE("the task keeps running") {
    CHECK_FALSE(has_outage(55));
  }
  SUBCASE("a deployment replaces it") {
    apply(45, {removed(launch("4")), added(launch("1"))});
    CHECK_FALSE(has_outage(45));
  }
}

TEST_CASE_FIXTURE(WebApp, "callers of a retired VIP only degrade an app that has kept another") {
  const VipLabel kept = named("kept.marathon", 80);
  const Task old = task("web.1", {kept, named("web.marathon", 80)}, {"10.0.0.1:80"});
  apply(0, {added(old)});
  apply(100, {removed(old)});
  apply(101, {added(task("web.2", {kept}, {"10.0.0.1:80"}))});
  refuse(105, 115);
  CHECK(state(115) == "degraded vip_removed");
}

TEST_CASE_FIXTURE(WebApp, "a closed service port fails only an app without a VIP") {
  apply(0, {added(instance(1))});
  repeat(100, 115,
         {"/web", FactKind::unserved, "n", {}, ":8123", {}, 0, 0, Reason::route_rejected});
  CHECK(state(115) == "degraded route_rejected");
  apply(116, {added(task("web.2", {}, {"10.0.0.1:80"})), removed(instance(1))});
  CHECK(state(116) == "failed route_rejected");
}

TEST_CASE_FIXTURE(WebApp,
                  "the short gaps of a slow crash loop are an outage only if clients fail") {
  for (const int start : {0, 40, 80, 120}) {
    apply(start, {added(instance(start, Health::unchecked))});
    CHECK_FALSE(has_outage(start + 10));
    apply(start + 35, {removed(instance(start, Health::unchecked))});
    facts.add({.app = "/web", .kind = FactKind::task_failures, .failed = 1}, time_at(start + 35));
    CHECK_FALSE(has_outage(start + 39));
  }
  CHECK(state(159) == "failed crash_loop");
  CHECK(has_outage(185));
  refuse(160, 160);
  CHECK(has_outage(160));
}

TEST_CASE_FIXTURE(WebApp, "the errors of a route are obsolete after a recovery, unless it flaps") {
  const Task sick = instance(1, Health::unhealthy);
  const auto is_obsolete_now = [this] {
    return is_obsolete(tracker.apps().at("/web"), facts.list().at(0));
  };
  apply(0, {added(instance(1))});
  for (const int start : {100, 130}) {
    apply(start, {changed(instance(1), sick)});
    for (const int second : {start, start + 10}) requests(second, 20, 20);
    CHECK_FALSE(is_obsolete_now());
    apply(start + 10, {changed(sick, instance(1))});
    CHECK(is_obsolete_now() == (start == 100));
  }
}

TEST_CASE("the problem of an empty VIP has the age of the outage") {
  HealthReport report;
  check_vip_outages({{"a:80", time_at(50)}, {"b:80", time_at(26)}}, report);
  HealthTracker tracker;
  tracker.update(report.findings, time_at(100));
  CHECK(tracker.problems().at(0).since == time_at(26));
}

}  // namespace
}  // namespace muster::daemon
