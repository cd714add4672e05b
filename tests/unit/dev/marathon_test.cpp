#include <set>
#include <string>
#include <vector>

#include <boost/json/parse.hpp>
#include <doctest/doctest.h>

#include "dev/marathon/marathon_api.hpp"
#include "dev/marathon/marathon_json.hpp"
#include "tests/unit/dev/marathon_life.hpp"

namespace json = boost::json;
using namespace muster::dev;
using namespace muster::testing;

namespace {

constexpr const char* kChecked = R"({"id": "/shop/web", "cmd": "x", "instances": 1,
  "healthChecks": [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 10,
                    "intervalSeconds": 20, "maxConsecutiveFailures": 2}]})";

using Types = std::vector<std::string>;

json::object first_result(const MarathonLife& life) {
  const json::value apps = json::parse(marathon_apps(life.marathon, true));
  return apps.at("apps").at(0).at("tasks").at(0).at("healthCheckResults").at(0).as_object();
}

}  // namespace

TEST_CASE("a new app is deployed once its task runs and its check has passed") {
  MarathonLife life;
  life.add(kChecked);
  CHECK(life.types() == Types{"deployment_info", "add_health_check_event", "group_change_success",
                              "deployment_step_success", "deployment_info"});
  const std::string task = life.run("/shop/web", 1);
  CHECK(life.types() == Types{"instance_changed_event", "instance_changed_event",
                              "status_update_event", "instance_changed_event",
                              "status_update_event", "instance_changed_event"});
  CHECK_FALSE(life.marathon.healthy(task));
  CHECK(life.marathon.due(life.now).empty());
  life.pass(5);  // its first round, however long the interval
  const auto jobs = life.marathon.due(life.now);
  REQUIRE(jobs.size() == 1);
  CHECK(jobs[0].task_id == task);
  CHECK(life.marathon.due(life.now).empty());
  CHECK_FALSE(life.marathon.result(jobs[0], std::nullopt, life.now));
  CHECK(life.types() == Types{"instance_health_changed_event", "health_status_changed_event",
                              "deployment_step_success", "deployment_success"});
  CHECK(life.marathon.healthy(task) == true);
  life.pass(19);
  CHECK(life.marathon.due(life.now).empty());
  life.pass(1);
  CHECK(life.marathon.due(life.now).size() == 1);
}

TEST_CASE("failures of the grace period leave an empty result, later ones lead to a kill") {
  MarathonLife life;
  life.add(kChecked);
  const std::string task = life.run("/shop/web", 1);
  const Marathon::Job job{.app_id = "/shop/web", .task_id = task, .check = 0};
  life.types();
  life.pass(5);
  CHECK_FALSE(life.marathon.result(job, "503 Service Unavailable", life.now));
  // Marathon says "not healthy" here, though no check has counted as failed.
  CHECK(life.types() == Types{"instance_health_changed_event"});
  json::object result = first_result(life);
  CHECK(result.at("alive") == false);
  CHECK(result.at("consecutiveFailures") == 0);
  CHECK_FALSE(result.contains("lastFailure"));

  life.pass(10);
  CHECK_FALSE(life.marathon.result(job, "503 Service Unavailable", life.now));
  CHECK(life.types() == Types{"failed_health_check_event"});
  CHECK_FALSE(life.marathon.result(job, "503 Service Unavailable", life.now));
  life.types();
  CHECK(life.marathon.result(job, "no answer", life.now));  // maxConsecutiveFailures + 1
  CHECK(life.types() == Types{"failed_health_check_event", "unhealthy_instance_kill_event"});
  CHECK(life.last.find(R"("reason":"503 Service Unavailable")") != std::string::npos);
  result = first_result(life);
  CHECK(result.at("consecutiveFailures") == 3);
  CHECK(result.at("lastFailureCause") == "no answer");
  CHECK_FALSE(result.contains("firstSuccess"));
}

TEST_CASE("another leader knows no result, asks within 5 s, and forgives nothing") {
  MarathonLife life;
  life.add(kChecked);
  const std::string task = life.run("/shop/web", 1);
  const Marathon::Job job{.app_id = "/shop/web", .task_id = task, .check = 0};
  life.marathon.result(job, std::nullopt, life.now);
  life.pass(100);
  life.marathon.due(life.now);
  life.marathon.lose_results(life.now);
  CHECK_FALSE(life.marathon.healthy(task));
  CHECK(json::parse(marathon_apps(life.marathon, true))
            .at("apps")
            .at(0)
            .at("tasks")
            .at(0)
            .at("healthCheckResults")
            .as_array()
            .empty());
  life.pass(5);
  CHECK(life.marathon.due(life.now).size() == 1);
  life.marathon.result(job, "gone", life.now);
  CHECK(first_result(life).at("consecutiveFailures") == 1);
}

TEST_CASE("a replacement has its instance's id, and its results until the next round") {
  MarathonLife life;
  life.add(kChecked);
  const std::string first = life.run("/shop/web", 1);
  life.marathon.result({.app_id = "/shop/web", .task_id = first, .check = 0}, std::nullopt,
                       life.now);
  life.pass(1);
  life.update(first, MesosState::failed);
  const json::value over = json::parse(marathon_apps(life.marathon, true));
  const json::object& task = over.at("apps").at(0).at("tasks").at(0).as_object();
  CHECK(task.at("state") == "TASK_FAILED");
  CHECK(task.at("ports").as_array().empty());
  CHECK_FALSE(task.contains("startedAt"));
  CHECK_FALSE(task.contains("version"));
  const std::string second = life.run("/shop/web", 2);
  CHECK(instance_id(second) == instance_id(first));
  CHECK(first_result(life).at("alive") == true);  // the former task's
  CHECK_FALSE(life.marathon.healthy(second));     // who knows better
  // What comes late of the former task is nobody's.
  CHECK_FALSE(life.marathon.result({.app_id = "/shop/web", .task_id = first, .check = 0}, "late",
                                   life.now));
  CHECK(first_result(life).at("consecutiveFailures") == 0);
}

