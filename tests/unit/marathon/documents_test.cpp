#include "marathon/core/documents.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "marathon/core/timestamp.hpp"

using namespace muster;
using namespace muster::marathon;

namespace {

App app(const std::string& members) {
  const auto read = parse_app(R"({"app":{"id":"/a",)" + members + "}}");
  REQUIRE(read.has_value());
  REQUIRE(read->list.size() == 1);
  return read->list.front();
}

/// The results of the one task that has `members`.
std::vector<CheckResult> results(const std::string& members) {
  const App read = app(R"("tasks":[{"id":"t",)" + members + "}]");
  REQUIRE(read.tasks.size() == 1);
  return read.tasks.front().results;
}

std::string shown(const std::vector<Port>& ports) {
  std::string out;
  for (const Port port : ports) out += std::to_string(port.number()) + " ";
  return out;
}

}  // namespace

TEST_SUITE_BEGIN("marathon/core/documents");

TEST_CASE("times are read with any number of decimals") {
  CHECK(parse_timestamp("1970-01-01T00:00:00.000Z") == 0);
  CHECK(parse_timestamp("2016-10-13T13:31:39.067Z") == 1'476'365'499'067);
  CHECK(parse_timestamp("2016-10-13T13:31:39Z") == 1'476'365'499'000);
  CHECK(parse_timestamp("2016-10-13T13:31:39.1Z") == 1'476'365'499'100);
  CHECK(parse_timestamp("2016-10-13T13:31:39.06Z") == 1'476'365'499'060);
  CHECK(parse_timestamp("2016-10-13T13:31:39.067999999Z") == 1'476'365'499'067);
  for (const char* bad :
       {"", "Z", "2016-10-13", "2016-10-13T13:31:39", "2016-10-13T13:31:39.Z",
        "2016-13-13T13:31:39Z", "2016-02-30T13:31:39Z", "2016-10-13T24:31:39Z",
        "2016-10-13T13:60:39Z", "2016-10-13T13:31:39.0670000000Z", "2016-10-13T13:31:39.0x7Z",
        "2016-10-13 13:31:39Z", "x016-10-13T13:31:39Z", "2016-10-13T13:31:39+01:00Z"}) {
    CAPTURE(bad);
    CHECK(parse_timestamp(bad) == 0);
  }
}

TEST_CASE("/v2/info identifies the server's framework") {
  const auto info = parse_info(
      R"({"name":"marathon","version":"1.4.8","elected":true,"leader":"h:8080","frameworkId":"F-0000"})");
  REQUIRE(info.has_value());
  CHECK(info->framework.str() == "F-0000");
  CHECK(info->version == "1.4.8");
  CHECK(info->is_leader);
  CHECK(parse_info(R"({"version":"1.4.8","frameworkId":null})")->framework.empty());
  CHECK_FALSE(parse_info(R"({"version":"1.4.8","elected":false,"frameworkId":"F"})")->is_leader);
  CHECK(parse_info("<html>").error() == ParseError::not_json);
  CHECK(parse_info("[]").error() == ParseError::not_json);
  CHECK(parse_info(R"({"message":"x"})").error() == ParseError::unexpected_shape);
}

TEST_CASE("service ports are read in order for each version and network mode") {
  struct Row {
    const char* members;
    const char* ports;
  };
  const Row rows[] = {
      {R"("portDefinitions":[{"port":10001},{"port":10000}])", "10001 10000 "},
      {R"("ports":[10001,10000])", "10001 10000 "},
      {R"("ports":[1],"portDefinitions":[{"port":2}])", "2 "},
      {R"("ports":[1],"container":{"docker":{"portMappings":[{"containerPort":80,"servicePort":3}]}})",
       "3 "},
      {R"("container":{"portMappings":[{"servicePort":4},{"servicePort":5}],"docker":{}})", "4 5 "},
      {R"("container":{"docker":{"portMappings":null}},"portDefinitions":[{"port":6}])", "6 "},
      {R"("container":null,"ports":[])", ""},
      {R"("portDefinitions":[{"port":1},{"name":"x"},{"port":3}])", "1 "},  // 3 is not at index 1
      {R"("portDefinitions":[{"port":70000}])", ""},
      {R"("portDefinitions":[{"port":-1}])", ""},
      {R"("portDefinitions":["x"])", ""},
      {R"("portDefinitions":7)", ""},
  };
  for (const Row& row : rows) {
    CAPTURE(row.members);
    CHECK(shown(app(row.members).definition.service_ports) == row.ports);
  }
}

