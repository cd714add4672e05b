#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "dev/apps/app.hpp"
#include "tests/support/golden.hpp"
#include "tests/support/text_match.hpp"

using namespace muster::dev;
using muster::testing::has_in_order;

namespace {

AppFile read(const std::string& text) {
  auto result = parse_apps(text);
  REQUIRE_MESSAGE(result.has_value(), result.error().where, ": ", result.error().what);
  return std::move(*result);
}

/// Parses a minimal app with these additional JSON members.
AppFile app(const std::string& members) {
  return read(R"({"id": "/a", "cmd": "x")" + (members.empty() ? "" : ", " + members) + "}");
}

using Notices = std::vector<std::string>;

/// Returns the JSON path that each of the file's notices refers to.
Notices notice_paths(const AppFile& file) {
  Notices paths;
  for (const std::string& notice : file.notices)
    paths.push_back(notice.substr(0, notice.find(':')));
  return paths;
}

}  // namespace

TEST_CASE("an app file may have a byte order mark, CR LF line endings or blank lines") {
  const std::string clean = "{\"id\": \"/a\",\n \"cmd\": \"x\"}\n";
  const std::vector<App> expected = read(clean).apps;
  CHECK(read("\xEF\xBB\xBF" + clean).apps == expected);
  CHECK(read("{\"id\": \"/a\",\r\n \"cmd\": \"x\"}\r\n").apps == expected);
  CHECK(read("\r\n\r\n" + clean + "\r\n").apps == expected);
}

TEST_CASE("null and empty fields are treated as absent") {
  const App expected = app("").apps[0];
  for (const char* members :
       {R"("volumes": null, "instances": null, "networks": null, "labels": null, "env": null)",
        R"("networks": [], "constraints": [], "fetch": [], "executor": "", "healthChecks": [])",
        R"("args": [], "container": null, "ipAddress": null, "ports": null, "version": "")",
        R"("gpus": 0, "tty": false, "secrets": {}, "zookeeper": null)"}) {
    CAPTURE(members);
    const AppFile file = app(members);
    CHECK(file.apps[0] == expected);
    CHECK(file.notices.empty());
  }
  const AppFile with_container =
      app(R"("container": {"type": "DOCKER", "volumes": null, "portMappings": [],
    "docker": {"image": null, "network": null, "portMappings": [], "privileged": false}})");
  CHECK(with_container.apps[0].network == NetworkMode::host);
  CHECK(with_container.apps[0].ports == expected.ports);
  CHECK(with_container.notices.empty());
}

TEST_CASE("an app is parsed from each kind of Marathon response") {
  const std::string one = R"({"id": "/g/a", "cmd": "x", "tasksStaged": 1, "tasksRunning": 0,
    "tasksHealthy": 0, "tasksUnhealthy": 0, "deployments": [{"id": "5b"}], "tasks": [{"id": "t"}],
    "lastTaskFailure": {"appId": "/g/a"}, "taskStats": {}, "readinessCheckResults": [{}],
    "version": "2015-04-02T09:37:00.596Z", "versionInfo": {"lastScalingAt": "2015"}})";
  const std::vector<App> expected = read(one).apps;
  CHECK(expected[0].version == "2015-04-02T09:37:00.596Z");
  for (const std::string& response :
       {R"({"app": )" + one + "}", R"({"apps": [)" + one + "]}", "[" + one + "]",
        R"({"id": "/", "dependencies": [], "pods": [], "apps": [], "groups": [{"id": "/g",
            "version": "2015", "enforceRole": false, "apps": [)" +
            one + "]}]}",
        R"({"queue": [{"count": 1, "delay": {"overdue": true}, "app": )" + one + "}]}"}) {
    CAPTURE(response);
    const AppFile file = read(response);
    CHECK(file.apps == expected);
    CHECK(file.notices.empty());
  }
}

TEST_CASE("a group contains apps and pods") {
  const AppFile file = read(R"({"apps": [{"id": "a", "cmd": "x"}],
      "pods": [{"id": "/p", "containers": [{"name": "c", "exec": {"command": {"shell": "x"}}}]}]})");
  CHECK(file.apps.size() == 2);
  CHECK(file.notices.empty());
}

TEST_CASE("app IDs are resolved as paths, as in Marathon") {
  const auto ids = [](const std::string& id) {
    return read(R"({"id": "/g/", "apps": [{"cmd": "x", "id": ")" + id + R"("}]})").apps[0].id;
  };
  CHECK(ids("web") == "/g/web");
  CHECK(ids("web/") == "/g/web");
  CHECK(ids("//shop//web") == "/shop/web");
  CHECK(ids("./web") == "/g/web");
  CHECK(ids("../web") == "/web");
  CHECK(ids("../../web") == "/web");
}

