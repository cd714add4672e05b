#include <boost/json/parse.hpp>
#include <doctest/doctest.h>

#include "dev/marathon/marathon_json.hpp"
#include "tests/unit/dev/marathon_driver.hpp"

// Covers the changes and the timing that no recorded history contains.

namespace json = boost::json;
using namespace muster::dev;
using namespace muster::testing;

namespace {

using Ids = std::vector<std::string>;

json::value get(MarathonDriver& driver, const std::string& target) {
  return json::parse(driver.send("GET", target).body);
}

std::string deployment_url(MarathonDriver& driver) {
  return "/v2/deployments/" +
         std::string{get(driver, "/v2/deployments").at(0).at("id").as_string()};
}

/// Deploys /web with one running task. `fields` are further members of its definition.
TaskRef run_web(MarathonDriver& driver, const std::string& fields = R"("mem": 32)") {
  driver.add(R"({"id": "/web", "cmd": "x", )" + fields + "}");
  return driver.run("/web");
}

}  // namespace

TEST_CASE("a deployment is announced 20 ms before its definition is readable") {
  MarathonDriver driver;
  run_web(driver);
  driver.event_types();
  REQUIRE(driver.marathon.scale("/web", 2, {.now = driver.now}).has_value());
  CHECK(driver.event_types() == Ids{"deployment_info"});
  const auto instances_after = [&driver](WallTime milliseconds) {
    driver.marathon.advance(driver.now + milliseconds * 1'000'000);
    return json::parse(marathon_apps(driver.marathon, false)).at_pointer("/apps/0/instances");
  };
  CHECK(instances_after(19) == 1);
  CHECK(instances_after(20) == 2);
  CHECK(driver.event_types().front() == "group_change_success");
}

TEST_CASE("invalid changes are refused and change nothing") {
  MarathonDriver driver;
  run_web(driver);
  const json::value before = get(driver, "/v2/apps");
  struct Case {
    const char* method;
    const char* target;
    const char* body;
    int status;
  };
  const char* const pod =
      R"({"id": "/web", "containers": [{"name": "a", "resources": {"cpus": 1, "mem": 32}, "exec": {"command": {"shell": "x"}}}]})";
  const Case cases[] = {
      {"POST", "/v2/apps", "{", 400},
      {"PUT", "/v2/apps/web", "[]", 400},
      {"POST", "/v2/apps", R"({"cmd": "x"})", 422},
      {"PUT", "/v2/apps/web", R"({"instances": -1})", 422},
      {"PUT", "/v2/apps/web", R"({"upgradeStrategy": {"minimumHealthCapacity": 2}})", 422},
      {"PUT", "/v2/apps/web", R"({"apps": [{"id": "/other", "cmd": "x"}]})", 422},
      {"POST", "/v2/apps", R"({"id": "/no-command"})", 422},
      {"POST", "/v2/apps", R"({"id": "/empty-command", "cmd": ""})", 422},
      {"POST", "/v2/apps", pod, 422},
      {"POST", "/v2/apps", R"({"id": "/web", "cmd": "y"})", 409},
      {"PUT", "/v2/pods/web", pod, 409},
      {"DELETE", "/v2/pods/web", "", 404},
      {"DELETE", "/v2/apps/other", "", 404},
      {"POST", "/v2/apps/other/restart", "", 404},
      {"DELETE", "/v2/deployments/unknown", "", 404},
      {"DELETE", "/v2/deployments/unknown?force=true", "", 404},
      {"DELETE", "/v2/leader?seconds=soon", "", 400},
      {"POST", "/v2/groups", "{}", 405},
  };
  for (const Case& test : cases) {
    INFO(std::string{test.target}, " ", std::string{test.body});
    CHECK(driver.send(test.method, test.target, test.body).status == test.status);
  }
  CHECK(get(driver, "/v2/apps") == before);
  CHECK(driver.marathon.has_leader());
}

TEST_CASE("an update keeps omitted fields and service ports, unless partialUpdate is false") {
  MarathonDriver driver;
  run_web(driver, R"("labels": {"a": "b"}, "ports": [0])");
  const json::value before = get(driver, "/v2/apps/web");
  CHECK(driver.send("PUT", "/v2/apps/web", R"({"cmd": "x"})").status == 200);
  CHECK(get(driver, "/v2/apps/web") == before);  // an equal definition deploys nothing

  driver.send("PUT", "/v2/apps/web", R"({"args": ["y"]})");
  const json::value app = get(driver, "/v2/apps/web").at("app");
  CHECK(app.at_pointer("/args/0") == "y");
  CHECK(app.at_pointer("/labels/a") == "b");
  CHECK(app.at_pointer("/portDefinitions/0/port") == 10000);
  CHECK(driver.send("DELETE", "/v2/apps/web").status == 409);
  CHECK(driver.send("POST", "/v2/apps/web/restart").status == 409);

  driver.send("PUT", "/v2/apps/web?force=true&partialUpdate=false", R"({"cmd": "z"})");
  CHECK(get(driver, "/v2/apps/web").at_pointer("/app/labels").as_object().empty());
}