TEST_CASE("Marathon's checks are distinguished from Mesos's checks") {
  struct Row {
    const char* checks;
    std::size_t count;
    bool checked;
  };
  const Row rows[] = {
      {R"([{"protocol":"HTTP"}])", 1, true},
      {R"([{"protocol":"HTTPS"}])", 1, true},
      {R"([{"protocol":"TCP"}])", 1, true},
      {R"([{"path":"/"}])", 1, true},  // the default protocol is HTTP
      {R"([{"protocol":"COMMAND"}])", 1, false},
      {R"([{"protocol":"MESOS_HTTP"},{"protocol":"MESOS_TCP"}])", 2, false},
      {R"([{"protocol":"MESOS_HTTP"},{"protocol":"TCP"}])", 2, true},
      {"[]", 0, false},
      {"null", 0, false},
      {R"(["HTTP"])", 0, false},
  };
  for (const Row& row : rows) {
    CAPTURE(row.checks);
    const App read = app(R"("healthChecks":)" + std::string{row.checks});
    CHECK(read.checks.health_checks == row.count);
    CHECK(read.checks.run_by_marathon == row.checked);
  }
}

TEST_CASE("a missing result is recognized in every version's format") {
  for (
      const char* none :
      {R"("x":0)", R"("healthCheckResults":null)", R"("healthCheckResults":[null])",
       R"("healthCheckResults":[])",
       // A failure in the grace period, as 1.5 and later report it.
       R"("healthCheckResults":[{"alive":false,"consecutiveFailures":0,"firstSuccess":null,"lastFailure":null,"lastSuccess":null,"lastFailureCause":null,"instanceId":"x"}])",
       R"("healthCheckResults":[{"alive":false,"consecutiveFailures":0,"instanceId":"x"}])",
       // A result of the previous instance.
       R"("startedAt":"2019-01-01T00:00:10Z","healthCheckResults":[{"alive":false,"consecutiveFailures":3,"lastFailure":"2019-01-01T00:00:09.999Z"}])"}) {
    CAPTURE(none);
    CHECK(results(none).empty());
  }
}

TEST_CASE("a failure in the grace period is counted, although it has no times") {
  const auto grace_failures = [](const std::string& list) {
    return app(R"("tasks":[{"id":"t","healthCheckResults":)" + list + "}]").tasks[0].grace_failures;
  };
  CHECK(grace_failures(R"([{"alive":false,"consecutiveFailures":0}])") == 1);
  CHECK(grace_failures(R"([{"alive":false,"lastFailure":null,"lastSuccess":null}])") == 1);
  CHECK(grace_failures(R"([{"alive":false,"lastFailure":"2019-01-01T00:00:04Z"},{},null])") == 0);
}

TEST_CASE("the newest result of a check is a success or a failure") {
  const auto healthy = results(
      R"("healthCheckResults":[{"alive":true,"firstSuccess":"2019-01-01T00:00:01Z","lastFailure":"2019-01-01T00:00:02Z","lastFailureCause":"old","lastSuccess":"2019-01-01T00:00:03Z"}])");
  REQUIRE(healthy.size() == 1);
  CHECK_FALSE(healthy[0].failing);
  CHECK(healthy[0].cause.empty());
  CHECK(healthy[0].last_success - healthy[0].first_success == 2000);
  const auto failing = results(
      R"("healthCheckResults":[{"alive":false,"lastFailure":"2019-01-01T00:00:04Z","lastFailureCause":"ConnectionException: x","lastSuccess":"2019-01-01T00:00:03Z"},{"alive":true}])");
  REQUIRE(failing.size() == 2);
  CHECK(failing[0].failing);
  CHECK(failing[0].cause == "ConnectionException: x");
  CHECK_FALSE(failing[1].failing);
}

