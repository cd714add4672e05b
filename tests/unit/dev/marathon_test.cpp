#include <set>
#include <string>
#include <vector>

#include <boost/json/parse.hpp>
#include <doctest/doctest.h>

#include "dev/marathon/marathon_api.hpp"
#include "dev/marathon/marathon_json.hpp"
#include "tests/unit/dev/marathon_driver.hpp"

namespace json = boost::json;
using namespace muster::dev;
using namespace muster::testing;

namespace {

constexpr const char* kChecked = R"({"id": "/shop/web", "cmd": "x", "instances": 1,
  "healthChecks": [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 10,
                    "intervalSeconds": 20, "maxConsecutiveFailures": 2}]})";

using Types = std::vector<std::string>;

json::object first_result(const MarathonDriver& driver) {
  const json::value apps = json::parse(marathon_apps(driver.marathon, true));
  return apps.at("apps").at(0).at("tasks").at(0).at("healthCheckResults").at(0).as_object();
}

}  // namespace

TEST_CASE("a new app is deployed once its task runs and its check has passed") {
  MarathonDriver driver;
  driver.add(kChecked);
  CHECK(driver.event_types() == Types{"deployment_info", "add_health_check_event",
                                      "deployment_step_success", "deployment_info",
                                      "group_change_success", "instance_changed_event"});
  const TaskRef task = driver.run("/shop/web");
  CHECK(driver.event_types() == Types{"instance_changed_event", "status_update_event",
                                      "instance_changed_event", "status_update_event",
                                      "instance_changed_event"});
  CHECK_FALSE(driver.healthy(task));
  CHECK(driver.marathon.due_checks(driver.now).empty());
  driver.advance(5);  // the first check runs within 5 s, regardless of the interval
  const auto jobs = driver.marathon.due_checks(driver.now);
  REQUIRE(jobs.size() == 1);
  CHECK(jobs[0].task.task_id == task.task_id);
  CHECK(driver.marathon.due_checks(driver.now).empty());
  driver.marathon.record_result(jobs[0], std::nullopt, driver.now);
  CHECK(driver.event_types() == Types{"instance_health_changed_event",
                                      "health_status_changed_event", "deployment_step_success",
                                      "deployment_success"});
  CHECK(driver.healthy(task) == true);
  driver.advance(19);
  CHECK(driver.marathon.due_checks(driver.now).empty());
  driver.advance(1);
  CHECK(driver.marathon.due_checks(driver.now).size() == 1);
}

TEST_CASE("failures in the grace period leave an empty result, and later ones kill the task") {
  MarathonDriver driver;
  driver.add(kChecked);
  const TaskRef task = driver.run("/shop/web");
  const CheckJob job{.task = task};
  driver.event_types();
  driver.advance(5);
  driver.marathon.record_result(job, "503 Service Unavailable", driver.now);
  // Marathon reports the instance as unhealthy here, although no failure has been counted.
  CHECK(driver.event_types() == Types{"instance_health_changed_event"});
  json::object result = first_result(driver);
  CHECK(result.at("alive") == false);
  CHECK(result.at("consecutiveFailures") == 0);
  CHECK_FALSE(result.contains("lastFailure"));

  driver.advance(10);
  driver.marathon.record_result(job, "503 Service Unavailable", driver.now);
  CHECK(driver.event_types() == Types{"failed_health_check_event"});
  driver.marathon.record_result(job, "503 Service Unavailable", driver.now);
  driver.event_types();
  CHECK(driver.kills().empty());
  driver.marathon.record_result(job, "no answer", driver.now);  // maxConsecutiveFailures + 1
  CHECK(driver.kills() == Types{task.task_id});
  CHECK(driver.event_types() ==
        Types{"failed_health_check_event", "unhealthy_instance_kill_event"});
  CHECK(driver.last_event.contains(R"("reason":"503 Service Unavailable")"));
  result = first_result(driver);
  CHECK(result.at("consecutiveFailures") == 3);
  CHECK(result.at("lastFailureCause") == "no answer");
  CHECK_FALSE(result.contains("firstSuccess"));
}

TEST_CASE("a new leader discards results, checks within 5 s, and grants no new grace period") {
  MarathonDriver driver;
  driver.add(kChecked);
  const TaskRef task = driver.run("/shop/web");
  const CheckJob job{.task = task};
  driver.marathon.record_result(job, std::nullopt, driver.now);
  driver.advance(100);
  driver.marathon.due_checks(driver.now);
  driver.marathon.elect(driver.now);
  CHECK_FALSE(driver.healthy(task));
  CHECK(json::parse(marathon_apps(driver.marathon, true))
            .at("apps")
            .at(0)
            .at("tasks")
            .at(0)
            .at("healthCheckResults")
            .as_array()
            .empty());
  driver.advance(5);
  CHECK(driver.marathon.due_checks(driver.now).size() == 1);
  driver.marathon.record_result(job, "gone", driver.now);
  CHECK(first_result(driver).at("consecutiveFailures") == 1);
}