TEST_CASE("enumerated values are case-insensitive") {
  const App read = app(R"("networks": [{"mode": "Container/Bridge"}],
    "container": {"type": "mesos", "portMappings": [{"protocol": "UDP,TCP"}]},
    "healthChecks": [{"protocol": "mesos_https", "ipProtocol": "ipv4"}])")
                       .apps[0];
  CHECK(read.network == NetworkMode::bridge);
  CHECK_FALSE(read.container->docker);
  CHECK(read.ports[0].protocols == std::vector<std::string>{"udp", "tcp"});
  CHECK(read.checks.at(0).tls);
}

TEST_CASE("the network fields of Marathon 1.4 are parsed") {
  const auto network = [](const std::string& members) {
    const App read = app(members).apps[0];
    return std::pair{read.network, read.network_name};
  };
  using Expected = std::pair<NetworkMode, std::string>;
  CHECK(network(R"("ipAddress": {})") == Expected{NetworkMode::container, "dcos"});
  CHECK(network(R"("ipAddress": {"networkName": "blue"})") ==
        Expected{NetworkMode::container, "blue"});
  CHECK(network(R"("ipAddress": {"networkName": "mesos-bridge"})") ==
        Expected{NetworkMode::bridge, "mesos-bridge"});
  const std::string docker = R"(, "container": {"docker": {"image": "i", "network": ")";
  CHECK(network(R"("ipAddress": {"networkName": "blue"})" + docker + R"(USER"}})") ==
        Expected{NetworkMode::container, "blue"});
  CHECK(network(R"("ipAddress": {"networkName": "blue"})" + docker + R"(BRIDGE"}})") ==
        Expected{NetworkMode::bridge, "mesos-bridge"});
  CHECK(network(R"("ipAddress": {})" + docker + R"(HOST"}})") == Expected{NetworkMode::host, ""});
}

TEST_CASE("a container gets the ports that Marathon would assign") {
  const std::string bridge = R"("networks": [{"mode": "container/bridge"}])";
  const auto ports = [](const std::string& members) { return app(members).apps[0].ports; };
  SUBCASE("without mappings, it gets one port named default") {
    const auto all = ports(bridge);
    REQUIRE(all.size() == 1);
    CHECK(all[0].name == "default");
    CHECK(all[0].container_port == 0);
    CHECK(all[0].wants_host_port);
    CHECK_FALSE(ports(R"("networks": [{"name": "dcos"}])")[0].wants_host_port);
  }
  SUBCASE("an empty list of mappings gives no ports") {
    CHECK(ports(bridge + R"(, "container": {"portMappings": []})").empty());
  }
  SUBCASE("portDefinitions and ports only set the minimum number of mappings") {
    const std::string container = R"(, "container": {"portMappings": [{"containerPort": 80}]})";
    CHECK(ports(bridge + container + R"(, "portDefinitions": [])").size() == 1);
    const AppFile both = app(bridge + container + R"(, "ports": [7, 8],
      "portDefinitions": [{"port": 7, "labels": {"VIP_0": "/a:1"}}, {"port": 8}])");
    REQUIRE(both.apps[0].ports.size() == 2);
    CHECK(both.apps[0].ports[0].container_port == 80);
    CHECK(both.apps[0].ports[0].labels.empty());
    CHECK(both.apps[0].ports[1].container_port == 0);
    CHECK(notice_paths(both) == Notices{"/portDefinitions", "/ports"});
  }
  SUBCASE("ipAddress.discovery defines ports") {
    const auto all = ports(R"("ipAddress": {"discovery": {"ports": [
      {"number": 80, "name": "http", "protocol": "tcp", "labels": {"VIP_0": "/a:80"}}]}})");
    REQUIRE(all.size() == 1);
    CHECK(all[0].container_port == 80);
    CHECK(all[0].name == "http");
    CHECK(all[0].labels == std::vector<Label>{{"VIP_0", "/a:80"}});
    CHECK_FALSE(all[0].wants_host_port);
  }
  SUBCASE("mappings are ignored with host networking") {
    const AppFile file = app(R"("container": {"docker": {"image": "i", "network": "HOST",
      "portMappings": [{"containerPort": 80}]}}, "ports": [0, 0])");
    CHECK(file.apps[0].ports.size() == 2);
    CHECK_FALSE(file.apps[0].ports[0].container_port);
    CHECK(notice_paths(file).back() == "/container/docker/portMappings");
  }
}