TEST_CASE("failure messages lose their secrets before they are shortened") {
  const std::string message = "\"GET https://ci:" + std::string(340, 'x') + "@repo/a?sig=x: 403\"";
  const std::string version = R"("version":"2019-01-01T00:00:00.000Z")";
  const App failed =
      app(version + R"(,"lastTaskFailure":{)" + version + R"(,"message":)" + message + "}");
  CHECK(failed.last_failure == "GET https://***@repo/a?***: 403");
  const auto failing = results(
      R"("healthCheckResults":[{"alive":false,"lastFailure":"2019-01-01T00:00:04Z","lastFailureCause":)" +
      message + "}]");
  REQUIRE(failing.size() == 1);
  CHECK(failing[0].cause == failed.last_failure);
}

TEST_CASE("terminated tasks are skipped, and tasks that can return are kept") {
  const App read = app(
      R"("tasks":[{"id":"finished","state":"TASK_FINISHED"},{"id":"killed","state":"TASK_KILLED"},
        {"id":"running","state":"TASK_RUNNING"},{"id":"lost","state":"TASK_UNREACHABLE"},
        {"id":"staging","state":"TASK_STAGING"},{"id":"killing","state":"TASK_KILLING"},
        {"id":"old","startedAt":"2019-01-01T00:00:10Z"},{"id":"old staging","startedAt":null}])");
  std::string shown;
  for (const AppTask& task : read.tasks) shown += task.id.str() + (task.started ? " + " : " - ");
  CHECK(shown == "running + lost + staging - killing + old + old staging - ");
}

TEST_CASE("an invalid entry is reported and does not affect the others") {
  const auto read = parse_apps(R"({"apps":[
    {"id":"/good","tasks":[{"id":7},{"id":"t","state":"TASK_WHAT","healthCheckResults":7},"x"],
     "labels":{"a":"1","b":2},"healthChecks":[{"protocol":"TCP"},0]},
    {"id":"no slash"},{"id":5},7,null,
    {"id":"/bad list","tasks":{"id":"t"},"labels":[]},
    {"id":"/half \uD800 character","labels":{"x":"\uD800"}},
    {"id":"/last"}],"more":[1]})");
  REQUIRE(read.has_value());
  std::string ids;
  for (const App& each : read->list) ids += each.definition.id + " ";
  CHECK(ids.starts_with("/good /bad list /half "));
  CHECK(ids.ends_with(" /last "));
  const App& good = read->list.front();
  CHECK(good.definition.labels == std::map<std::string, std::string>{{"a", "1"}});
  CHECK(good.checks.run_by_marathon);
  REQUIRE(good.tasks.size() == 1);
  CHECK(good.tasks.front().id.str() == "t");
  CHECK(read->problems.kept().size() == 12);
}

TEST_CASE("a truncated or unexpected response is rejected entirely") {
  const std::string whole = R"({"apps":[{"id":"/a"},{"id":"/b"}]})";
  CHECK(parse_apps(whole)->list.size() == 2);
  for (std::size_t size = 0; size < whole.size(); ++size) {
    CHECK_FALSE(parse_apps(whole.substr(0, size)).has_value());
  }
  CHECK(parse_apps(R"({"apps":{}})").error() == ParseError::unexpected_shape);
  CHECK(parse_apps(R"({"app":{"id":"/a"}})").error() == ParseError::unexpected_shape);
  CHECK(parse_apps("[]").error() == ParseError::not_json);
  CHECK(parse_app(R"({"tasks":[]})").error() == ParseError::unexpected_shape);
}