TEST_CASE("a scaled app has a new version, checked from its own beginning") {
  MarathonLife life;
  life.add(kChecked);
  life.run("/shop/web", 1);
  life.pass(7);
  CHECK(life.marathon.due(life.now).size() == 1);
  const std::string version = life.marathon.scale("/shop/web", 2, life.now);
  CHECK(version == marathon_time(life.now));
  CHECK(life.marathon.scale("/shop/web", 2, life.now) == version);
  const std::string second = life.run("/shop/web", 1, "5a8baa1c-e5f3-41f1-a6b8-02fc00000002");
  life.pass(5);
  const auto jobs = life.marathon.due(life.now);
  REQUIRE(jobs.size() == 1);
  CHECK(jobs[0].task_id == second);
}

TEST_CASE("a removed app is there until its last instance has ended") {
  MarathonLife life;
  life.add(kChecked);
  const std::string task = life.run("/shop/web", 1);
  life.types();
  life.marathon.remove("/shop/web", life.now);
  CHECK(life.types() == Types{"deployment_failed", "deployment_info", "remove_health_check_event",
                              "group_change_success"});
  life.pass(60);
  CHECK(life.marathon.due(life.now).empty());
  life.update(task, MesosState::killed);
  life.types();
  CHECK(life.marathon.apps().size() == 1);
  life.marathon.expunge(task, life.now);
  CHECK(life.types() ==
        Types{"app_terminated_event", "deployment_step_success", "deployment_success"});
  CHECK(life.marathon.apps().empty());
  life.update(task, MesosState::killed);  // nobody's
  life.add(kChecked);
  life.marathon.remove("/shop/web", life.now);  // without instances it goes at once
  CHECK(life.marathon.apps().empty());
}

TEST_CASE("service ports are given out from 10000 on, each once") {
  std::vector<App> apps = parse_apps(R"([
    {"id": "/a", "cmd": "x", "ports": [0, 10001, 0]},
    {"id": "/b", "cmd": "x", "networks": [{"mode": "container/bridge"}], "container": {
      "portMappings": [{"containerPort": 80}, {"containerPort": 81, "servicePort": 10002}]}}])")
                              ->apps;
  assign_service_ports(apps);
  CHECK(apps[0].ports[0].service_port == 10000);
  CHECK(apps[0].ports[1].service_port == 10001);
  CHECK(apps[0].ports[2].service_port == 10003);
  CHECK(apps[1].ports[0].service_port == 10004);
  CHECK(apps[1].ports[1].service_port == 10002);
}

TEST_CASE("Marathon answers as its API does") {
  MarathonLife life;
  life.add(kChecked);
  life.run("/shop/web", 1);
  MarathonIdentity identity{.framework_id = "F-0000", .leader = "h:8080", .credentials = ""};
  const auto get = [&](const std::string& target, std::optional<std::string> accept = {},
                       std::optional<std::string> authorization = {}) {
    return marathon_answer({.method = "GET",
                            .target = target,
                            .content_type = {},
                            .accept = std::move(accept),
                            .body = "",
                            .authorization = std::move(authorization)},
                           life.marathon, identity);
  };
  CHECK(get("/ping").body == "pong\n");
  CHECK(json::parse(get("/v2/leader").body).at("leader") == "h:8080");
  CHECK(json::parse(get("/v2/info").body).at("frameworkId") == "F-0000");
  CHECK(get("/v2/apps").body.find("\"tasks\"") == std::string::npos);
  CHECK(get("/v2/apps?embed=apps.tasks").body.find("\"tasks\"") != std::string::npos);
  CHECK(json::parse(get("/v2/apps//shop/web?embed=app.tasks").body)
            .at("app")
            .at("tasks")
            .as_array()
            .size() == 1);
  CHECK(json::parse(get("/v2/apps/shop/web/tasks").body)
            .at("tasks")
            .at(0)
            .at("servicePorts")
            .as_array()
            .size() == 1);
  CHECK(get("/v2/apps/shop").status == 404);
  CHECK(json::parse(get("/v2/apps/shop").body).at("message") == "App '/shop' does not exist");

  CHECK(get("/v2/events").status == 405);
  CHECK(get("/v2/events", "text/event-stream, */*").status == 405);  // exactly
  const ApiResponse all = get("/v2/events", "text/event-stream");
  REQUIRE(all.stream);
  CHECK(all.wants("event: a\r\ndata: {}\r\n\r\n"));
  const ApiResponse some = get("/v2/events?event_type=a&event_type=b%5Fc", "text/event-stream");
  CHECK(some.wants("event: a\r\ndata: {}\r\n\r\n"));
  CHECK(some.wants("event: b_c\r\ndata: {}\r\n\r\n"));
  CHECK_FALSE(some.wants("event: ab\r\ndata: {}\r\n\r\n"));

  identity.credentials = "ann:secret";
  CHECK(get("/ping").status == 401);
  CHECK(get("/v2/events", "text/event-stream").status == 401);
  CHECK(get("/ping", {}, "Basic YW5uOndyb25n").status == 401);
  CHECK(get("/ping", {}, "Basic YW5uOnNlY3JldA==").status == 200);
}