TEST_CASE("boolean parameters ignore case") {
  MarathonDriver driver;
  driver.add(R"({"id": "/web", "cmd": "x", "labels": {"a": "b"}})");
  CHECK(driver.send("PUT", "/v2/apps/web?force=False", R"({"cmd": "y"})").status == 409);
  CHECK(
      driver.send("PUT", "/v2/apps/web?force=True&partialUpdate=False", R"({"cmd": "y"})").status ==
      200);
  CHECK(driver.marathon.find_app("/web")->app().labels.empty());
}

TEST_CASE("killing with scale=true stops the listed task and starts no replacement") {
  MarathonDriver driver;
  const TaskRef oldest = run_web(driver, R"("instances": 2)");
  driver.run("/web");
  driver.advance(1);
  const std::string body = R"({"ids": [")" + oldest.task_id + R"("]})";
  REQUIRE(driver.send("POST", "/v2/tasks/delete?scale=true", body).status == 200);
  driver.advance(1);
  CHECK(driver.kills() == Ids{oldest.task_id});
  CHECK(driver.marathon.find_app("/web")->app().instances == 1);
}

TEST_CASE("unsupported requests say so and change nothing") {
  MarathonDriver driver;
  const TaskRef task = run_web(driver);
  const json::value before = get(driver, "/v2/apps");
  const auto check_refusal = [](const ApiResponse& response, int status) {
    CHECK(response.status == status);
    CHECK_MESSAGE(response.body.contains("does not support"), response.body);
  };
  for (const std::string filter : {"id", "label", "cmd"}) {
    check_refusal(driver.send("GET", "/v2/apps?" + filter + "=other"), 400);
  }
  check_refusal(driver.send("DELETE", "/v2/apps/web/tasks"), 405);
  check_refusal(driver.send("DELETE", "/v2/apps/web/tasks/" + task.task_id), 405);
  check_refusal(driver.send("GET", "/v2/apps/web/versions"), 405);
  check_refusal(driver.send("GET", "/v2/apps/web/versions/2026-01-01T00:00:00.000Z"), 405);
  for (const char* body :
       {R"({"version": "2026-01-01T00:00:00.000Z"})",
        R"({"id": "/web", "cmd": null, "version": "2026-01-01T00:00:00.000Z"})"}) {
    check_refusal(driver.send("PUT", "/v2/apps/web", body), 422);
  }
  CHECK(driver.send("GET", "/v2/apps/other/versions").status == 404);
  CHECK(get(driver, "/v2/apps") == before);
}

TEST_CASE("an app from a file can be scaled although Marathon would reject it") {
  MarathonDriver driver;
  driver.add(R"({"id": "/w"})");
  CHECK(driver.send("PUT", "/v2/apps/w?force=true", R"({"id": "/w", "instances": 2})").status ==
        200);
  CHECK(driver.instances("/w").size() == 2);
  CHECK(driver.send("PUT", "/v2/apps/w?force=true&partialUpdate=false", R"({"instances": 3})")
            .status == 422);
}

TEST_CASE("an app cannot have the ID of a group") {
  MarathonDriver driver;
  const auto create = [&driver](const std::string& id) {
    return driver.send("PUT", "/v2/apps" + id, R"({"cmd": "x"})").status;
  };
  REQUIRE(create("/shop/web") == 201);
  CHECK(create("/shop") == 422);
  CHECK(create("/shop/web/a/b") == 422);
  CHECK(create("/shop/web2") == 201);
  driver.send("DELETE", "/v2/apps/shop/web?force=true");
  CHECK(create("/shop/web/a") == 201);
}

TEST_CASE("the order of labels and variables is no change, but musterDev is") {
  MarathonDriver driver;
  run_web(driver, R"("labels": {"a": "1", "b": "2"}, "env": {"A": "1", "B": "2"})");
  driver.send("PUT", "/v2/apps/web",
              R"({"labels": {"b": "2", "a": "1"}, "env": {"B": "2", "A": "1"}})");
  CHECK(driver.instances("/web").size() == 1);
  driver.send("PUT", "/v2/apps/web", R"({"musterDev": {"discoveryInfo": false}})");
  CHECK(driver.instances("/web").size() == 2);
}

TEST_CASE("stand-ins replace the commands of apps that are deployed through the API") {
  MarathonDriver driver;
  const ApiRequest request{.method = "PUT",
                           .target = "/v2/apps/web",
                           .content_type = {},
                           .accept = {},
                           .body = R"({"cmd": "x"})"};
  const MarathonIdentity identity{
      .framework_id = "", .leader = "", .credentials = "", .stand_ins = true};
  CHECK(marathon_response(request, driver.marathon, identity, driver.now).status == 201);
  CHECK(driver.marathon.find_app("/web")->app().stand_in);
}