TEST_CASE("only a 404 from Marathon itself means that the app does not exist") {
  CHECK(is_app_not_found(R"({"message":"App '/a' does not exist"})"));
  CHECK_FALSE(is_app_not_found("<html>404</html>"));
  CHECK_FALSE(is_app_not_found(R"({"message":"no route"})"));
}

TEST_CASE("labels are limited in number and length, and package labels are skipped") {
  const std::string fits(kMaxLabel - 4, 'x');
  const auto read = parse_app(R"({"app":{"id":"/a","labels":{"fits":")" + fits + R"(","more":"x)" +
                              fits + R"(","DCOS_PACKAGE_METADATA":")" + fits + "\"}}}");
  REQUIRE(read.has_value());
  CHECK(read->list.front().definition.labels == std::map<std::string, std::string>{{"fits", fits}});
  CHECK(read->problems.kept().size() == 1);
  for (const std::size_t count : {kMaxLabels, kMaxLabels + 1}) {
    std::string labels;
    for (std::size_t i = 0; i < count; ++i) {
      labels += (i > 0 ? ",\"" : "\"") + std::to_string(i) + R"(":"x")";
    }
    CHECK(app("\"labels\":{" + labels + "}").definition.labels.size() == kMaxLabels);
  }
}

TEST_CASE("a marathon-lb port uses HTTP mode if it has an HTTP health check") {
  struct Row {
    std::string checks;
    std::string labels;
    std::string modes;  // of both ports
  };
  const std::string group = R"("HAPROXY_GROUP":"external")";
  const Row rows[] = {
      {R"({"protocol":"HTTP","portIndex":1})", group, "- http"},
      {R"({})", group, "http -"},  // defaults: HTTP and the first port
      {R"({"protocol":"HTTP","port":8080})", group, "http http"},
      {R"({"protocol":"HTTP","portIndex":0})", group + R"(,"haproxy_0_mode":"tcp")", "- -"},
      {R"({"protocol":"HTTP","portIndex":0})", R"("owner":"me")", "- -"},
      {R"({"protocol":"MESOS_HTTP","portIndex":0})", group, "- -"},
      {R"({"protocol":"TCP","portIndex":0},{"protocol":"HTTP","portIndex":0})", group, "- -"},
      {R"({"protocol":"MESOS_HTTPS","portIndex":1})",
       group + R"(,"HAPROXY_0_BACKEND_HEALTHCHECK_PORT_INDEX":"1","HAPROXY_0_MODE":"tcp")",
       "http -"},
      {"", group, "- -"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.checks);
    CAPTURE(row.labels);
    const Labels labels = app(R"("portDefinitions":[{"port":10000},{"port":10001}],"labels":{)" +
                              row.labels + R"(},"healthChecks":[)" + row.checks + "]")
                              .definition.labels;
    const auto mode = [&labels](const char* name) {
      const auto found = labels.find(name);
      return found == labels.end() ? "-" : found->second;
    };
    CHECK(mode("HAPROXY_0_MODE") + " " + mode("HAPROXY_1_MODE") == row.modes);
  }
}

TEST_CASE("an app in a deployment group reports when it was scaled") {
  const std::string versions = R"("versionInfo":{"lastScalingAt":"2026-12-22T10:00:00.000Z"})";
  const auto labels = [&](const std::string& text) {
    return app(R"("labels":{)" + text + "}," + versions).definition.labels;
  };
  const Labels kept = labels(R"("haproxy_deployment_group":"web")");
  REQUIRE(kept.contains("HAPROXY_DEPLOYMENT_SCALED_AT"));
  CHECK(kept.at("HAPROXY_DEPLOYMENT_SCALED_AT") == "2026-12-22T10:00:00.000Z");
  CHECK(labels(R"("HAPROXY_GROUP":"external")").size() == 1);
}

TEST_SUITE_END();