TEST_CASE("a replacement task inherits its instance's ID and check results") {
  MarathonDriver driver;
  driver.add(kChecked);
  const TaskRef first = driver.run("/shop/web");
  driver.marathon.record_result({.task = first}, std::nullopt, driver.now);
  driver.advance(1);
  driver.update(first, MesosState::failed);
  const json::value after_failure = json::parse(marathon_apps(driver.marathon, true));
  const json::object& task = after_failure.at("apps").at(0).at("tasks").at(0).as_object();
  CHECK(task.at("state") == "TASK_FAILED");
  CHECK(task.at("ports").as_array().empty());
  CHECK_FALSE(task.contains("startedAt"));
  CHECK_FALSE(task.contains("version"));
  const TaskRef second = driver.run("/shop/web");
  CHECK(second.instance_id == first.instance_id);
  CHECK(first_result(driver).at("alive") == true);  // inherited
  CHECK_FALSE(driver.healthy(second));              // ignores inherited results
  // A late result for the previous task is ignored.
  driver.marathon.record_result({.task = first}, "late", driver.now);
  CHECK(first_result(driver).at("consecutiveFailures") == 0);
}

TEST_CASE("scaling creates an app version with its own check schedule") {
  MarathonDriver driver;
  driver.add(kChecked);
  driver.run("/shop/web");
  driver.advance(7);
  CHECK(driver.marathon.due_checks(driver.now).size() == 1);
  driver.send("PUT", "/v2/apps/shop/web?force=true", R"({"instances": 2})");
  CHECK(driver.marathon.find_app("/shop/web")->app().version == marathon_time(driver.now));
  const TaskRef second = driver.run("/shop/web");
  driver.advance(5);
  const auto jobs = driver.marathon.due_checks(driver.now);
  REQUIRE(jobs.size() == 1);
  CHECK(jobs[0].task.task_id == second.task_id);
}

TEST_CASE("a deleted app disappears at once, and its deployment ends with its last task") {
  MarathonDriver driver;
  driver.add(kChecked);
  const TaskRef task = driver.run("/shop/web");
  driver.event_types();
  CHECK(driver.send("DELETE", "/v2/apps/shop/web?force=true").status == 200);
  CHECK(driver.send("GET", "/v2/apps/shop/web").status == 404);
  CHECK(driver.kills() == Types{task.task_id});
  CHECK(driver.event_types() == Types{"deployment_failed", "deployment_info",
                                      "remove_health_check_event", "group_change_success",
                                      "instance_changed_event"});
  driver.advance(60);
  CHECK(driver.marathon.due_checks(driver.now).empty());
  driver.update(task, MesosState::killed);
  CHECK(driver.event_types() == Types{"status_update_event", "instance_changed_event",
                                      "app_terminated_event", "deployment_step_success",
                                      "deployment_success"});
  driver.advance(1);
  CHECK(driver.marathon.apps().empty());
}

TEST_CASE("unique service ports are assigned starting at 10000") {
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

TEST_CASE("the emulator serves Marathon's API routes, event filters and authentication") {
  MarathonDriver driver;
  driver.add(kChecked);
  driver.run("/shop/web");
  MarathonIdentity identity{.framework_id = "F-0000", .leader = "h:8080", .credentials = ""};
  const auto get = [&](const std::string& target, std::optional<std::string> accept = {},
                       std::optional<std::string> authorization = {}) {
    return marathon_response({.method = "GET",
                              .target = target,
                              .content_type = {},
                              .accept = std::move(accept),
                              .body = "",
                              .authorization = std::move(authorization)},
                             driver.marathon, identity, driver.now);
  };
  CHECK(get("/ping").body == "pong\n");
  CHECK(json::parse(get("/v2/leader").body).at("leader") == "h:8080");
  CHECK(json::parse(get("/v2/info").body).at("frameworkId") == "F-0000");
  CHECK(!get("/v2/apps").body.contains("\"tasks\""));
  CHECK(get("/v2/apps?embed=apps.tasks").body.contains("\"tasks\""));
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
  CHECK(get("/v2/events", "text/event-stream, */*").status ==
        405);  // the Accept header must match exactly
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