TEST_CASE("every ignored field produces a notice") {
  const AppFile file = app(R"("executorResources": {"cpus": 1}, "comment": "mine", "url": "x",
    "ports": [80], "portDefinitions": [{"port": 81}],
    "container": {"type": "DOCKER", "docker": {"image": "i", "privileged": true,
      "parameters": [{"key": "a", "value": "b"}], "forcePullImage": true,
      "pullConfig": {"secret": "s"}, "credential": {"principal": "p"}}},
    "healthChecks": [{"protocol": "HTTP", "ignoreHttp1xx": true, "ipProtocol": "IPv6"}])");
  std::string notices;
  for (const std::string& notice : file.notices) notices += notice + '\n';
  muster::testing::check_golden("dev-app-notices", notices);
  const AppFile bridged = app(R"("networks": [{"mode": "container/bridge", "labels": {"a": "b"}}],
    "container": {"portMappings": [{"servicePort": 80, "networkNames": ["a"]}]})");
  CHECK(notice_paths(bridged) == Notices{"/networks/0/labels"});
}

TEST_CASE("similar notices of several apps are merged") {
  const Notices notices =
      merge_similar_notices({"/apps/0/fetch: no", "/apps/0/uris: no", "/apps/1/fetch: no",
                             "/apps/12/fetch: no", "/apps/1/fetch: not 5", "/apps/1/fetch: not 6"});
  REQUIRE(notices.size() == 4);
  CHECK(has_in_order(notices[0], {"/apps/0/fetch: no", " 2 "}));
  CHECK(Notices(notices.begin() + 1, notices.end()) ==
        Notices{"/apps/0/uris: no", "/apps/1/fetch: not 5", "/apps/1/fetch: not 6"});
}

TEST_CASE("health checks are parsed with Marathon's defaults") {
  const auto health = [](const std::string& checks) {
    return app(R"("healthChecks": [)" + checks + "]").apps[0].checks.at(0);
  };
  CHECK(health(R"({"protocol": "HTTPS"})").tls);
  CHECK_FALSE(health(R"({"protocol": "HTTPS"})").by_mesos);
  CHECK(health(R"({"protocol": "MESOS_HTTPS"})").by_mesos);
  CHECK(health(R"({"path": "health", "port": 0})").path == "/health");
  CHECK_FALSE(health(R"({"path": "", "port": 0})").port);
  CHECK(health(R"({"intervalSeconds": 0})").interval_seconds > 0);
  // Mesos runs the first Mesos check in the list, although Marathon accepts several commands.
  const App read = app(R"("healthChecks": [{"protocol": "TCP"},
    {"protocol": "COMMAND", "command": {"value": "a"}, "portIndex": 7},
    {"protocol": "COMMAND", "command": {"value": "b"}}])")
                       .apps[0];
  CHECK(read.checks.size() == 3);
  REQUIRE(mesos_check(read) != nullptr);
  CHECK(mesos_check(read)->command == "a");
}

TEST_CASE("an app without a command gets a stand-in") {
  CHECK(read(R"({"id": "/a"})").apps[0].stand_in);
  CHECK(notice_paths(read(R"({"id": "/a", "cmd": "", "args": []})")) == Notices{"/"});
  const std::string image = R"("container": {"docker": {"image": "nginx"}})";
  const AppFile bare = read(R"({"id": "/a", "env": {"A": {"secret": "s"}}, )" + image + "}");
  CHECK(bare.apps[0].stand_in);
  CHECK(notice_paths(bare) == Notices{"/container/docker/image", "/env/A"});
  // With an image, `args` are arguments of its entry point, which muster-dev cannot run.
  CHECK(read(R"({"id": "/a", "args": ["--port", "80"], )" + image + "}").apps[0].stand_in);
  CHECK_FALSE(read(R"({"id": "/a", "args": ["sleep", "9"]})").apps[0].stand_in);
  CHECK_FALSE(app(image).apps[0].stand_in);
  CHECK(parse_apps(R"({"id": "/a", "cmd": "x"})", true)->apps[0].stand_in);
}

TEST_CASE("the description of an app lists its command, ports and health checks") {
  const std::string on_host = describe(app(R"("instances": 2, "portDefinitions": [{"name": "http",
    "labels": {"VIP_0": "/web:80"}}, {"protocol": "udp,tcp"}],
    "healthChecks": [{"protocol": "MESOS_HTTP", "path": "/ok"}])")
                                           .apps[0]);
  CAPTURE(on_host);
  CHECK(has_in_order(on_host, {"/a: 2 ", "host", " x\n", "$PORT0 http", "tcp", "VIP_0=/web:80\n",
                               "$PORT1", "udp", "tcp\n", "HTTP /ok", "$PORT0\n"}));
  const std::string on_network =
      describe(read(R"({"id": "/b", "ipAddress": {"networkName": "n\u001b\u202e"},
    "container": {"portMappings": [{"containerPort": 80}, {"hostPort": 0}]}})")
                   .apps[0]);
  CAPTURE(on_network);
  CHECK(has_in_order(on_network, {"/b: 1 ", " n????\n", "stand-in", "$PORT0", "80", "no host port",
                                  "tcp\n", "$PORT1", "any host port", "tcp\n"}));
}