TEST_CASE("rolling back a scaling resets the version, but not lastConfigChangeAt") {
  MarathonDriver driver;
  run_web(driver);
  const json::string configured =
      get(driver, "/v2/apps/web").at_pointer("/app/version").as_string();
  driver.send("PUT", "/v2/apps/web", R"({"instances": 2})");
  CHECK(driver.send("DELETE", deployment_url(driver)).status == 200);
  const json::value app = get(driver, "/v2/apps/web").at("app");
  CHECK(app.at("version").as_string() < configured);
  CHECK(app.at_pointer("/versionInfo/lastConfigChangeAt") == configured);
  CHECK(app.at("deployments").as_array().empty());
  REQUIRE(driver.instances("/web").size() == 1);
  CHECK(driver.instances("/web")[0].is_in(MesosState::running));
}

TEST_CASE("rolling back an app's first deployment deletes the app") {
  MarathonDriver driver;
  driver.add(R"({"id": "/web", "cmd": "x"})");
  CHECK(driver.send("DELETE", deployment_url(driver)).status == 200);
  CHECK(driver.send("GET", "/v2/apps/web").status == 404);
  CHECK(driver.marathon.apps().empty());
}

TEST_CASE("a rollback first kills the tasks that fail a Mesos check") {
  MarathonDriver driver;
  const TaskRef good = run_web(driver, R"("healthChecks": [{"protocol": "MESOS_HTTP"}])");
  driver.update(good, MesosState::running, true);
  driver.send("PUT", "/v2/apps/web", R"({"cmd": "broken"})");
  const TaskRef bad = driver.run("/web");
  driver.send("DELETE", deployment_url(driver));
  CHECK(driver.kills() == Ids{bad.task_id});
}

TEST_CASE("an upgradeStrategy without room exceeds the capacity by one instance") {
  MarathonDriver driver;
  const TaskRef old = run_web(driver, R"("upgradeStrategy": {"maximumOverCapacity": 0})");
  driver.send("POST", "/v2/apps/web/restart");
  CHECK(driver.kills().empty());
  driver.run("/web");
  CHECK(driver.kills() == Ids{old.task_id});
}

TEST_CASE("the launch delay grows with each failure, has a limit and starts over") {
  MarathonDriver driver;
  TaskRef task = run_web(driver, R"("backoffFactor": 2, "maxLaunchDelaySeconds": 5)");
  const auto delay_after = [&](MesosState end) {
    driver.update(task, end);
    const WallTime delay = driver.marathon.find_instance(task)->launch_after - driver.now;
    const int seconds = std::max(static_cast<int>(delay / 1'000'000'000), 0);
    driver.advance(seconds);
    task = driver.run("/web");
    return seconds;
  };
  for (const int expected : {1, 2, 4, 5}) CHECK(delay_after(MesosState::failed) == expected);
  CHECK(delay_after(MesosState::killed) == 0);
  driver.advance(60);
  CHECK(delay_after(MesosState::finished) == 1);
}

TEST_CASE("a nonzero unreachableStrategy waits for a reconciliation") {
  MarathonDriver driver;
  const TaskRef old = run_web(
      driver,
      R"("unreachableStrategy": {"inactiveAfterSeconds": 60, "expungeAfterSeconds": 3600})");
  driver.advance(14);  // the first reconciliation
  driver.update(old, MesosState::unreachable);
  driver.advance(599);
  CHECK(driver.instances("/web").size() == 1);
  driver.advance(1);
  const TaskRef replacement = driver.run("/web");
  driver.update(old, MesosState::running);
  CHECK(driver.kills() == Ids{replacement.task_id});  // YOUNGEST_FIRST
}

TEST_CASE("without a leader, nothing is launched or killed") {
  MarathonDriver driver;
  const TaskRef old = run_web(driver);
  driver.send("POST", "/v2/apps/web/restart");
  driver.kills();
  CHECK(driver.send("DELETE", "/v2/leader?seconds=30").status == 200);
  driver.run("/web");
  driver.advance(30);
  CHECK(driver.kills().empty());
  CHECK(driver.event_types().empty());
  driver.marathon.elect(driver.now);
  CHECK(driver.kills() == Ids{old.task_id});
}

TEST_CASE("pods are created, read and deleted through /v2/pods") {
  MarathonDriver driver;
  CHECK(
      driver
          .send(
              "POST", "/v2/pods",
              R"({"id": "/shop", "containers": [{"name": "a", "resources": {"cpus": 1, "mem": 32}, "exec": {"command": {"shell": "x"}}}]})")
          .status == 201);
  CHECK(get(driver, "/v2/pods").at_pointer("/0/containers/0/name") == "a");
  CHECK(get(driver, "/v2/deployments").at_pointer("/0/affectedPods/0") == "/shop");
  CHECK(get(driver, "/v2/apps").at("apps").as_array().empty());
  CHECK(driver.send("DELETE", "/v2/pods/shop").status == 409);
  CHECK(driver.send("DELETE", "/v2/pods/shop?force=true").status == 202);
  CHECK(driver.send("GET", "/v2/pods/shop").status == 404);
}
